//go:build unix

package e2e_test

import (
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// answer sends a request with the token of who, and returns the status and the body.
func (o *runCluster) answer(who, method, url, body string, headers ...string) (status int, text string) {
	o.Helper()
	r, err := http.NewRequestWithContext(soon(o.T), method, url, strings.NewReader(body))
	o.check(err)
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	resp, err := bearer(o.tokens[who]).RoundTrip(r)
	o.check(err)
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	o.check(err)
	return resp.StatusCode, string(data)
}

// exits runs a command, which must exit with that code and print that text.
func (o *runCluster) exits(want cli.Code, text string, args ...string) {
	o.Helper()
	if out, code := o.node(args...); code != int(want) || !strings.Contains(out, text) {
		o.Errorf("node %q exits with %d and prints %q, want %d and %q", args, code, out, want, text)
	}
}

// Work that waits must not get the workers that the cancel frees.
func TestLongOwner_cancelEndsRunningAndWaitingWork(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, cancel := range map[string]func(o *runCluster){
		"command": func(o *runCluster) {
			o.exits(cli.Usage, "node cancel --by alice\n", "cancel", "--by", o.tokens["alice"])
			o.exits(cli.Usage, "node cancel --by alice\n", "cancel", "--by", "alice@gate")
			o.exits(cli.OK, "canceled request", "cancel", "--by", "alice", "--reason", "enough")
		},
		"gateway": func(o *runCluster) {
			o.exits(cli.Permission, "scope", "cancel", "--by", "alice", "--gateway", o.url, "--token-file", o.path("agents"))
			o.exits(cli.OK, "as alice/carol@gate", "cancel", "--by", "alice", "--reason", "enough", "--gateway", o.url, "--token-file", o.path("alice"))
		},
		"registrar": func(o *runCluster) {
			if status, text := o.answer("bob", "DELETE", o.registrar.HTTP+"/v1/contexts?by=alice&reason=enough", ""); status != http.StatusOK {
				o.Errorf("%d: %s", status, text)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newRunCluster(t)
			o.write("pools.yaml", "pools:\n  countdown: {command: [sh, -c, 'echo 1; exec sleep 1000'], protocol: lines, workers: 2, env: {MARK: "+o.mark+"}}\n  other: {command: [sh], protocol: lines}")
			o.worker("work")
			streams := []*watched{o.count(), o.count(asRun)}
			commands := []*program{
				start(t, o.env, "node", "exec", "countdown", "--as", "alice"),
				start(t, o.env, "node", "exec", "countdown", "--as", "alice/dave", "--detach"),
			}
			for _, p := range commands {
				p.prints(1, `^waiting for a worker`)
			}
			cancel(o)
			if n := o.processes(); n > 0 {
				t.Errorf("%d processes are left when the cancel is answered", n)
			}
			for _, w := range streams {
				if f := w.next("end"); f.Problem == nil || f.Problem.Reason != "enough" {
					t.Errorf("a stream ends with %+v", f)
				}
			}
			for _, p := range commands {
				p.prints(1, `^error: .*canceled by .*: enough$`)
			}
			o.exits(cli.OK, "no work of alice runs", "cancel", "--by", "alice")
		})
	}
}

func TestOwner_poolRefusesStrangersAtEveryEntrance(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("no python3 on this machine")
	}
	o := newRunCluster(t)
	helper, _ := o.node("worker", "helper", "python")
	testkit.WritePythonModule(t, o.path("worker.py"), helper)
	o.write("who.py", "import worker\ndef run(job, arg): return job.caller\nworker.serve(run)\n")
	o.write("pools.yaml", `pools:
  countdown: {command: [sh, -c, 'echo $TANDEM_JOB_CALLER'], protocol: lines, allow: [alice]}
  function: {command: [python3, who.py], dir: ., workers: 1, allow: [alice]}`)
	o.worker("work")
	for _, pool := range []string{"countdown", "function"} {
		for _, header := range []string{"Accept: */*", "Accept: text/event-stream", "Prefer: respond-async"} {
			url := o.url + "/v1/actors/" + pool + "/run"
			if status, text := o.answer("agents", "POST", url, "{}", header, "X-Tandem-For: alice"); status != http.StatusForbidden || !strings.Contains(text, `"not-allowed"`) {
				t.Errorf("%s, %s: a stranger gets %d: %s", pool, header, status, text)
			}
			if status, text := o.answer("alice", "POST", url, "{}", header); status >= 300 || !strings.Contains(text, "alice") {
				t.Errorf("%s, %s: alice gets %d: %s", pool, header, status, text)
			}
		}
		o.exits(cli.Permission, "may not use this pool", "exec", pool)
		o.exits(cli.Permission, "may not use this pool", "exec", pool, "--detach")
		o.exits(cli.OK, "alice", "exec", pool, "--as", "alice")
	}
	mcp := func(who, message string) string {
		_, text := o.answer(who, "POST", o.url+"/mcp", `{"jsonrpc":"2.0","id":1,`+message+`}`, "Content-Type: application/json", "Accept: application/json, text/event-stream")
		return text
	}
	if text := mcp("agents", `"method":"tools/call","params":{"name":"countdown"}`); !strings.Contains(text, `"not-allowed"`) {
		t.Errorf("a tool gives a stranger %s", text)
	}

	o.write("tools.yaml", "tools: {countdown: {description: Counts.}}\npools: {countdown: {command: [sh], protocol: lines, allow: [alice]}}")
	o.openGate("both") // It knows the setting of the pool.
	for who, want := range map[string]bool{"alice": true, "agents": false} {
		if text := mcp(who, `"method":"tools/list"`); !strings.Contains(text, `"tools"`) || strings.Contains(text, "countdown") != want {
			t.Errorf("%s gets the list %s", who, text)
		}
	}
}
