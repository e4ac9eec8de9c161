//go:build linux

package e2e_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A shell is a cluster without keys, and a directory in which its jobs run.
type shell struct {
	*testing.T
	registrar *registrar
	dir       string
	env       []string
}

func newShell(t *testing.T) *shell {
	t.Helper()
	t.Parallel()
	s := &shell{T: t, registrar: serve(t), dir: t.TempDir()}
	s.env = []string{"TANDEM_CLUSTER=" + s.registrar.NATS, "REGISTRAR_ADDR=" + s.registrar.HTTP, "TANDEM_AS=carol"}
	return s
}

// shPool is a pool with one worker, whose jobs may clean up for long.
const shPool = `pools: {sh: {command: [bash, -c], protocol: lines, dir: ., workers: 1, ladder: {interrupt: 5m}}}`

// A member is a node of a shell.
type member struct {
	*program
	url string
}

// launch starts a node with a gateway, and does not wait until it is ready.
func (s *shell) launch(name, settings string, args ...string) member {
	s.Helper()
	put(s.T, s.path(name+".yaml"), settings)
	p := start(s.T, s.env, "node", append([]string{"run", "--name", name, "--config", s.path(name + ".yaml"), "--http", anyPort}, args...)...)
	return member{p, p.prints(1, `"url":"(http://[^"]+)"`)[1]}
}

// node is launch, but waits.
func (s *shell) node(name, settings string, args ...string) member {
	s.Helper()
	m := s.launch(name, settings, args...)
	testkit.Eventually(s.T, "a ready node", func() bool { return isReady(m.url) })
	return m
}

func (s *shell) path(name string) string { return filepath.Join(s.dir, name) }

func (s *shell) has(name string) bool {
	_, err := os.Stat(s.path(name))
	return err == nil
}

func (s *shell) waitForFile(name string) {
	s.Helper()
	testkit.Eventually(s.T, "the file "+name, func() bool { return s.has(name) })
}

// sh runs a script in which $node is the command, and returns all that it prints.
func (s *shell) sh(script string) (output string, code int) {
	s.Helper()
	cmd := exec.CommandContext(soon(s.T), "bash", "-c", script)
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), append(s.env, "node="+filepath.Join(bin, "node"))...)
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

// wants checks the exit code of a script, and that its output matches pattern. It returns the groups.
func (s *shell) wants(script string, code int, pattern string) []string {
	s.Helper()
	out, got := s.sh(script)
	groups := regexp.MustCompile("(?s)" + pattern).FindStringSubmatch(out)
	if got != code || groups == nil {
		s.Fatalf("%s\nexits with %d, and prints\n%s\nwant %d and %s", script, got, out, code, pattern)
	}
	return groups
}

// send sends a request, and returns the answer as soon as it begins.
func (s *shell) send(method, url, body string, headers ...string) *http.Response {
	s.Helper()
	r, _ := http.NewRequestWithContext(soon(s.T), method, url, strings.NewReader(body))
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		s.Errorf("%s %s: %v", method, url, err)
		return &http.Response{Body: http.NoBody}
	}
	s.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

// answers checks the status of resp, and that the rest of its body has text.
func (s *shell) answers(resp *http.Response, status int, text string) {
	s.Helper()
	if body, _ := io.ReadAll(resp.Body); resp.StatusCode != status || !strings.Contains(string(body), text) {
		s.Errorf("got %d %s\nwant %d with %s", resp.StatusCode, body, status, text)
	}
}

// job returns the argument for a script.
func job(script string) string { return fmt.Sprintf(`{"args": [%q]}`, script) }

const (
	shRoute  = "/v1/actors/sh/run"
	asStream = "Accept: application/x-ndjson"
	stubborn = `trap "" INT TERM; touch begun; sleep 1000`
)

func TestExec_behavesAsAShell(t *testing.T) {
	s := newShell(t)
	work := s.node("work", shPool)

	s.wants(`$node exec sh -- 'exec > >(sleep 0.2; cat); echo last; exit 1'`, 1, `^last\n$`)
	s.wants(`$node exec sh -- 'seq 1000 | tee >(sleep 0.2; gzip >f.gz) >/dev/null' && gunzip <f.gz | tail -1`, 0, `^1000\n$`)
	s.wants(`$node exec sh -- '(setsid sleep 1000 &); echo done'`, 0, `^done\nwarning: sh: 1 process of the job was killed`)
	s.answers(s.send("POST", work.url+shRoute, job("sleep 1000 &")), 200, `"result":{"warning":"1 process of the job was killed`)

	s.wants(`$node exec sh -- 'exec > >(sleep 0.1; cat; seq 100000); head -c 60000 /dev/zero' | (sleep 2; tail -1)`, 0, `^100000\n$`)
	s.wants(`$node exec sh -- 'yes &' | (sleep 3; cat >/dev/null); exit ${PIPESTATUS[0]}`, 1, `output is incomplete`)

	const mixed = `'for i in $(seq 200); do echo $i; echo e$i >&2; done'`
	for _, flags := range []string{"", "--unattended 1m"} {
		s.wants(`$node exec `+flags+` sh -- `+mixed+` 2>&1 | grep -v ^run | cmp - <(bash -c `+mixed+` 2>&1)`, 0, `^$`)
	}
	s.wants(`$node exec sh -- 'echo out; echo err >&2' 2>/dev/null`, 0, `^out\n$`)

	const hangs = `'trap "echo stuck in step 3; exit 1" INT; touch hangs; sleep 1000 & wait'`
	const interrupted = `rm -f hangs; (until [ -e hangs ]; do sleep 0.05; done; kill $$) & exec `
	s.wants(interrupted+`$node exec sh -- `+hangs, 143, `stuck in step 3\n`)
	// The command shows the output of a run only if it has learned of the run before the signal.
	const shown = `rm -f hangs shown; (until [ -e hangs -a -e shown ]; do sleep 0.05; done; kill $$) & exec > >(read -r; touch shown; cat); exec `
	s.wants(shown+`$node exec --unattended 1m sh -- 'echo begun;'`+hangs, 143, `stuck in step 3\n`)
	s.wants(interrupted+`$node exec sh -- 'exec > >(trap "" INT TERM; touch sorts; exec sort); until [ -e sorts ]; do sleep 0.05; done;'`+hangs, 143, `stuck in step 3\n`)
	s.wants(`rm hangs; id=$($node exec -d sh -- `+hangs+`); until [ -e hangs ]; do sleep 0.05; done; $node cancel $id; $node attach $id`, 1, `stuck in step 3\n.*canceled by carol`)

	// Without the trap, bash ignores a SIGINT that its sleep misses, and this pool waits minutes for the next signal.
	s.wants(`$node exec sh -- 'trap exit INT; while :; do echo line; sleep 0.05; done' | head -1; exit ${PIPESTATUS[0]}`, 141, `^line\n$`)
	work.prints(1, `"context canceled".*"canceller":"carol".*broken pipe`)

	id := s.wants(`$node exec sh -- 'kill -9 $$'`, 137, `node explain (\w+)`)[1]
	askUntil(t, "a failure in node explain", func() bool {
		out, _ := s.sh(`$node explain ` + id)
		return strings.Contains(out, "\nerror: signal: killed")
	})
	s.answers(s.send("GET", work.url+"/metrics", ""), 200, `error_type="process_exit"`)
	if log := strings.Join(work.printed(), "\n"); strings.Contains(log, "link lost") {
		t.Errorf("a command has left in disorder:\n%s", log)
	}
}

func TestAttach_failsIfOutputIsMissing(t *testing.T) {
	s := newShell(t)
	s.node("work", shPool, "--run-output", "64KiB")
	id := s.wants(`$node exec -d sh -- 'seq 100000'`, 0, `\S+`)[0]
	s.wants(`$node attach `+id+` --tail 0`, 0, ``)
	s.wants(`$node attach `+id+` >/dev/null`, 1, `frames of its output are missing`)
}

func TestLongCancel_waitsForTheCleanupOrKills(t *testing.T) {
	testkit.Long(t)
	s := newShell(t)
	work := s.node("work", shPool)
	const begun = `; until [ -e begun ]; do sleep 0.05; done; rm begun; `
	s.wants(`id=$($node exec -d sh -- 'trap "sleep 4; touch clean; exit 1" INT; touch begun; sleep 1000 & wait')`+begun+`$node cancel $id && ls clean`, 0, `canceled by carol.*clean`)

	s.wants(`id=$($node exec -d sh -- '`+stubborn+`')`+begun+`$node cancel $id --kill --reason now`, 0, `canceled by carol: now`)
	s.wants(`(true`+begun+`kill $$) & exec $node exec --kill sh -- '`+stubborn+`'`, 143, ``)
	s.wants(`$node exec --kill --timeout 2s sh -- '`+stubborn+`'`, 4, `not done within`)
	s.wants(`$node exec --kill --timeout 2s --unattended 1m sh -- '`+stubborn+`'; rm -f begun`, 0, `not done within`)
	for _, route := range []string{"/v1/contexts/", "/v1/runs/"} { // A kill after a timeout.
		unattended := map[bool]string{true: "1m", false: "0"}[route == "/v1/runs/"]
		resp := s.send("POST", work.url+shRoute, job(`trap "touch late" INT; while :; do sleep 1; done`), "X-Request-Timeout: 4s", "X-Tandem-Unattended: "+unattended)
		s.wants(`until [ -e late ]; do sleep 0.05; done; rm late`, 0, ``)
		s.answers(s.send("DELETE", work.url+route+resp.Header.Get("X-Tandem-Context")+"?kill=true", ""), 200, "")
		s.answers(resp, 200, `"outcome":"deadline"`)
	}
	for name, kill := range map[string]func(id string){
		"gateway": func(id string) { s.answers(s.send("DELETE", work.url+"/v1/contexts/"+id+"?kill=true", ""), 200, id) },
		"registrar": func(id string) {
			s.answers(s.send("DELETE", s.registrar.HTTP+"/v1/contexts/"+id+"?kill=true", ""), 200, id)
		},
		"node cancel": func(id string) { s.wants(`$node cancel --kill `+id, 0, `canceled`) },
		"a token":     func(id string) { s.wants(`$node cancel --kill --gateway `+work.url+` `+id, 0, `canceled`) },
	} {
		for _, header := range []string{asStream, "X-Tandem-Unattended: 1m"} {
			resp := s.send("POST", work.url+shRoute, job(`trap "touch cleaning" INT; touch begun; while :; do sleep 1; done`), header)
			id := resp.Header.Get("X-Tandem-Context")
			s.wants(`true`+begun, 0, ``)
			first := start(t, s.env, "node", "cancel", id, "--as", "dave", "--reason", "gently")
			s.waitForFile("cleaning")
			kill(id)
			s.answers(resp, 200, `"canceller":"dave","reason":"gently"`)
			if code := first.wait(); code != 0 || os.Remove(s.path("cleaning")) != nil {
				t.Errorf("kill by %s, with %s: the first cancel exits with %d", name, header, code)
			}
		}
	}
}

func TestCancel_saysWhenItIsInDoubt(t *testing.T) {
	s := newShell(t)
	s.env = append(s.env, usualLinks)
	other, work := s.node("other", "{}"), s.node("work", shPool)
	resp := s.send("POST", work.url+shRoute, job("sleep 1000"))
	route := other.url + "/v1/contexts/" + resp.Header.Get("X-Tandem-Context")
	waiting := s.send("POST", work.url+shRoute, job("true"), asStream, "X-Tandem-Unattended: 1m").Header.Get("X-Tandem-Run")
	resume := strike(t, work.program, syscall.SIGSTOP)
	s.answers(s.send("DELETE", route, ""), 503, `"code":"in-doubt"`)
	s.answers(s.send("DELETE", other.url+"/v1/runs/"+waiting, ""), 503, `"code":"in-doubt"`) // By now the node may be evicted.
	resume()
	testkit.Eventually(t, "a cancel that is certain", func() bool {
		status := s.send("DELETE", route, "").StatusCode
		return status == 200 || status == 404 // The first cancel may have waited for the node, and ended the job by now.
	})
	s.answers(resp, 200, `"outcome":"canceled"`)
}

func TestQueue_tellsCancelsAndDrains(t *testing.T) {
	s := newShell(t)
	gate, work := s.node("gate", "{}"), s.node("work", shPool)
	running := s.send("POST", gate.url+shRoute, job("until [ -e free ]; do sleep 0.05; done"))
	waits := func(ahead int, headers ...string) (*http.Response, string) {
		t.Helper()
		resp := s.send("POST", gate.url+shRoute, job("touch began"), append(headers, asStream)...)
		var f api.Frame
		if err := json.NewDecoder(resp.Body).Decode(&f); err != nil || f.Waiting == nil || *f.Waiting != (api.Waiting{Ahead: ahead, Busy: 1, Workers: 1}) {
			t.Fatalf("the first frame of a waiting job: %+v, %v", f, err)
		}
		return resp, f.Context
	}
	first, _ := waits(0)
	second, id := waits(1)
	third, run := waits(2, "X-Tandem-Unattended: 1m")
	s.wants(`$node cancel `+id, 0, `canceled request`)
	s.answers(second, 200, `"canceller":"carol"`)
	s.wants(`until $node explain `+id+` | grep 'canceled by carol'; do sleep 0.05; done`, 0, ``)
	s.answers(s.send("POST", gate.url+"/v1/actors/sh/none", "", asStream), 404, "endpoint-not-found")
	s.answers(s.send("DELETE", work.url+"/v1/runs/"+run+"?reason=no", ""), 200, `"state":"canceled"`)
	s.answers(third, 200, `"reason":"no"`)

	for range 3 {
		s.wants(`$node exec sh --timeout 300ms -- true`, 4, `not done within`)
	}
	if out, _ := io.ReadAll(s.send("GET", s.registrar.HTTP+"/v1/events", "").Body); strings.Contains(string(out), "the node is stopping") {
		t.Errorf("leaving the queue has made a cancel: %s", out)
	}

	gate.signal(syscall.SIGTERM)
	s.answers(first, 200, `"code":"draining"`)
	s.answers(s.send("POST", gate.url+shRoute, job("touch began"), asStream), 503, `"code":"draining"`)
	put(t, s.path("free"), "")
	s.answers(running, 200, `"outcome":"ok"`)
	s.wants(`$node exec sh -- true`, 0, ``)
	if s.has("began") {
		t.Error("a job has begun that was canceled or refused")
	}
}

func TestLongPools_aNodeThatCannotStartItsProgramLosesNoJob(t *testing.T) {
	testkit.Long(t)
	s := newShell(t)
	const settings = `pools: {convert: {command: [./%s], dir: ., protocol: lines, workers: 2}}`
	s.wants(`for p in good bad; do printf '#!/bin/sh\nsleep 0.1\n' >$p; chmod +x $p; done`, 0, ``)
	good, bad := s.node("good", fmt.Sprintf(settings, "good")), s.node("bad", fmt.Sprintf(settings, "bad"))
	s.wants(`rm bad; seq 16 | xargs -P4 -I{} $node exec convert -- {}`, 0, ``)
	bad.prints(1, `"worker failed".*no such file`)
	s.wants(`$node top`, 0, `failed workers: [1-9]`)
	good.stop(syscall.SIGTERM)
	s.answers(s.send("POST", bad.url+"/v1/actors/convert/run", "{}"), 429, "no such file")
	s.wants(`cp good bad; until $node exec convert; do sleep 0.1; done`, 0, ``)
}

func TestPools_anUpdateFindsTheNewEndpoint(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs python3")
	}
	s := newShell(t)
	s.wants(`$node worker helper python >worker.py`, 0, ``)
	put(t, s.path("w.py"), `import os, sys, time, worker
def chat(job, arg):
    open("chats", "a").write("x")
    time.sleep(1000)
def embed(job, arg): return "embedded"
while sys.argv[1] == "new" and not os.path.exists("loaded"): time.sleep(0.05)
worker.serve(chat, *([embed] if sys.argv[1] == "new" else []))`)
	const settings = `pools: {w: {command: [python3, w.py, %s], dir: ., workers: 1}}`
	gate := s.node("gate", "{}")
	embed := func() *http.Response { return s.send("POST", gate.url+"/v1/actors/w/embed", "") }
	s.answers(embed(), 404, "actor-not-found")
	s.launch("new", fmt.Sprintf(settings, "new"))
	testkit.Eventually(t, "the answer to try again", func() bool { return embed().StatusCode == 503 })
	s.wants(`$node exec w/embed`, 1, `still starting.*try again`)
	old := s.node("old", fmt.Sprintf(settings, "old"))
	s.answers(embed(), 503, `"code":"starting"`)

	s.answers(s.send("POST", old.url+"/v1/actors/w/chat", "", "X-Request-Timeout: 4s"), 504, `time.sleep(1000)`) // Where it hung.
	first := s.send("POST", old.url+"/v1/actors/w/chat", "", "Idempotency-Key: k", asStream)
	s.wants(`until [ $(wc -c <chats) = 2 ]; do sleep 0.05; done`, 0, ``)
	_ = first.Body.Close()
	testkit.Eventually(t, "the answer for a repeated key", func() bool {
		return s.send("POST", old.url+"/v1/actors/w/chat", "", "Idempotency-Key: k", "X-Request-Timeout: 1s").Header.Get("Idempotency-Replayed") == "true"
	})
	s.wants(`wc -c <chats`, 0, `^2\n`)

	put(t, s.path("loaded"), "")
	testkit.Eventually(t, "the new pool", func() bool { return embed().StatusCode == 200 })
	for range 20 {
		s.answers(embed(), 200, "embedded")
	}
	s.answers(s.send("POST", gate.url+"/v1/actors/w/none", ""), 404, "endpoint-not-found")
}

func TestExec_explainsCtrlZ(t *testing.T) {
	s := newShell(t)
	s.env = append(s.env, usualLinks)
	work := s.node("work", shPool)
	p := start(t, s.env, "node", "exec", "sh", "--", "echo begun; sleep 1000")
	p.prints(1, `^begun$`)
	resume := strike(t, p, syscall.SIGSTOP)
	work.prints(1, `"link lost"`)
	resume()
	p.prints(1, `^error: sh: the work was canceled, because this command was suspended`)
	p.prints(1, `--unattended.*node explain`)
}

// The stall is longer than brokers wait for a client, and than the default of ResumeGrace.
func TestLongLinkTimeout_letsJobsSurviveAStall(t *testing.T) {
	testkit.Long(t)
	s := newShell(t)
	s.env = append(s.env, "TANDEM_LIMITS_LINK_TIMEOUT=1m")
	gate, work := s.node("gate", "{}", "--direct", "off"), s.node("work", strings.Replace(shPool, "workers: 1", "workers: 2", 1))
	const script = "until [ -e end ]; do echo working; sleep 0.2; done"
	resp, command := s.send("POST", gate.url+shRoute, job(script)), start(t, s.env, "node", "exec", "sh", "--", script)
	command.prints(1, "working")
	resume := strike(t, work.program, syscall.SIGSTOP)
	<-time.After(12 * time.Second)
	resume()
	put(t, s.path("end"), "")
	s.answers(resp, 200, `"outcome":"ok"`)
	if command.wait() != 0 {
		t.Error("node exec has failed")
	}
	s.wants(`$node exec --link-timeout 1s sh`, 2, `too short`)
}
