//go:build unix

package e2e_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// keyPool returns the settings of a pool of reloadProgram with a worker for each key.
func keyPool(name, version string) string {
	return fmt.Sprintf("  %s: {command: [python3, main.py, %s], dir: ., per_key: true, workers: 5}\n", name, version)
}

// startKeys starts a node with these settings, and returns it with a gateway that has none of its pools. They are in a
// local cluster, because any other registrar grants no name in its first 13 seconds.
func startKeys(t *testing.T, settings string) (host, gateway *reloading) {
	t.Helper()
	local := start(t, nil, "node", "local", "--nodes", "1")
	host = joinReloading(t, local.prints(1, `^  registrar .* (nats://\S+)$`)[1], settings)
	gateway = &reloading{program: local, url: local.prints(1, `^  gateway +in node-1 +(http://\S+)$`)[1]}
	return host, gateway
}

func TestPerKey_servesGatewaysAndCommands(t *testing.T) {
	t.Parallel()
	r, gateway := startKeys(t, "pools:\n"+keyPool("s", "one")+strings.Replace(keyPool("shared", "one"), "}", ", shared_keys: true}", 1))
	var x string
	testkit.Eventually(t, "an answer through a node without the pool", func() bool {
		x = gateway.call("entity:s:x/who", "{}")
		return !strings.HasPrefix(x, "404") // That node may not have heard of the pool yet.
	})
	r.wantCall("entity:s:x/who", "200")
	r.wantCall("entity:s:x/who", x)
	y := gateway.wantCall("entity:s:y/who", "200")
	shared := r.wantCall("entity:shared:x/who", "200")
	command := func(verb, target string) string { // A joined command is another owner than the gateway's clients.
		stdout, stderr, code := run(t, nil, "node", verb, "--join", r.registrar, target)
		if code != 0 {
			t.Fatalf("%s %s: %s", verb, target, stderr)
		}
		return fmt.Sprintf("200 %q", strings.TrimSpace(stdout))
	}
	own := command("exec", "entity:s:x/who")
	if again := command("exec", "entity:s:x/who"); x == y || own == x || own != again {
		t.Errorf("x is %s, y is %s, and the x of commands is %s, then %s", x, y, own, again)
	}
	if got := command("exec", "entity:shared:x/who"); got != shared {
		t.Errorf("the shared key is %s for a command, want %s", got, shared)
	}
	command("cancel", "entity:s:x")
	r.awaitEnd(own)
	gateway.wantCall("entity:s:x/who", x)
	r.wantCall("entity:s:y/who", y)
	if code := r.stop(syscall.SIGTERM); code != 0 {
		t.Errorf("exit code %d", code)
	}
	r.awaitEnd(y)
}

func TestPerKey_reloadEndsOnlyTheKeysOfChangedPools(t *testing.T) {
	t.Parallel()
	r, _ := startKeys(t, "pools:\n"+keyPool("same", "one")+keyPool("changed", "one")+keyPool("plain", "one")+pythonPool("keyed", "one"))
	same, changed := r.wantCall("entity:same:k/who", "200"), r.wantCall("entity:changed:k/who", "200")
	plain, keyed := r.wantCall("entity:plain:k/who", "200"), r.wantCall("keyed/who", "200")
	var wg sync.WaitGroup
	defer wg.Wait()
	gate := filepath.Join(r.dir, "gate")
	defer writeSettings(t, gate, "")
	wg.Go(func() {
		if got := r.call("entity:changed:k/hold", fmt.Sprintf("%q", gate)); got != `200 "one"` {
			t.Errorf("the running job got %s", got)
		}
	})
	r.prints(1, `"line":"holding"`)
	settings := "pools:\n" + keyPool("same", "one") + keyPool("changed", "two") + pythonPool("plain", "two") + keyPool("keyed", "two")
	r.accepts(syscall.SIGUSR1, settings)
	for _, endpoint := range []string{"entity:changed:other/who", "plain/who", "entity:keyed:k/who"} {
		r.wantCall(endpoint, `200 "two`)
	}
	writeSettings(t, gate, "")
	for _, old := range []string{changed, plain, keyed} {
		r.awaitEnd(old)
	}
	r.wantCall("entity:changed:k/who", `200 "two`)
	r.wantCall("entity:same:k/who", same)

	if _, stderr, code := run(t, nil, "node", "cancel", "--join", r.registrar, "kind:same"); code != 0 {
		t.Fatal(stderr)
	}
	r.awaitEnd(same)
	if got := r.accepts(syscall.SIGUSR1, settings); got != "started same" {
		t.Errorf("after a cancel, the log lists %q", got)
	}
	r.wantCall("entity:same:k/who", "200")
}

func TestPerKey_isStartedByADelayedRun(t *testing.T) {
	t.Parallel()
	r, _ := startKeys(t, "pools:\n  s: {command: [python3, main.py, one], dir: ., per_key: true}\n")
	id, stderr, code := run(t, nil, "node", "exec", "--join", r.registrar, "--queue", "--delay", "100ms", "entity:s:x/who")
	if code != 0 {
		t.Fatal(stderr)
	}
	if _, stderr, code := run(t, nil, "node", "wait", "--join", r.registrar, strings.TrimSpace(id)); code != 0 {
		t.Error(stderr)
	}
}

func TestPerKey_takesQueuedRuns(t *testing.T) {
	t.Parallel()
	r, _ := startKeys(t, "pools:\n  s: {command: [python3, main.py, one], dir: ., per_key: true}\n")
	id, stderr, code := run(t, nil, "node", "exec", "--join", r.registrar, "--queue", "entity:s:x/who")
	if code != 0 {
		t.Fatal(stderr)
	}
	if _, stderr, code := run(t, nil, "node", "wait", "--join", r.registrar, strings.TrimSpace(id)); code != 0 {
		t.Error(stderr)
	}
}

// savingProgram is a worker whose key says how its teardown goes.
const savingProgram = `
import os, time, worker
def who(job: worker.Job, arg: object) -> str:
    return "here"
def save() -> None:
    if os.environ["TANDEM_KEY"] == "raises":
        raise OSError("the disk is full")
    if os.environ["TANDEM_KEY"] == "hangs":
        time.sleep(3600)
worker.serve(who, teardown=save)
`

func TestPerKey_failedTeardownFailsTheDrain(t *testing.T) {
	t.Parallel()
	local := start(t, nil, "node", "local", "--nodes", "1")
	registrar := local.prints(1, `^  registrar .* (http://\S+) +(nats://\S+)$`)
	pools := "pools:\n" + keyPool("hasty", "") + strings.Replace(keyPool("patient", ""), "}", ", fork: true, ladder: {ask: 1m}}", 1)
	r := joinReloading(t, registrar[2], strings.ReplaceAll(pools, "main.py, ", fmt.Sprintf("-c, %q", savingProgram)), "--name", "host")
	for _, entity := range []string{"patient:saves", "patient:raises", "hasty:hangs"} {
		r.wantCall("entity:"+entity+"/who", "200")
	}
	_, stderr, code := run(t, []string{"REGISTRAR_ADDR=" + registrar[1]}, "registrar", "drain", "--node", "host")
	if code != 1 || !strings.Contains(stderr, "failed at their end") {
		t.Errorf("the command exits with %d: %s", code, stderr)
	}
	r.prints(1, `"entity failed".*raises.*exit status 1`)
	r.prints(1, `"entity failed".*hangs.*ladder.ask`)
	r.prints(1, `2 actors failed at their end`)
	if code := r.wait(); code != 1 {
		t.Errorf("the node exits with %d", code)
	}
}
