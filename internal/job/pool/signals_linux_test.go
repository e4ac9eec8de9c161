package pool

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// The programs of this file have signal handlers that exit with status 0. Their jobs send the signal themselves.
const exitingPython = `
import asyncio, concurrent.futures, contextlib, faulthandler, multiprocessing, os, signal, sys, threading, time

def leave(number, frame):
    signal.signal(number, signal.SIG_DFL)
    sys.exit(0)

signal.signal(signal.SIGTERM, leave)
signal.signal(signal.SIGUSR2, lambda *_: sys.exit("a native handler was lost"))
faulthandler.register(signal.SIGUSR2)
import worker

def work(number=signal.SIGTERM):
    signal.pthread_kill(threading.main_thread().ident, number)
    while True:
        time.sleep(0.01)

def plain(job, _):
    work()

def rows(job, _):
    yield 1
    work()

def swallows(job, _):
    with contextlib.suppress(SystemExit):
        work()

def alarm(job, _):
    signal.signal(signal.SIGALRM, lambda *_: sys.exit())
    work(signal.SIGALRM)

def converts(job, _):
    signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        work(signal.SIGINT)
    except KeyboardInterrupt:
        sys.exit(0)

def own_loop(job, _):
    async def main():
        asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, sys.exit)
        signal.raise_signal(signal.SIGUSR1)
        await asyncio.sleep(600)
    asyncio.run(main())

def in_child(job, _):
    with concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as children:
        children.submit(work).result()

async def blocks(job, _):
    work()

async def waits(job, _):
    asyncio.get_running_loop().call_soon(signal.raise_signal, signal.SIGTERM)
    await asyncio.sleep(600)

async def gathers(job, _):
    await asyncio.gather(blocks(job, None), return_exceptions=True)

def deliberate(job, _):
    assert signal.getsignal(signal.SIGTERM) is leave
    assert signal.signal(signal.SIGTERM, signal.SIG_IGN) is leave
    signal.raise_signal(signal.SIGTERM)
    sys.exit(0)

def flag(number):
    signal.signal(number, lambda *_: None)
    signal.raise_signal(number)

def exits_by_flag(job, _):
    flag(signal.SIGHUP)
    sys.exit(0)

def returns_by_flag(job, _):
    flag(signal.SIGTERM)

def returns_at_ctrl_c(job, _):
    with contextlib.suppress(KeyboardInterrupt):
        signal.signal(signal.SIGINT, signal.default_int_handler)
        work(signal.SIGINT)

async def returns_by_event(job, _):
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    signal.raise_signal(signal.SIGTERM)
    await stop.wait()

from _thread import interrupt_main

def limits_itself(job, _):
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with contextlib.suppress(KeyboardInterrupt):
        interrupt_main()
        while True:
            pass

def reloads(job, _):
    flag(signal.SIGHUP)

def budget(job, _):
    def expire(*_):
        raise TimeoutError
    signal.signal(signal.SIGALRM, expire)
    try:
        work(signal.SIGALRM)
    except TimeoutError:
        sys.exit(0)

def reaps(job, _):
    async def main():
        asyncio.get_running_loop().add_signal_handler(signal.SIGCHLD, lambda: None)
        signal.raise_signal(signal.SIGCHLD)
    asyncio.run(main())
    sys.exit(0)

def dumps(job, _):
    signal.raise_signal(signal.SIGUSR2)
    sys.exit(0)

def pid(job, _):
    return os.getpid()

worker.serve(plain, rows, swallows, alarm, converts, own_loop, in_child, blocks, waits, gathers, deliberate, budget, reaps, dumps, pid,
    exits_by_flag, returns_by_flag, returns_at_ctrl_c, returns_by_event, limits_itself, reloads)
`

const exitingNodeJS = `
process.on("SIGTERM", () => process.exit(0));
require("./worker.cjs").serve({
  async *rows() {
    yield 1;
    await new Promise(() => process.kill(process.pid));
  },
});
`

// exitingHTTP ends its answer by closing the connection, and keeps its port while it cleans up.
const exitingHTTP = `
import http.server, os, signal, sys, time

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: application/x-ndjson\r\n\r\n1\n")
        if self.path == "/rows":
            signal.raise_signal(signal.SIGTERM)

signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
with http.server.HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler) as server:
    try:
        server.serve_forever()
    finally:
        time.sleep(0.3)
`

const exitingMCP = `
import json, signal, sys

signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
for request in map(json.loads, sys.stdin):
    if request["method"] == "tools/call":
        signal.raise_signal(signal.SIGTERM)
    if "id" in request:
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": {"tools": [{"name": "rows"}]}}), flush=True)
`

// finish runs a job to its end. Only the endpoint rows streams.
func (s *fixture) finish(endpoint string) error {
	if endpoint != "rows" {
		_, err := cluster.Func[any, any](endpoint).Call(s.ctx(), s.to, nil)
		return err
	}
	_, err := stream[int](endpoint).Open(s.ctx(), s.to, nil, func(ctx context.Context, c *opener[int], _ any) error {
		for _, err := range c.All(ctx) {
			if err != nil {
				return err
			}
		}
		return nil
	})
	return err
}

func TestSignal_exitOfAHandlerFailsAPythonJob(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	for name, c := range map[string]struct {
		concurrency int
		fork        bool
		endpoints   string
	}{
		"main thread": {1, false, "plain"},
		"forked":      {1, true, "rows swallows alarm converts own_loop in_child blocks waits gathers exits_by_flag returns_by_flag returns_at_ctrl_c returns_by_event"},
		"threads":     {2, true, "plain rows blocks"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := withProgram(t, python(t), exitingPython)
			cfg.Concurrency, cfg.Fork = c.concurrency, c.fork
			cfg.Ping.Timeout = patience
			s := open(t, cfg)
			for endpoint := range strings.FieldsSeq(c.endpoints) {
				// On a busy machine, the worker may exit before a thread has reported the failure.
				text := fmt.Sprint(s.finish(endpoint))
				if !strings.Contains(text, "cut short: its process got SIG") && !strings.Contains(text, "worker died: exit status 0") {
					t.Errorf("%s: %s", endpoint, text)
				}
				if err := s.finish("pid"); err != nil {
					t.Errorf("the job after %s: %v", endpoint, err)
				}
			}
		})
	}
}

func TestSignal_ownExitOfAPythonJobSucceeds(t *testing.T) {
	t.Parallel()
	s := open(t, withProgram(t, python(t), exitingPython))
	before, _ := keyPID.Call(s.ctx(), s.to, nil)
	for _, endpoint := range []string{"deliberate", "budget", "reaps", "dumps", "limits_itself", "reloads"} {
		err := s.finish(endpoint)
		if after, _ := keyPID.Call(s.ctx(), s.to, nil); err != nil || after != before {
			t.Errorf("%s: %v; the worker was %d, and is %d", endpoint, err, before, after)
		}
	}
}

func TestSignal_exitOfAHandlerFailsTheJobsOfOtherWorkers(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	for name, config := range map[string]func(*testing.T) Config{
		"Go":      func(*testing.T) Config { return Config{Workers: 1}.as("graceful") },
		"Node.js": func(t *testing.T) Config { return withProgram(t, nodeJS(t), exitingNodeJS) },
		"HTTP": func(t *testing.T) Config {
			cfg := withProgram(t, python(t), exitingHTTP)
			cfg.Protocol, cfg.HTTP.Streams = HTTP, map[string]string{"rows": "GET /rows"}
			return cfg
		},
		"MCP": func(t *testing.T) Config {
			cfg := withProgram(t, python(t), exitingMCP)
			cfg.Protocol = MCP
			return cfg
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			text := fmt.Sprint(open(t, config(t)).finish("rows"))
			if !strings.Contains(text, "worker died") && !strings.Contains(text, "before the answer was complete") {
				t.Error(text)
			}
		})
	}
}

// The program may have set a flag that would end each later job early.
func TestSignal_retiresAnIdleWorkerThatCatchesIt(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	for name, config := range map[string]func(*testing.T) Config{
		"Go": func(*testing.T) Config { return Config{Workers: 1}.as("catching") },
		"Python": func(t *testing.T) Config {
			return withProgram(t, python(t), "import os, signal, worker\nsignal.signal(15, lambda *_: None)\ndef pid(job, _): return os.getpid()\nworker.serve(pid)")
		},
		"Node.js": func(t *testing.T) Config {
			return withProgram(t, nodeJS(t), `process.on("SIGTERM", () => {}); require("./worker.cjs").serve({ pid: () => process.pid })`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := open(t, config(t))
			pid, err := keyPID.Call(s.ctx(), s.to, nil)
			if err != nil || syscall.Kill(pid, syscall.SIGTERM) != nil {
				t.Fatalf("worker %d: %v", pid, err)
			}
			s.await("the end of the worker", func() bool { return dead(pid) })
			if err := s.finish("pid"); err != nil {
				t.Errorf("the next job: %v", err)
			}
		})
	}
}

// A launcher that forwards the signals of its group doubles them.
func TestSignal_doesNotKillAWorkerThatCatchesItTwice(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	if text := fmt.Sprint(open(t, Config{Workers: 1}.as("catching")).finish("twice")); !strings.Contains(text, "may have been cut short") {
		t.Error(text)
	}
}

// Watching for a signal must not keep it from ending a program that does not catch it, or no longer does.
func TestSignal_stillKillsABusyWorkerThatDoesNotCatchIt(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	const nodeJSProgram = `const f = () => {}; process.on("SIGTERM", f);
require("./worker.cjs").serve({ term() { process.off("SIGTERM", f); process.kill(process.pid); for (;;); } })`
	for name, config := range map[string]func(*testing.T) Config{
		"Go":      func(*testing.T) Config { return Config{Workers: 1}.as("catching") },
		"Node.js": func(t *testing.T) Config { return withProgram(t, nodeJS(t), nodeJSProgram) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if text := fmt.Sprint(open(t, config(t)).finish("term")); !strings.Contains(text, "signal: terminated") {
				t.Error(text)
			}
		})
	}
}

func TestSignal_programThatThePoolStopsNeverSucceeds(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*fixture, *Guard){
		"timeout": func(_ *fixture, g *Guard) { g.expiry.Cancel(ErrTimedOut) },
		"lease":   func(_ *fixture, g *Guard) { g.Expire() },
		"close":   func(s *fixture, _ *Guard) { _ = s.pool.Close(s.ctx()) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := scriptPools()["program"]
			cfg.Dir, cfg.Ladder.Terminate = t.TempDir(), patience
			s := open(t, cfg)
			has := func(file string) bool {
				_, err := os.Stat(cfg.Dir + "/" + file)
				return !errors.Is(err, os.ErrNotExist)
			}
			ctx, g := s.guard(Deadlines{})
			ended := make(chan error, 1)
			go func() { // Its input ends when its start is complete. Until then, a stop would kill it at once.
				ended <- s.runScript(ctx, "trap ': >trapped; exit 0' INT TERM; read _; : >begun; while :; do sleep 0.01; done")
			}()
			s.await("the program begins", func() bool { return has("begun") })
			stop(s, g)
			if err := testkit.Receive(t, "the end of the job", ended); err == nil || !has("trapped") {
				t.Errorf("the job ends with %v; its handler has run: %t", err, has("trapped"))
			}
		})
	}
}
