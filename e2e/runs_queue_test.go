//go:build unix

package e2e_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// nightScript is job number $1. It waits until the test allows that number, or replaces its node. Ten jobs fail.
const nightScript = `echo $1 >>logbook
while [ $1 -ge "$(cat allowed)" ] && [ ! -e "release-$TANDEM_JOB_NODE" ]; do sleep 0.1; done
echo "result of $1"
[ $(($1 % $2)) != 1 ]
`

// A night is a cluster of three registrars, two gateways, and three nodes with two workers each.
type night struct {
	*testing.T
	dir        string
	runs       int // How many are queued; a multiple of 10.
	registrars [3]*registrar
	join       string // The addresses of the registrars for NATS.
	urls       [2]string
}

func (n *night) write(name, text string) {
	n.Helper()
	path := filepath.Join(n.dir, name)
	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		n.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil { // Jobs must not read half of it.
		n.Fatal(err)
	}
}

func (n *night) registrarArgs(i int) []string {
	args := []string{"--name", fmt.Sprint("r", i), "--state-dir", filepath.Join(n.dir, fmt.Sprint("state", i))}
	for k, other := range n.registrars {
		if other != nil && k != i {
			args = append(args, "--join", other.Gossip)
		}
	}
	return args
}

func (n *night) awaitRegistrars() {
	for _, r := range n.registrars {
		askUntil(n.T, "readiness of a registrar", func() bool { return r.isReady() && len(r.members()) == len(n.registrars) })
	}
}

func (n *night) gateway(i int) *program {
	p := start(n.T, nil, "node", "run", "--join", n.join, "--http", anyPort)
	n.urls[i] = p.prints(1, `"url":"(http://[^"]+)"`)[1]
	testkit.Eventually(n.T, "a ready gateway", func() bool { return isReady(n.urls[i]) })
	return p
}

func (n *night) worker(name string) *program {
	p := start(n.T, nil, "node", "run", "--join", n.join, "--name", name, "--config", filepath.Join(n.dir, "pools.yaml"))
	p.prints(1, `"actor registered"`)
	return p
}

// node runs a command through the first gateway.
func (n *night) node(want int, args ...string) string {
	n.Helper()
	out, errOut, code := run(n.T, []string{"TANDEM_GATEWAY=" + n.urls[0]}, "node", args...)
	if code != want {
		n.Fatalf("node %v has exited with %d, want %d: %s", args, code, want, errOut)
	}
	return out
}

func (n *night) get(url string) []byte {
	n.Helper()
	resp, err := http.Get(url)
	if err != nil {
		n.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		n.Fatalf("GET %s: %s, %s, %v", url, resp.Status, body, err)
	}
	return body
}

// replaceAll replaces each process, one after the other. Before each one, some more jobs may end.
func (n *night) replaceAll(gateways, workers []*program, names []string) {
	step, allowed := n.runs/10, 0
	stop := func(p *program, meanwhile func()) {
		allowed += step
		n.write("allowed", strconv.Itoa(allowed))
		p.signal(syscall.SIGTERM)
		meanwhile()
		// A drain also waits for a start that is under way on another node, and that may need a free worker there.
		for isOver := false; !isOver && allowed < n.runs; {
			select {
			case <-p.done:
				isOver = true
			case <-time.After(2 * time.Second):
				allowed += step
				n.write("allowed", strconv.Itoa(allowed))
			}
		}
		if p.wait() != 0 {
			n.Errorf("a process has failed: %s", strings.Join(p.printed(), "\n"))
		}
	}
	for i, p := range gateways {
		stop(p, func() {})
		n.gateway(i)
	}
	for i, p := range workers {
		stop(p, func() {
			p.prints(1, `"actor deregistered"|"node drains"|"stopping"`)
			n.write("release-"+names[i], "")
		})
		n.worker(names[i] + "-new")
	}
	for i, r := range n.registrars {
		stop(r.program, func() {})
		n.registrars[i] = r.again(n.registrarArgs(i)...)
		n.awaitRegistrars()
	}
	n.write("allowed", strconv.Itoa(n.runs))
}

// A client queues a batch and leaves. Then every process of the cluster is replaced. Each job runs once, any gateway
// has its output, and one command finds the failures.
func TestLongRuns_outlastTheReplacementOfEverything(t *testing.T) {
	times := testkit.Long(t)
	t.Parallel()
	n := &night{T: t, dir: t.TempDir(), runs: 60 * times}
	var all, failing, brokers []string
	for i := range n.runs {
		all = append(all, strconv.Itoa(i))
		if i%(n.runs/10) == 1 {
			failing = append(failing, fmt.Sprint(i, " ", n.runs/10))
		}
	}
	n.write("list", strings.Join(all, "\n"))
	n.write("allowed", "0")
	n.write("job.sh", nightScript)
	n.write("pools.yaml", "pools: {night: {command: [sh, job.sh], dir: ., protocol: lines, workers: 2, quiet: true}}")
	for i := range n.registrars {
		n.registrars[i] = serve(t, append(n.registrarArgs(i), "--http", testkit.FreeAddr(t), "--nats-listen", testkit.FreeAddr(t), "--gossip", testkit.FreeAddr(t))...)
		brokers = append(brokers, n.registrars[i].NATS)
	}
	n.join = strings.Join(brokers, ",")
	n.awaitRegistrars()
	names := []string{"w1", "w2", "w3"}
	gateways, workers := []*program{n.gateway(0), n.gateway(1)}, []*program{n.worker(names[0]), n.worker(names[1]), n.worker(names[2])}

	begun := time.Now()
	batch := strings.TrimSpace(n.node(0, "exec", "night", "--each", filepath.Join(n.dir, "list"), "--results", filepath.Join(n.dir, "results"), "-d", "--", "{}", strconv.Itoa(n.runs/10)))
	t.Logf("%d runs were queued in %v", n.runs, time.Since(begun).Round(time.Millisecond))
	n.replaceAll(gateways, workers, names)
	n.node(1, "wait", batch)

	logbook, _ := os.ReadFile(filepath.Join(n.dir, "logbook"))
	if got := slices.Sorted(strings.FieldsSeq(string(logbook))); !slices.Equal(got, slices.Sorted(slices.Values(all))) {
		t.Errorf("these jobs have run: %v", got)
	}
	var list, failed gateway.Runs
	if err := json.Unmarshal(n.get(n.urls[1]+"/v1/runs?limit=10000&batch="+batch), &list); err != nil || len(list.Runs) != n.runs {
		t.Fatalf("the batch has %d runs, %v", len(list.Runs), err)
	}
	for _, r := range list.Runs {
		number, _, _ := strings.Cut(r.Summary, " ")
		for _, url := range n.urls {
			if got := string(n.get(fmt.Sprintf("%s/v1/runs/%v/events", url, r.ID))); !strings.Contains(got, `"result of `+number+`\n"`) {
				t.Errorf("job %s is %s, and has the output %s", number, r.Verdict(), got)
			}
		}
	}
	if err := json.Unmarshal([]byte(n.node(0, "runs", "--state", "failed", "-o", "json")), &failed); err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, r := range failed.Runs {
		found = append(found, r.Summary)
	}
	slices.Sort(found)
	if !slices.Equal(found, slices.Sorted(slices.Values(failing))) {
		t.Errorf("the failed runs have the arguments %q, want %q", found, failing)
	}
}

// What a node knows of its runs, and what is left of that when the node is killed.
func TestLongRuns_queuedAndLoggedOnOneNode(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	o := newRunCluster(t)
	o.write("one.yaml", `run_log_dir: `+o.path("logs")+`
limits: {run_output: 64KiB}
pools:
  sh: {command: [sh, -c], protocol: lines, workers: 1, quiet: true, allow: [carol, dave]}
  secret: {command: [sh, -c], protocol: lines, history: false}
`)
	startNode := func() *program {
		p := start(t, o.env, "node", "run", "--name", "one", "--config", o.path("one.yaml"))
		p.prints(2, `"actor registered"`)
		return p
	}
	says := func(want string, args ...string) string {
		t.Helper()
		got, _ := o.node(args...)
		if !strings.Contains(got, want) {
			t.Errorf("node %v has printed %.300q, want %q", args, got, want)
		}
		return strings.TrimSpace(got)
	}
	state := func(id string) (s api.RunState) {
		t.Helper()
		o.check(json.NewDecoder(o.ask("bob", "GET", "/v1/runs/"+id).Body).Decode(&s))
		return s
	}
	node := startNode()
	says("another process uses it", "run", "--run-log-dir", o.path("logs"))
	loud, secret := says("-", "exec", "-d", "--queue", "sh", "--", "seq 200000"), says("-", "exec", "-d", "secret", "--", "echo password")
	says("", "wait", loud, secret)
	busy := says("-", "exec", "-d", "sh", "--", "echo last words; sleep 1000")
	says("may not use this pool", "exec", "-d", "--queue", "--as", "erin", "sh", "--", "true")
	dropped, later := says("-", "exec", "-d", "--queue", "--as", "dave", "sh", "--", "true"), says("-", "exec", "-d", "--queue", "sh", "--", "touch "+o.path("begun"))
	says("", "cancel", "--by", "dave", "--reason", "dave has left")
	testkit.Eventually(t, "the cancel of a queued run by its owner", func() bool { return state(dropped).Reason == "dave has left" })
	askUntil(t, "the last words", func() bool {
		got, _ := o.node("attach", busy, "--no-follow")
		return strings.Contains(got, "last words")
	})

	node.stop(syscall.SIGKILL)
	o.declareDead("one")
	testkit.Eventually(t, "the loss of the running run", func() bool { return state(busy).State == journal.RunLost })
	if _, err := os.Stat(o.path("begun")); err == nil || state(later).State != journal.RunQueued {
		t.Errorf("the queued run has not waited: %+v", state(later))
	}
	if got := says("199999\n200000\n", "attach", loud, "--tail", "2"); strings.Contains(got, "199998") {
		t.Errorf("the last two lines in the history are %.300q", got)
	}
	if s, got := state(secret), says("no longer kept", "attach", secret); s.Arguments != nil || s.Summary != "" || strings.Contains(got, "password") {
		t.Errorf("the history has %+v, and the output %q", s, got)
	}
	startNode()
	if got := says("1\n2\n3\n", "attach", loud); strings.Count(got, "\n") != 199_999 {
		t.Errorf("the log has %d lines", strings.Count(got, "\n")+1)
	}
	says("last words", "attach", busy)
	o.exits(cli.OK, "", "wait", later)
}
