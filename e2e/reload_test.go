//go:build unix

package e2e_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// reloadProgram is a worker whose endpoints depend on its argument.
const reloadProgram = `
import os, sys, time, worker
version = sys.argv[1]
def who(job: worker.Job, arg: object) -> str:
    return f"{version} {os.getpid()}"
def hold(job: worker.Job, gate: str) -> str:
    print("holding", flush=True)
    while not os.path.exists(gate):
        time.sleep(0.01)
    return version
def extra(job: worker.Job, arg: object) -> str:
    return "extra"
open("ready-" + version, "w").close()
worker.serve(who, hold, *([extra] if version == "more" else []))
`

// A reloading is a node with a settings file that the test changes.
type reloading struct {
	*program
	dir, url, registrar string
	passed, failed      int // how many reloads have ended so
}

// pythonPool returns the settings of a pool of reloadProgram.
func pythonPool(name, version string) string {
	return fmt.Sprintf("  %s: {command: [python3, main.py, %s], dir: ., workers: 1}\n", name, version)
}

func startReloading(t *testing.T, settings string, args ...string) *reloading {
	t.Helper()
	return joinReloading(t, serve(t).NATS, settings, args...)
}

// joinReloading is startReloading in the cluster at that address.
func joinReloading(t *testing.T, nats, settings string, args ...string) *reloading {
	t.Helper()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not installed")
	}
	helper, err := os.ReadFile("../worker/worker.py")
	if err != nil {
		t.Fatal(err)
	}
	r := &reloading{dir: t.TempDir(), registrar: nats}
	testkit.WritePythonModule(t, filepath.Join(r.dir, "worker.py"), string(helper))
	for name, text := range map[string]string{"main.py": reloadProgram, "node.yaml": settings} {
		writeSettings(t, filepath.Join(r.dir, name), text)
	}
	r.program = start(t, nil, "node", append([]string{"run", "--config", filepath.Join(r.dir, "node.yaml"), "--join", nats, "--http", anyPort}, args...)...)
	r.url = r.prints(1, `"msg":"http","url":"([^"]+)"`)[1]
	testkit.Eventually(t, "readiness", func() bool { return isReady(r.url) })
	return r
}

func writeSettings(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
}

// accepts reloads settings, and returns the changes that the log lists.
func (r *reloading) accepts(sig syscall.Signal, settings string) string {
	r.t.Helper()
	writeSettings(r.t, filepath.Join(r.dir, "node.yaml"), settings)
	r.signal(sig)
	r.passed++
	return r.prints(r.passed, `"msg":"settings reloaded".*"reason":"([^"]*)"`)[1]
}

// refuses reloads the file as it is, and checks that the log gives the reason why.
func (r *reloading) refuses(why string) {
	r.t.Helper()
	r.signal(syscall.SIGUSR1)
	r.failed++
	if line := r.prints(r.failed, `"msg":"reload failed".*`)[0]; !strings.Contains(line, why) || !strings.Contains(line, "the old settings hold") {
		r.t.Errorf("got %s, want %s", line, why)
	}
}

// call returns the status and body of a call of an endpoint, such as a/who.
func (r *reloading) call(endpoint, arg string) string {
	client := http.Client{Timeout: testTimeout}
	resp, err := client.Post(r.url+"/v1/actors/"+endpoint, "application/json", strings.NewReader(arg))
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body) // A body that was cut short fails the test's comparison.
	return fmt.Sprint(resp.StatusCode, " ", strings.TrimSpace(string(body)))
}

func (r *reloading) wantCall(endpoint, prefix string) string {
	r.t.Helper()
	got := r.call(endpoint, "{}")
	if !strings.HasPrefix(got, prefix) {
		r.t.Fatalf("%s: got %s, want %s", endpoint, got, prefix)
	}
	return got
}

// awaitEnd waits for the end of the worker that has given this answer to who.
func (r *reloading) awaitEnd(answer string) {
	r.t.Helper()
	pid := number(r.t, strings.Trim(strings.Fields(answer)[2], `"`))
	testkit.Eventually(r.t, "the end of the old worker", func() bool { return !alive(pid) })
}

func TestReload_losesNoJob(t *testing.T) {
	t.Parallel()
	r := startReloading(t, "pools:\n"+pythonPool("same", "one")+pythonPool("changed", "one")+pythonPool("removed", "one"))
	same := r.wantCall("same/who", "200")
	changed := r.wantCall("changed/who", "200")
	removed := r.wantCall("removed/who", "200")
	var wg sync.WaitGroup
	defer wg.Wait()
	gate := filepath.Join(r.dir, "gate")
	defer writeSettings(t, gate, "")
	for _, name := range []string{"changed", "removed"} {
		wg.Go(func() {
			if got := r.call(name+"/hold", `"gate"`); got != `200 "one"` {
				t.Errorf("the running job of %s got %s", name, got)
			}
		})
	}
	r.prints(2, `"line":"holding"`)
	wg.Go(func() { // The first of these jobs waits in the queue during the reload.
		for _, err := os.Stat(gate); err != nil; _, err = os.Stat(gate) {
			if got := r.call("changed/who", "{}"); !strings.HasPrefix(got, `200 "more`) {
				t.Errorf("a job during the reload got %s", got)
				return
			}
		}
	})

	settings := "pools:\n" + pythonPool("same", "one") + pythonPool("changed", "more") + pythonPool("added", "one")
	if got := r.accepts(syscall.SIGUSR1, settings+"tools: {who: {description: Who., actor: added, endpoint: who}}"); got != "started added, changed changed, removed removed" {
		t.Errorf("the log lists %q", got)
	}
	r.wantCall("same/who", same)
	r.wantCall("added/who", "200")
	n := (&local{program: r.program, nats: r.registrar}).join("test")
	testkit.Eventually(t, "the old actors leave the registry", func() bool {
		gone, _ := n.FindAll(soon(t), "removed")
		stays, _ := n.FindAll(soon(t), "changed")
		return len(gone) == 0 && len(stays) == 1
	})
	r.wantCall("changed/extra", `200 "extra"`)
	resp := (&local{program: r.program, gateway: r.url}).post("/mcp", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"who"}}`,
		"Content-Type", "application/json", "Accept", "application/json, text/event-stream")
	if body, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(body), "one ") {
		t.Errorf("the new tool returned %s, %v", body, err)
	}
	writeSettings(t, gate, "")
	wg.Wait()
	r.awaitEnd(changed)
	r.awaitEnd(removed)
	if code := r.stop(syscall.SIGHUP); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

func TestReload_badSettingsChangeNothing(t *testing.T) {
	t.Parallel()
	r := startReloading(t, "pools:\n"+pythonPool("a", "one")+pythonPool("b", "one"))
	a, b := r.wantCall("a/who", "200"), r.wantCall("b/who", "200")
	file := filepath.Join(r.dir, "node.yaml")
	// In the last case, b fails after the new workers of the other pools have started.
	const late = "  b: {command: [sh, -c, 'until [ -e ready-two -a -e ready-new ]; do sleep 0.05; done; sleep 0.3; exit 1'], dir: ., workers: 1}\n"
	for _, tt := range []struct{ settings, why string }{
		{"", "is empty"},
		{"pools:\n  a: {command: [pyth", "node.yaml"},
		{"pools:\n" + pythonPool("a", "two") + "tools: {t: {}}", "tools.t"},
		{"pools: {a: {command: [/no/such/program]}}", "pools.a"},
		{"pools: {a: {command: [./main.py], dir: ., user: 60800-61099}}", "user cannot be enforced"}, // Only its owner may run it.
		{"pools:\n" + pythonPool("a", "two") + pythonPool("c", "new") + "  d: {command: [cat], protocol: lines}\n" + late, "pools.b"},
	} {
		writeSettings(t, file, tt.settings)
		r.refuses(tt.why)
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	r.refuses("no such file")
	r.wantCall("a/who", a)
	r.wantCall("b/who", b)
	r.wantCall("c/who", "404")
	r.wantCall("d/run", "404")
}

func TestReload_onRequestReplacesAndRestarts(t *testing.T) {
	t.Parallel()
	settings := "pools:\n" + pythonPool("a", "one")
	r := startReloading(t, settings, "--buffer", "8", "--actor", "echo", "--max-message", "1MiB", "--log-level", "debug")
	first := r.wantCall("a/who", "200")
	r.accepts(syscall.SIGUSR1, settings+"limits: {buffer: 9, max_runs: 5}")
	r.prints(1, `"msg":"changed settings need a restart".*"reason":"limits.max_runs"`) // The flag overrides limits.buffer.
	r.wantCall("a/who", first)

	r.accepts(syscall.SIGUSR2, settings)
	r.awaitEnd(first)
	second := r.wantCall("a/who", "200")
	if _, stderr, code := run(t, nil, "node", "cancel", "--join", r.registrar, "a"); code != 0 {
		t.Fatal(stderr)
	}
	r.awaitEnd(second)
	if got := r.accepts(syscall.SIGUSR1, settings); got != "started a" {
		t.Errorf("after a cancel, the log lists %q", got)
	}
	third := r.wantCall("a/who", "200")

	r.accepts(syscall.SIGUSR1, "pools: {a: {command: [echo, plain], protocol: lines}}")
	r.awaitEnd(third)
	r.wantCall("a/run", "200")

	// A stop does not wait for a reload.
	writeSettings(t, filepath.Join(r.dir, "node.yaml"), "pools: {b: {command: [sh, -c, 'echo loading; sleep 600'], workers: 1}}")
	r.signal(syscall.SIGUSR1)
	r.prints(1, `"line":"loading"`)
	if code := r.stop(syscall.SIGTERM); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

// The file is replaced as Kubernetes does it, by renaming a link to its directory.
func TestReload_localWatchesAndForwardsSignals(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	publish := func(word string) {
		version := t.TempDir()
		writeSettings(t, filepath.Join(version, "node.yaml"), "pools: {say: {command: [echo, "+word+"], protocol: lines}}")
		if err := os.Symlink(version, filepath.Join(dir, "next")); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(filepath.Join(dir, "next"), filepath.Join(dir, "data")); err != nil {
			t.Fatal(err)
		}
	}
	publish("one")
	l := localWith(t, nil, "--config", filepath.Join(dir, "data", "node.yaml"), "--watch-config")
	publish("two")
	l.prints(3, `settings reloaded: changed say`)
	if stdout, stderr, _ := run(t, nil, "node", "exec", "--join", l.nats, "say"); stdout != "two\n" {
		t.Errorf("got %q, %s", stdout, stderr)
	}
	l.signal(syscall.SIGUSR1)
	l.prints(3, `settings reloaded: no pool has changed`)
}
