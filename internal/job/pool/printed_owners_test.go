//go:build unix

package pool

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/pool/output"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const withheld = "[worker] (some output is only in the node's log, because it may be that of another owner's job)\n"

// In these workers, the first job of share starts helpers that print the secrets of both jobs. What leave starts prints
// during the next job of wake, which crashes if it is told to. The helper that host starts prints the secret of guest.
const sharingPython = `
import asyncio, os, subprocess, sys, threading, time, worker

secrets, helpers = [], []

async def until_both():
    while len(secrets) < 2:
        await asyncio.sleep(0.001)

async def in_task():
    await until_both()
    await asyncio.sleep(0.01)
    print(secrets, end="")

def in_thread():
    while len(secrets) < 2:
        time.sleep(0.001)
    print(secrets)
    subprocess.run(["echo", *secrets])

async def say(*words):
    print(*words)

async def share(job, name):
    secrets.append(name + "'s secret")
    if not helpers:
        helpers.extend([asyncio.create_task(in_task()), asyncio.get_running_loop().run_in_executor(None, in_thread)])
    await asyncio.gather(*helpers)
    print(name, 1)
    await asyncio.gather(asyncio.wait_for(say(name, 2), 600))
    subprocess.run(["echo", name, "3"])
    await (asyncio.to_thread(print, name, 4) if sys.version_info >= (3, 9) else say(name, 4))

def leave(job, name):
    global child
    child = subprocess.Popen(["sh", "-c", 'read _; echo "$0"; echo "$0" >&2', name + "'s secret"], stdin=subprocess.PIPE)

def wake(job, how):
    child.communicate()
    print("own words", file=sys.stderr)
    if how == "crash":
        os._exit(3)

async def host(job, _):
    helpers.append(asyncio.create_task(in_task()))
    secrets.append("")
    await asyncio.gather(*helpers)
    print("own words")

async def guest(job, name):
    while not helpers:
        await asyncio.sleep(0.001)
    secrets.append(name + "'s secret")
    await asyncio.gather(*helpers)

def raw(job, text):
    os.write(1, text.encode())

worker.serve(share, leave, wake, host, guest, raw)
`

const sharingNodeJS = `
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const { writeSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { serve } = require("./worker.cjs");

const secrets = [];
let helpers, child;
async function inTask() {
  while (secrets.length < 2) await sleep(1);
  process.stdout.write(String(secrets));
  await new Promise((done) => setTimeout(() => done(console.log(secrets))));
}
async function say(...words) {
  await sleep(1);
  console.log(...words);
}
async function* rows(name) {
  yield await say(name, 3);
  await say(name, 4);
}
serve({
  async share(name) {
    secrets.push(name + "'s secret");
    await (helpers ??= inTask());
    console.log(name, 1);
    await Promise.all([say(name, 2)]);
    for await (const _ of rows(name));
  },
  leave(name) {
    child = spawn("sh", ["-c", 'read _; echo "$0"; echo "$0" >&2', name + "'s secret"], { stdio: ["pipe", 1, 2] });
  },
  async wake(how) {
    child.stdin.end();
    await once(child, "exit");
    console.error("own words");
    if (how === "crash") process.exit(3);
  },
  async host() {
    secrets.push("");
    await (helpers = inTask());
    console.log("own words");
  },
  async guest(name) {
    while (!helpers) await sleep(1);
    secrets.push(name + "'s secret");
    await helpers;
  },
  raw: (text) => void writeSync(1, text),
});
`

// withProgram replaces the source of the program of cfg.
func withProgram(t *testing.T, cfg Config, source string) Config {
	t.Helper()
	if err := os.WriteFile(filepath.Join(cfg.Dir, cfg.Command[len(cfg.Command)-1]), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	return cfg
}

func eachSharingWorker(t *testing.T, concurrency int, test func(*fixture)) {
	t.Helper()
	eachPrintingWorker(t, concurrency, func(t *testing.T, cfg Config) {
		source := sharingPython
		if cfg.Command[0] == "nodejs" {
			source = sharingNodeJS
		}
		test(open(t, withProgram(t, cfg, source)))
	})
}

// seenBy returns all text that owner can read of a job: its log, its error, and the output that is stored with that.
func (s *fixture) seenBy(owner, endpoint, arg string) string {
	got, err := s.printedBy(s.ctx(), owner, endpoint, arg, func() {})
	text := got[0] + got[1]
	if err != nil {
		text += err.Error()
	}
	if e, ok := errors.AsType[*cluster.RemoteError](err); ok {
		text += e.Output
	}
	return text
}

func TestPool_keepsTheTextOfSharedTasksFromOtherOwners(t *testing.T) {
	t.Parallel()
	eachSharingWorker(t, 2, func(s *fixture) {
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, name := range []string{"ann", "bob"} {
			wg.Go(func() {
				want := fmt.Sprintf("%s 1\n%[1]s 2\n%[1]s 3\n%[1]s 4\n", name) + withheld
				if got := s.seenBy(name, "share", name); got != want {
					s.Errorf("%s reads %q, want %q", name, got, want)
				}
			})
		}
	})
}

func TestPool_keepsWhatASharedTaskPrintsForATickFromTheUser(t *testing.T) {
	t.Parallel()
	eachSharingWorker(t, 2, func(s *fixture) {
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { s.seenBy("app:pool", "guest", "bob") })
		if got := s.seenBy("ann", "host", ""); got != "own words\n"+withheld {
			s.Errorf("ann reads %q", got)
		}
	})
}

func TestPool_keepsTheTextOfALateChildFromOtherOwners(t *testing.T) {
	t.Parallel()
	eachSharingWorker(t, 1, func(s *fixture) {
		// After a crash, the log, the error and the stored output each have the job's own words.
		copies := map[string]int{"return": 1, "crash": 3}
		for _, how := range []string{"crash", "return", "crash"} {
			s.seenBy("ann", "leave", "ann")
			s.seenBy("app:pool", "raw", "tick\n")
			if got := s.seenBy("bob", "wake", how); strings.Contains(got, "secret") || strings.Count(got, "own words") != copies[how] {
				s.Errorf("%s: bob reads %q", how, got)
			}
		}
	})
}

func TestPool_quotesNoTextOfAGoWorkerToASecondOwner(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	s := open(t, Config{Workers: 1}.as("worker"))
	s.seenBy("ann", "mutter", "hello")
	_, err := cluster.Func[int, any]("exit").Call(s.ctx(), s.to, 7) // Any goroutine may have written its last words.
	if err == nil || !strings.HasSuffix(err.Error()+"\n", "exit status 7: "+withheld) {
		t.Errorf("exit = %v", err)
	}
}

func TestPool_quotesNoStrayTextAtALimitOrInAQuietLog(t *testing.T) {
	t.Parallel()
	cfg, err := newSettings(Config{Name: "pool", Command: []string{"true"}, Workers: 1, Quiet: true})
	if err != nil {
		t.Fatal(err)
	}
	w := newProc(cfg, true)
	ann, bob := &output.Job{ID: 1, Owner: "ann"}, &output.Job{ID: 2, Owner: "bob"}
	w.router.Begin(ann)
	w.router.End(ann)
	w.router.Begin(bob)
	echo := &output.Echo{Log: func() *slog.Logger { return slog.New(slog.DiscardHandler) }, Tail: &w.stderr, IsStderr: true}
	_, _ = io.WriteString(w.router.Tap(echo, true), "ann's secret\n")

	w.hasHadJob, w.failure = true, w.limitError(process.Processes)
	if text := w.failure.Error(); !strings.HasSuffix(text+"\n", ": "+withheld) {
		t.Errorf("bob reads %q", text)
	}
	if text := w.failureAttr().String(); strings.Contains(text, "[worker]") {
		t.Errorf("a quiet pool logs %q", text)
	}
}

func TestPool_showsOneUserHerTextAfterATick(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux lists the processes that a tick has left")
	}
	eachSharingWorker(t, 1, func(s *fixture) {
		for _, step := range [][4]string{
			{"ann", "raw", "first\n", "first\n"},
			{"app:pool", "raw", "tick\n", "tick\n"},
			{"ann", "raw", "second\n", "second\n"},
			{"app:pool", "leave", "bob", ""},
			{"ann", "wake", "", withheld + "own words\n"},
			{"ann", "raw", "third\n", "third\n"},
		} {
			if got := s.seenBy(step[0], step[1], step[2]); got != step[3] {
				s.Errorf("%q: got %q", step, got)
			}
		}
	})
}
