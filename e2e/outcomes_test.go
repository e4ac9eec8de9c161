//go:build unix

package e2e_test

import (
	"encoding/json"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/otlpsink"
)

const outcomesWorker = `import os, time, worker
def double(job, n): return 2 * n
def count(job, n): yield from range(n)
def gate(job, path):
    while not os.path.exists(path): time.sleep(0.02)
def quick(job, n): raise KeyError("dimensions")
def slow(job, n):
    time.sleep(0.3)
    raise KeyError("dimensions")
def detached(job, n): raise KeyError("dimensions")
def queued(job, n): raise KeyError("dimensions")
def die(job, n): os._exit(3)
def hang(job, n): time.sleep(600)
worker.serve(double, count, gate, quick, slow, detached, queued, die, hang)
`

const outcomesPools = `pools:
  py: {command: [python3, outcomes.py], dir: ., workers: 1}
  good: {command: ["true"], protocol: lines}
  bad: {command: ["false"], protocol: lines}
`

// Spans and the dashboard show each failure as one, and nothing else.
func TestOutcomes_onlyFailuresLookLikeFailures(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs python3")
	}
	sink, err := otlpsink.Start()
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	dir, r := t.TempDir(), serve(t)
	helper, _, _ := run(t, nil, "node", "worker", "helper", "python")
	testkit.WritePythonModule(t, filepath.Join(dir, "worker.py"), helper)
	for name, text := range map[string]string{"outcomes.py": outcomesWorker, "node.yaml": outcomesPools} {
		writeSettings(t, filepath.Join(dir, name), text)
	}
	env := append(sink.Env(), "TANDEM_CLUSTER="+r.NATS)
	node := start(t, env, "node", "run", "--http", anyPort, "--config", filepath.Join(dir, "node.yaml"))
	g := outcomesGateway{t, node.prints(1, `"url":"(http://[^"]+)"`)[1]}
	testkit.Eventually(t, "a ready gateway", func() bool { return isReady(g.url) })
	g.succeed(filepath.Join(dir, "open"), r.HTTP)
	g.fail()

	const want = "detached die hang queued quick run slow"
	var listed []string
	defer func() { t.Logf("the dashboard lists %s", listed) }()
	askUntil(t, want, func() bool {
		var list struct{ Runs []journal.Run }
		succeed(t, json.Unmarshal([]byte(get(t, r.HTTP+"/dashboard/runs?state=error,deadline,lost,canceled")), &list))
		listed = nil
		for _, run := range list.Runs {
			listed = append(listed, run.Endpoint)
		}
		slices.Sort(listed)
		return strings.Join(listed, " ") == want
	})

	node.stop(syscall.SIGTERM) // It exports all of its spans first.
	var failed []string
	for _, s := range sink.Spans() {
		// A timeout has a span only if the work had got a worker.
		if s.Status == "error" && s.Name != "py/hang" {
			failed = append(failed, strings.TrimPrefix(s.Name, "run "))
		}
	}
	slices.Sort(failed)
	if got, want := strings.Join(slices.Compact(failed), " "), "bad/run py/_OTHER py/detached py/die py/queued py/quick py/slow"; got != want {
		t.Errorf("spans with an error: %s, want %s", got, want)
	}
}

type outcomesGateway struct {
	*testing.T
	url string
}

// succeed does work that ends well, in each way.
func (g outcomesGateway) succeed(gate, registrar string) {
	for _, path := range []string{"py/double", "py/count"} {
		g.call(path, "2", "Accept: */*")
		g.call(path, "2", "Accept: application/x-ndjson")
		g.await(g.start(path, "2", false), "ok")
	}
	g.await(g.start("good/run", "null", true), "ok")
	running, waiting := g.start("py/gate", `"`+gate+`"`, false), g.start("py/double", "2", true)
	for _, id := range []string{running, waiting} {
		for _, wait := range []string{"10us", "100us", "1ms", "50ms"} { // Readers leave at all moments.
			get(g.T, g.url+"/v1/runs/"+id+"?wait="+wait)
		}
	}
	askUntil(g.T, "the call in a list", func() bool { return strings.Contains(get(g.T, registrar+"/v1/contexts"), `"gate"`) })
	writeSettings(g.T, gate, "")
	askUntil(g.T, "the end of the call that was listed", func() bool {
		return strings.Contains(get(g.T, registrar+"/v1/events?kind=context_ended"), `"gate"`)
	})
	g.await(running, "ok")
	g.await(waiting, "ok")
}

// fail does work that fails, in each way.
func (g outcomesGateway) fail() {
	g.await(g.start("py/detached", "0", false), "error")
	g.await(g.start("py/queued", "0", true), "error")
	for _, path := range []string{"py/quick", "py/slow", "py/missing", "bad/run", "py/die"} {
		g.call(path, "null", "Accept: */*")
	}
	g.call("py/hang", "0", "X-Request-Timeout: 1s")
}

func (g outcomesGateway) call(path, arg, header string) []byte {
	return postJSON(g.T, g.url+"/v1/actors/"+path, arg, header)
}

// start returns the id of a new run.
func (g outcomesGateway) start(path, arg string, isQueued bool) string {
	g.Helper()
	request, err := http.NewRequestWithContext(soon(g.T), http.MethodPost, g.url+"/v1/actors/"+path, strings.NewReader(arg))
	if err != nil {
		g.Fatal(err)
	}
	request.Header = http.Header{"Prefer": {"respond-async"}, "X-Tandem-Queue": {strconv.FormatBool(isQueued)}, "Content-Type": {"application/json"}}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		g.Fatal(err)
	}
	defer response.Body.Close()
	var started struct{ ID string }
	if err := json.NewDecoder(response.Body).Decode(&started); err != nil || started.ID == "" {
		g.Fatalf("start %s: %s, %v", path, response.Status, err)
	}
	return started.ID
}

func (g outcomesGateway) await(id, want string) {
	g.Helper()
	var ended struct{ State string }
	text := get(g.T, g.url+"/v1/runs/"+id+"?wait=60s")
	if err := json.Unmarshal([]byte(text), &ended); err != nil || ended.State != want {
		g.Fatalf("got %s, want the state %s", text, want)
	}
}
