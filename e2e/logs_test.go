//go:build unix

package e2e_test

import (
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const printingWorker = `
import logging, os, time, worker

def train(job, _):
    print("attempt", job.attempt)
    logging.warning("careful")
    if job.attempt <= job.retries:
        raise KeyError
    return 7

def count(job, _):
    yield "one"
    for i in range(3000):
        print("noise" * 200, i)
    yield "two"

def late(job, _):
    yield "zero"
    print("begun")
    while not os.path.exists("go"):
        time.sleep(0.01)
    for _ in range(3):
        yield from count(job, _)

def wait(job, _):
    print("\r50%", end="", flush=True)
    print("\r60%\n", end="")
    time.sleep(600)

def fail(job, _):
    print("last words")
    raise KeyError

worker.serve(train, count, late, wait, fail)
`

const printingPools = `limits: {run_output: 64KiB}
pools:
  fit: {command: [python3, fit.py], dir: ., workers: 1, concurrency: 4, quiet: true}
  secret: {command: [python3, fit.py], dir: ., workers: 1, history: false}
  echo: {command: [echo], protocol: lines}
`

// newPrintingCluster returns a cluster for printingPools, without their node.
func newPrintingCluster(t *testing.T) *runCluster {
	t.Helper()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs python3")
	}
	o := newRunCluster(t)
	helper, _ := o.node("worker", "helper", "python")
	testkit.WritePythonModule(t, o.path("worker.py"), helper)
	o.write("fit.py", printingWorker)
	o.write("pools.yaml", printingPools)
	return o
}

// ended starts a run, and returns its id when it has ended.
func (o *runCluster) ended(args ...string) (id string) {
	o.Helper()
	out, errOut, code := run(o.T, o.env, "node", append([]string{"exec", "-d"}, args...)...)
	if code != 0 {
		o.Fatalf("node exec %v: %s", args, errOut)
	}
	id = strings.TrimSpace(out)
	o.node("wait", id)
	return id
}

// wantPrinted runs a command that must succeed. Its standard output must be stdout, and its standard error have stderr.
func (o *runCluster) wantPrinted(command, stdout, stderr string) {
	o.Helper()
	out, errOut, code := run(o.T, o.env, "node", strings.Fields(command)...)
	if code != 0 || out != stdout || !strings.Contains(errOut, stderr) || stderr == "" && strings.Contains(errOut, "careful") {
		o.Errorf("node %s: exit %d, %.200q, %.200q; want %q, %q", command, code, out, errOut, stdout, stderr)
	}
}

// framesOf returns the frames of an answer that carry output, as text.
func (o *runCluster) framesOf(method, path string, headers ...string) (text string) {
	o.Helper()
	for frames := json.NewDecoder(o.ask("bob", method, path, headers...).Body); ; {
		var f api.Frame
		o.check(frames.Decode(&f))
		switch f.Type {
		case "end":
			return text + string(f.Result)
		case "value", "stdout", "gap":
			text += fmt.Sprintf("%s %s; ", f.Type, f.Value)
		}
	}
}

func TestLogs_reachOnlyThoseWhoAsk(t *testing.T) {
	t.Parallel()
	o := newPrintingCluster(t)
	o.worker("work").prints(3, `"actor registered"`)
	retried, noisy := o.ended("fit/train", "--retries", "1", "--retry-delay", "1ms", "--label", "fits"), o.ended("fit/count")
	program := o.ended("echo", "--", "hello")
	for _, way := range []string{"", " --gateway " + o.url + " --token-file " + o.path("bob")} {
		o.wantPrinted("logs "+retried+way, "7\n", "attempt 2\n")
		o.wantPrinted("logs --by carol --label fits"+way, retried[len(retried)-8:]+"\t7\n", "\tattempt 2\n")
		o.wantPrinted("logs "+noisy+way, "one\ntwo\n", "no longer kept")
		o.wantPrinted("logs --tail 2 "+noisy+way, "one\ntwo\n", "noise 2999\n")
		o.wantPrinted("logs "+program+way, "hello\n", "")
		o.wantPrinted("attach --logs "+retried+way, "7\n", "attempt 2\n")
		o.wantPrinted("logs --attempt 1 "+retried+way, "", "attempt 1\n")
		o.wantPrinted("attach "+retried+way, "7\n", "")
		o.wantPrinted("attach "+noisy+way, "one\ntwo\n", "") // Its log has exceeded run_output.
		o.wantPrinted("attach --after 1 "+noisy+way, "two\n", "")
		o.wantPrinted("exec fit/train"+way, "7\n", "")
		o.wantPrinted("exec fit/train --logs"+way, "7\n", "attempt 1\n")
		o.wantPrinted("exec fit/train --logs --priority 1"+way, "7\n", "attempt 1\n")
		o.wantPrinted("exec fit/count --logs"+way, "one\ntwo\n", "noise 2999\n")
	}
	if got := o.framesOf("GET", "/v1/runs/"+retried+"/events"); got != "7" {
		t.Errorf("without logs, the run has the frames %s", got)
	}
	for _, got := range []string{
		o.framesOf("POST", "/v1/actors/fit/train", "X-Tandem-Logs: true"),
		o.framesOf("GET", "/v1/runs/"+o.ended("fit/train")+"/events?logs=true"),
	} {
		if got != `stdout "attempt 1\n"; 7` {
			t.Errorf("with logs, the frames are %s", got)
		}
	}
	if text, _ := io.ReadAll(o.ask("bob", "POST", "/v1/actors/fit/train").Body); string(text) != "7\n" {
		t.Errorf("a plain call returns %q", text)
	}
}

func TestLogs_loseNoValueBehindPrintedText(t *testing.T) {
	t.Parallel()
	o := newPrintingCluster(t)
	o.worker("work").prints(3, `"actor registered"`)
	out, _, _ := run(t, o.env, "node", "exec", "-d", "fit/late")
	id := strings.TrimSpace(out)
	follower := start(t, o.env, "node", "logs", "-f", id)
	follower.prints(1, "^begun$")
	follower.signal(syscall.SIGSTOP)
	o.write("go", "")
	o.node("wait", id)
	follower.signal(syscall.SIGCONT)
	code := follower.wait()
	values := regexp.MustCompile("(?m)(zero|one|two)$").FindAllString(strings.Join(follower.printed(), "\n"), -1)
	if code != 0 || !slices.Equal(values, strings.Fields("zero one two one two one two")) {
		t.Errorf("node logs -f prints %q, and exits with %d", values, code)
	}
}

func TestLogs_areKeptWithAFailedCall(t *testing.T) {
	t.Parallel()
	o := newPrintingCluster(t)
	o.worker("work").prints(3, `"actor registered"`)
	for pool, isKept := range map[string]bool{"fit": true, "secret": false} {
		resp := o.ask("alice", "POST", "/v1/actors/"+pool+"/fail", "X-Tandem-Logs: true")
		if text, _ := io.ReadAll(resp.Body); !strings.Contains(string(text), "last words") {
			t.Errorf("the caller of %s gets %s", pool, text)
		}
		var out string
		askUntil(t, "the failed call of "+pool, func() bool {
			out, _ = o.node("logs", resp.Header.Get("X-Tandem-Context"))
			return !strings.Contains(out, "is not a run") && !strings.Contains(out, "no run")
		})
		if strings.Contains(out, "last words") != isKept {
			t.Errorf("for %s, node logs prints %q", pool, out)
		}
	}
}

func TestLogs_outlastTheirNode(t *testing.T) {
	t.Parallel()
	o := newPrintingCluster(t)
	startNode := func(name string) *program {
		p := start(t, o.env, "node", "run", "--name", name, "--config", o.path("pools.yaml"), "--run-log-dir", o.path("logs"), "--drain-grace", "100ms")
		p.prints(3, `"actor registered"`)
		return p
	}
	work := startNode("work")
	public, private := o.ended("fit/train"), o.ended("secret/train")
	noisy := o.ended("fit/count")
	out, _, _ := run(t, o.env, "node", "exec", "-d", "fit/wait")
	running := strings.TrimSpace(out)
	start(t, o.env, "node", "logs", "-f", running).prints(1, `60%$`)
	o.node("cancel", running)
	work.stop(syscall.SIGTERM)

	askUntil(t, "the end of the node", func() bool {
		out, _ := o.node("logs", private)
		return strings.Contains(out, "no longer kept") && !strings.Contains(out, "attempt 1")
	})
	o.wantPrinted("logs "+public, "7\n", "attempt 1\n")
	o.wantPrinted("logs "+noisy, "one\ntwo\n", "noise 2999\n")
	o.wantPrinted("attach "+public, "7\n", "")
	o.wantPrinted("logs "+running, "", "\r50%\r60%\n")
	startNode("next")
	o.wantPrinted("logs "+private, "7\n", "attempt 1\n")
	o.wantPrinted("attach "+private, "7\n", "")
}

func TestLongLogs_outlastANodeThatNeverReturns(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	o := newPrintingCluster(t)
	o.write("pools.yaml", printingPools+"  train: {command: [sh, -c, 'echo epoch 1; exec sleep 600'], protocol: lines}\n")
	work := o.worker("work")
	work.prints(4, `"actor registered"`)
	printed := make(map[string]string) // By run.
	for target, text := range map[string]string{"train": "epoch 1", "fit/wait": "60%"} {
		out, _, _ := run(t, o.env, "node", "exec", "-d", target)
		id := strings.TrimSpace(out)
		start(t, o.env, "node", "logs", "-f", id).prints(1, text)
		printed[id] = text
	}
	time.Sleep(10 * time.Second) // Nothing shows the saved output while its node lives.
	work.signal(syscall.SIGKILL)
	work.wait()
	check := func(state string, wantCode int) {
		for id, text := range printed {
			askUntil(t, "a run that is "+state, func() bool {
				out, _ := o.node("runs", "--state", state)
				return strings.Contains(out, id[len(id)-8:])
			})
			for _, way := range []string{"", " --gateway " + o.url + " --token-file " + o.path("bob")} {
				out, errOut, code := run(t, o.env, "node", strings.Fields("logs "+id+way)...)
				if code != wantCode || !strings.Contains(out+errOut, text) || !strings.Contains(errOut, "end of the output may be missing") {
					t.Errorf("%s: node logs%s: exit %d, %q, %q", state, way, code, out, errOut)
				}
			}
		}
	}
	check("unknown", 5)
	o.declareDead("work")
	check("lost", 3)
}
