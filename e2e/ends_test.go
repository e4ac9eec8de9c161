//go:build unix

package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
	workerlib "github.com/tandem-actors/tandem/worker"
)

// reactions are what a handler does about the cause of its end. Without a cause, returning or ignoring that is the same
// as returning a value. Python and plain programs have no panic, and crash instead.
var reactions = []string{"value", "cause", "error", "panic", "exit0", "exit1", "ignore", "unsendable"}

// The ends of an attempt of a run that is retried on error, timeout and drained.
const (
	endOK       = "ok"
	endError    = "error, retried"
	endDone     = "error, work done"
	endCanceled = "canceled by omar"
	endDrained  = "drained, retried"
	endTimeout  = "deadline, retried"
	endUnseen   = "unknown or lost"
)

// wantedEnds has the rules of "How an attempt ends" in docs/guarantees.md, with a column for each reaction.
var wantedEnds = []struct {
	cause string
	ends  []string
}{
	{"none", []string{endOK, endOK, endError, endError, endError, endError, endOK, endDone}},
	{"cancel", slices.Repeat([]string{endCanceled}, len(reactions))},
	{"timeout", slices.Repeat([]string{endTimeout}, len(reactions))},
	{"signal", []string{endError, endError, endError, endError, endError, endError, endOK, endError}},
	{"drain", slices.Repeat([]string{endDrained}, len(reactions))},
}

// A workerKind is a way to write a handler.
type workerKind struct {
	name string
	// host starts a node with the actor of that name. The node has the same name.
	host func(e *endsCluster, name string) *program
	// request returns the endpoint and the argument for a script. If it is nil, the endpoint react takes the script.
	request func(s script) (endpoint string, arg any)
	// except has the ends that differ from wantedEnds, by cause and reaction.
	except map[string]string
}

// In Python, sys.exit ends only the job. Without a signal, that is how argparse and click return.
var pythonEnds = map[string]string{"none exit0": endOK}

var workerKinds = []workerKind{
	{name: "go-endpoint", host: (*endsCluster).startService},
	{name: "go-worker", host: func(e *endsCluster, name string) *program {
		return e.startPool(name, fmt.Sprintf("command: [%q], env: {%s: worker}", os.Args[0], reactorVar))
	}},
	{name: "python", except: pythonEnds, host: func(e *endsCluster, name string) *program { return e.startApp(name, "plain_app:app") }},
	{
		name: "django", except: pythonEnds,
		host: func(e *endsCluster, name string) *program { return e.startApp(name, "django_app:app") },
		request: func(s script) (string, any) {
			return "django_task", map[string]any{"task": "django_app.react", "kwargs": s}
		},
	},
	{
		name: "node", except: map[string]string{"signal ignore": endError}, // Node.js can ignore a signal only by catching it.
		host: func(e *endsCluster, name string) *program {
			node, err := exec.LookPath("nodejs")
			if err != nil {
				e.Skip("needs nodejs")
			}
			writeSettings(e.T, filepath.Join(e.dir, "worker.cjs"), workerlib.NodeJS)
			return e.startPool(name, fmt.Sprintf("command: [%q, node.cjs]", node))
		},
	},
	{
		name: "program",
		host: func(e *endsCluster, name string) *program {
			return e.startPool(name, "command: [sh, program.sh], protocol: lines")
		},
		request: func(s script) (string, any) {
			return "run", map[string]any{"args": []string{s.Cause, s.Reaction, s.Prefix}}
		},
		// The system tells no other process of a signal that a program catches, so only the exit status counts.
		except: map[string]string{"none exit0": endOK, "signal value": endOK, "signal exit0": endOK, "signal unsendable": endDone},
	},
}

func TestEnds_R19_followFromTheCauseWhateverTheWorkerDoes(t *testing.T) {
	t.Parallel()
	r := serve(t)
	env := []string{"TANDEM_CLUSTER=" + r.NATS, "REGISTRAR_ADDR=" + r.HTTP}
	gateway := start(t, env, "node", "run", "--http", anyPort).prints(1, `"url":"(http://[^"]+)"`)[1]
	testkit.Eventually(t, "a ready gateway", func() bool { return isReady(gateway) })
	// The kinds take turns, because each has many processes.
	for _, kind := range workerKinds {
		t.Run(kind.name, func(t *testing.T) {
			e := &endsCluster{T: t, kind: kind, env: env, gateway: gateway, dir: t.TempDir(), hosts: map[string]*program{}}
			succeed(t, os.CopyFS(e.dir, os.DirFS("testdata/ends")))
			for _, row := range wantedEnds {
				e.try(row.cause, row.ends)
			}
		})
	}
}

// An endsCluster has the nodes for one kind of worker.
type endsCluster struct {
	*testing.T
	kind         workerKind
	env          []string
	gateway, dir string
	hosts        map[string]*program // By the name of the actor.
	project      *djangoProject      // Nil until an app needs it.
}

// An endsRun is the run for one cell of the table.
type endsRun struct {
	script
	id, actor, want string
}

// try runs all reactions to a cause at once.
func (e *endsCluster) try(cause string, ends []string) {
	var all []*endsRun
	for i, reaction := range reactions {
		run := e.plan(cause, reaction, ends[i])
		if e.hosts[run.actor] == nil {
			e.hosts[run.actor] = e.kind.host(e, run.actor)
		}
		all = append(all, run)
	}
	for _, run := range all {
		e.hosts[run.actor].prints(1, `actor registered.*`+run.actor)
		e.queue(run)
	}
	pids := map[*endsRun]int{}
	for _, run := range all {
		if cause != "timeout" { // On a busy machine, the time may be up before the handler begins.
			pids[run] = e.awaitBegin(run)
		}
	}
	e.stop(cause, all, pids)
	for _, run := range all {
		e.check(run)
	}
	for _, run := range all {
		_ = e.hosts[run.actor].cmd.Process.Kill() // Its workers would only take memory.
	}
}

// plan returns the run for a cell. Each cause has a pool of its own, because a pool spares workers that fail again and
// again. The endpoints of a service share its process, which a signal drains and an exit ends.
func (e *endsCluster) plan(cause, reaction, want string) *endsRun {
	run := &endsRun{script: script{cause, reaction, filepath.Join(e.dir, cause+"-"+reaction)}, actor: e.kind.name + "-" + cause, want: want}
	if other, ok := e.kind.except[cause+" "+reaction]; ok {
		run.want = other
	}
	switch {
	case e.kind.name != "go-endpoint":
	case strings.HasPrefix(reaction, "exit"):
		run.actor, run.want = run.actor+"-"+reaction, endUnseen
	case cause == "signal":
		run.want = endDrained
	}
	return run
}

func (e *endsCluster) queue(run *endsRun) {
	endpoint, arg := "react", any(run.script)
	if e.kind.request != nil {
		endpoint, arg = e.kind.request(run.script)
	}
	body, err := json.Marshal(arg)
	succeed(e.T, err)
	header := http.Header{"Content-Type": {"application/json"}, "X-Tandem-Retries": {"1"}, "X-Tandem-Retry-On": {"error,timeout,drained"}, "X-Tandem-Retry-Delay": {"1h"}}
	if run.Cause == "timeout" {
		header.Set("X-Request-Timeout", "2s")
	}
	run.id = e.ask(http.MethodPost, "/v1/actors/"+run.actor+"/"+endpoint, header, string(body)).ID.String()
}

// awaitBegin returns the process in which the handler of run has begun.
func (e *endsCluster) awaitBegin(run *endsRun) (pid int) {
	testkit.Eventually(e.T, "the begin of "+run.Prefix, func() bool {
		text, _ := os.ReadFile(run.Prefix + ".pid")
		_, err := fmt.Sscanf(string(text), "%d\n", &pid)
		return err == nil && strings.HasSuffix(string(text), "\n")
	})
	return pid
}

// stop brings the cause about, and does not wait for its effect.
func (e *endsCluster) stop(cause string, all []*endsRun, pids map[*endsRun]int) {
	signaled, drained := map[int]bool{}, map[string]bool{}
	for _, run := range all {
		switch {
		case cause == "cancel":
			start(e.T, e.env, "tandem", "cancel", run.id, "--as", "omar", "--reason", "pressed Stop")
		case cause == "signal" && !signaled[pids[run]]:
			signaled[pids[run]] = true
			succeed(e.T, syscall.Kill(pids[run], syscall.SIGTERM))
		case cause == "drain" && !drained[run.actor]:
			drained[run.actor] = true
			start(e.T, e.env, "tandem", "drain", run.actor, "--no-wait")
		}
		if cause == "signal" && run.Reaction == "ignore" && run.want != endDrained {
			writeSettings(e.T, run.Prefix+".signaled", "")
		}
	}
}

// check waits for the end of the first attempt of run.
func (e *endsCluster) check(run *endsRun) {
	if run.want == endUnseen {
		e.hosts[run.actor].wait()
	}
	var state endsState
	askUntil(e.T, "the end of "+run.Prefix, func() bool {
		state = e.ask(http.MethodGet, "/v1/runs/"+run.id, nil, "")
		return state.end() != ""
	})
	if got := state.end(); got != run.want {
		e.Errorf("%s, %s: the run is %q, want %q: %+v", run.Cause, run.Reaction, got, run.want, state)
	}
	if run.want == endCanceled && !strings.HasPrefix(state.Reason, "pressed Stop") {
		e.Errorf("%s, %s: the reason is %q", run.Cause, run.Reaction, state.Reason)
	}
	if run.want == endCanceled && run.Reaction == "error" && !strings.Contains(state.Stack, "disk on fire") {
		e.Errorf("%s, %s: the run has lost the handler's error: %+v", run.Cause, run.Reaction, state)
	}
}

type endsState struct {
	journal.Run
	Stack string
}

// end describes how the first attempt has ended, or returns "".
func (s *endsState) end() string {
	switch {
	case s.Attempts != nil && (*s.Attempts)[0].Drained:
		return endDrained
	case s.Attempts != nil:
		return (*s.Attempts)[0].State + ", retried"
	case s.State == journal.RunUnknown, s.State == journal.RunLost:
		return endUnseen
	case s.State == journal.RunCanceled:
		return "canceled by " + s.Canceller.Name
	case strings.Contains(s.Reason, "its work was done"):
		return s.State + ", work done"
	case s.IsOver():
		return s.State
	}
	return ""
}

func (e *endsCluster) ask(method, path string, header http.Header, body string) (state endsState) {
	request, err := http.NewRequestWithContext(soon(e.T), method, e.gateway+path, strings.NewReader(body))
	succeed(e.T, err)
	request.Header = header
	answer, err := http.DefaultClient.Do(request)
	succeed(e.T, err)
	defer answer.Body.Close()
	if err := json.NewDecoder(answer.Body).Decode(&state); err != nil || answer.StatusCode >= http.StatusBadRequest {
		e.Fatalf("%s %s: %s, %v", method, path, answer.Status, err)
	}
	return state
}

// hostEnv returns the variables of a node that a drain ends without delay.
func (e *endsCluster) hostEnv(more ...string) []string {
	return slices.Concat(e.env, []string{"TANDEM_LIMITS_DRAIN_GRACE=10ms", "XDG_STATE_HOME=" + e.TempDir()}, more)
}

func (e *endsCluster) startService(name string) *program {
	return launch(e.T, e.hostEnv(reactorVar+"="+name, "TANDEM_NAME="+name), exec.Command(os.Args[0]))
}

func (e *endsCluster) startPool(name, settings string) *program {
	file := filepath.Join(e.dir, name+".yaml")
	writeSettings(e.T, file, fmt.Sprintf("pools: {%s: {%s, dir: ., workers: %d}}", name, settings, len(reactions)))
	return start(e.T, e.hostEnv(), "node", "run", "--name", name, "--config", file)
}

func (e *endsCluster) startApp(name, app string) *program {
	if e.project == nil {
		e.project = copyDjango(e.T) // It has the package tandem.
		succeed(e.T, os.CopyFS(e.project.dir, os.DirFS("testdata/ends")))
	}
	return e.project.start(e.hostEnv("POOL="+name), filepath.Join(bin, "tandem"), "start", "--name", name, "--python", e.project.python, app)
}
