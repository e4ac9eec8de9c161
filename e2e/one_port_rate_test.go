//go:build linux

package e2e_test

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// isDirectTo reports whether the node of the server c has a direct connection to that of machine.
func (c *computer) isDirectTo(machine *computer) bool {
	c.lab.Helper()
	return regexp.MustCompile(`(?m)^` + machine.name + ` .* ` + c.name + `-server$`).MatchString(c.exits(0, ``, "nodes -o wide"))
}

func TestLongMachines_connectDirectlyThroughOnePort(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	all := newComputers(t, "a", "b")
	a, b := all[0], all[1]
	a.drop([]string{"tcp dport != 8400"}, nil)
	b.tandem(a.tandem("server").prints(1, `^  tandem (join .*)$`)[1], shellFlag).prints(1, `"joined the cluster"`)
	a.tandem("exec sh --", "while echo more; do sleep 0.1; done").prints(1, `^more$`)
	askUntil(t, "a direct connection", func() bool { return a.isDirectTo(b) })
}

// A way is how a machine reaches its server.
type way struct {
	name, flags string
	closed      string // The server's ports that the machine cannot reach.
	isDirect    bool

	rates, costs []float64 // For each round: calls in a second, and microseconds of processor time for a call.
}

// The rate of no-op Python calls to machines for which a server opens different ports, with -figures -v. Times depend on
// the machine, so only the ways are asserted.
func TestFigures_onePort(t *testing.T) {
	if !*figures {
		t.Skip("no -figures")
	}
	const rounds = 7
	ways := []*way{
		{name: "all-ports", isDirect: true},
		{name: "nats-port", closed: "7949"},
		{name: "one-port", closed: "4222, 7949", isDirect: true},
		{name: "one-port-direct-off", closed: "4222, 7949", flags: "--direct off"},
	}
	names := []string{"a", "client"}
	for _, w := range ways {
		names = append(names, w.name)
	}
	all := newComputers(t, names...)
	a, client := all[0], all[1]
	machines := all[2:]
	python, path := pythonWithRate(t)
	server := a.tandem("server")
	join := server.prints(1, `^  tandem (join .*)$`)[1]
	client.exits(0, `current cluster`, server.prints(1, `^  tandem (login .*)$`)[1])
	for i, w := range ways {
		if w.closed != "" {
			machines[i].drop(nil, []string{"tcp dport { " + w.closed + " }"})
		}
		args := append(strings.Fields(join+" "+w.flags), "--python", python, "--app", "rate:app")
		machines[i].command([]string{path, "WAY=" + w.name}, filepath.Join(bin, "tandem"), args...).prints(1, `"joined the cluster"`)
	}
	for round := range 1 + rounds {
		for i, w := range ways {
			args := slices.Concat([]string{"-c", "import rate; rate.main()"}, a.pids(), machines[i].pids())
			caller := client.command([]string{path, "WAY=" + w.name}, python, args...)
			got := caller.prints(1, `^measured (\d+) (\d+)$`)
			caller.wait()
			if round == 0 { // It builds the connections.
				continue
			}
			if a.isDirectTo(machines[i]) != w.isDirect {
				t.Errorf("%s, round %d: want a direct connection: %v", w.name, round, w.isDirect)
			}
			w.rates = append(w.rates, float64(number(t, got[1])))
			w.costs = append(w.costs, float64(number(t, got[2])))
		}
	}
	median := func(all []float64) float64 { return slices.Sorted(slices.Values(all))[rounds/2] }
	for _, w := range ways {
		var ratios []float64
		for i, rate := range w.rates {
			ratios = append(ratios, rate/ways[0].rates[i])
		}
		t.Logf("%-19s %5.0f calls a second, ratio %.2f; %4.0f µs of processor time for each", w.name, median(w.rates), median(ratios), median(w.costs))
	}
	t.Log(loadavg())
}

// pythonWithRate returns an interpreter, and the variable with which it finds our package and testdata/rate.py.
func pythonWithRate(t *testing.T) (python, path string) {
	t.Helper()
	pythons := filepath.SplitList(cmp.Or(os.Getenv("TANDEM_TEST_PYTHON"), "python3"))
	installed := t.TempDir() // The package gets the worker's helper only when it is built.
	succeed(t, os.CopyFS(installed, os.DirFS("../clients/python/src")))
	helper, _, _ := run(t, nil, "tandem", "worker", "helper", "python")
	writeSettings(t, filepath.Join(installed, "tandem", "worker.py"), helper)
	app, err := os.ReadFile("testdata/rate.py")
	succeed(t, err)
	writeSettings(t, filepath.Join(installed, "rate.py"), string(app))
	return pythons[len(pythons)-1], "PYTHONPATH=" + installed
}

// pids returns the ids of the processes on h.
func (h *host) pids() []string {
	h.lab.Helper()
	out, err := exec.Command("ip", "netns", "pids", h.ns()).Output()
	succeed(h.lab.T, err)
	return strings.Fields(string(out))
}
