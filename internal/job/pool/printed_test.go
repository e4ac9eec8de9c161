//go:build unix

package pool

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// In these workers, say prints its argument in five ways. meet does so when two jobs have arrived.
const printingPython = `
import asyncio, io, logging, os, queue, subprocess, sys, threading, worker

logging.basicConfig(format="%(message)s")
both = threading.Barrier(2)

def say(job, name):
    print(name, "prints")
    logging.warning("%s logs", name)
    thread = threading.Thread(target=print, args=[name + " helps"])
    thread.start()
    thread.join()
    sys.stdout.buffer.write(name.encode() * 3000 + b"\n")
    print(name, "ends", end="")

async def meet(job, name):
    await asyncio.get_running_loop().run_in_executor(None, both.wait)
    say(job, name)

def child(job, name):
    subprocess.run(["echo", name])

def fail(job, how):
    print("x" * 200000 + "\nlast words")
    if how == "crash":
        os.kill(os.getpid(), 9)
    raise KeyError(how)

def flood(job, _):
    try:
        while True:
            print("more" * 100)
    finally:
        print("\nlast words")

wake = threading.Event()

def leave(job, name):
    global left
    wake.clear()
    left = threading.Thread(target=lambda: wake.wait() and print(name, "is late"), daemon=True)
    left.start()

def stay(job, name):
    wake.set()
    left.join()
    print(name, "stays")

def hand(job, name):
    asked.put(name)
    asked.join()

def listen():
    while True:
        print(asked.get(), "is heard")
        asked.task_done()

asked = queue.Queue()
threading.Thread(target=listen, daemon=True).start()

def wrap(job, name):
    sys.stdout = io.TextIOWrapper(sys.stdout.buffer)
    print(name, "wraps")

worker.serve(say, meet, child, fail, flood, leave, stay, hand, wrap)
`

const printingNodeJS = `
const { execFileSync } = require("node:child_process");
const { setImmediate: turn } = require("node:timers/promises");
const { serve } = require("./worker.cjs");

async function say(name) {
  console.log(name, "prints");
  console.error(name, "logs");
  await new Promise((done) => setTimeout(() => done(console.log(name + " helps"))));
  process.stdout.write(Buffer.from(name.repeat(3000) + "\n"));
  process.stdout.write(name + " ends");
}
let arrived, wake, left, ask;
(async () => {
  for (;;) {
    const [name, done] = await new Promise((asked) => (ask = asked));
    done(console.log(name, "is heard"));
  }
})();
serve({
  hand: (name) => new Promise((done) => ask([name, done])),
  leave(name) {
    left = new Promise((done) => (wake = done)).then(() => console.log(name, "is late"));
  },
  async stay(name) {
    wake();
    await left;
    console.log(name, "stays");
  },
  wrap: (name) => console.log(name, "wraps"),
  say,
  async meet(name) {
    await (arrived ? arrived() : new Promise((done) => (arrived = done)));
    await say(name);
  },
  child: (name) => void execFileSync("echo", [name], { stdio: "inherit" }),
  fail(how) {
    console.log("x".repeat(200000) + "\nlast words");
    if (how === "crash") process.kill(process.pid, 9);
    throw new Error(how);
  },
  async flood(_, job) {
    while (!job.signal.aborted) await turn(console.log("more".repeat(100)));
    console.log("last words");
  },
});
`

// eachPrintingWorker runs test with a pool of one worker in each language.
func eachPrintingWorker(t *testing.T, concurrency int, test func(*testing.T, Config)) {
	t.Helper()
	testkit.SkipIfShort(t)
	sources := map[string]string{"python": printingPython, "nodejs": printingNodeJS}
	for name, config := range map[string]func(*testing.T) Config{"python": python, "nodejs": nodeJS} {
		t.Run(fmt.Sprint(name, concurrency), func(t *testing.T) {
			t.Parallel()
			cfg := config(t)
			cfg.Concurrency, cfg.Ladder.Ask = concurrency, patience
			if err := os.WriteFile(filepath.Join(cfg.Dir, cfg.Command[len(cfg.Command)-1]), []byte(sources[name]), 0o600); err != nil {
				t.Fatal(err)
			}
			test(t, cfg)
		})
	}
}

// printedBy calls an endpoint for owner, and returns the job's standard output and error. seen is called for each
// piece.
func (s *fixture) printedBy(ctx context.Context, owner, endpoint, arg string, seen func()) (streams [2]string, err error) {
	id := identity.New()
	var stdout, stderr strings.Builder
	defer s.pool.Track(owner, id, Attempt{OnOutput: func(o jobs.Output) {
		stdout.Write(o.Stdout)
		stderr.Write(o.Stderr)
		seen()
	}}).Close()
	_, err = cluster.Func[string, any](endpoint).Call(s.far.Internal(door.Key{}).As(ctx, owner, id), s.to, arg)
	return [2]string{stdout.String(), stderr.String()}, err
}

// wantSaid checks the output of a job of say or meet.
func (s *fixture) wantSaid(endpoint, name string) {
	got, err := s.printedBy(s.ctx(), name, endpoint, name, func() {})
	want := [2]string{name + " prints\n" + name + " helps\n" + strings.Repeat(name, 3000) + "\n" + name + " ends", name + " logs\n"}
	if endpoint == "meet" { // Beside another owner's job, the thread or timer may serve both.
		want[0] = strings.Replace(want[0], name+" helps\n", "", 1)
		got[1] = strings.Replace(got[1], withheld, "", 1)
	}
	if err != nil || got != want {
		s.Errorf("%s has printed %.100q in %d bytes, want %d: %v", name, got, len(got[0]), len(want[0]), err)
	}
}

func TestPool_givesEachJobItsOwnOutput(t *testing.T) {
	t.Parallel()
	for _, concurrency := range []int{1, 2} {
		eachPrintingWorker(t, concurrency, func(t *testing.T, cfg Config) {
			s := open(t, cfg)
			for range 20 {
				s.wantSaid("say", "ann")
				s.wantSaid("say", "bob")
			}
			if concurrency > 1 {
				var wg sync.WaitGroup
				wg.Go(func() { s.wantSaid("meet", "ann") })
				s.wantSaid("meet", "bob")
				wg.Wait()
			}
		})
	}
}

func TestPool_showsOtherOutputAsTheWorkers(t *testing.T) {
	t.Parallel()
	for concurrency, first := range map[int]string{1: "ann\n", 2: "[worker] ann\n"} {
		eachPrintingWorker(t, concurrency, func(t *testing.T, cfg Config) {
			s, want := open(t, cfg), []string{first, "bob\n"}
			if cfg.Command[0] == "nodejs" { // Only the helper for Python tags the text of child processes.
				want[1] = ""
			}
			for i, name := range []string{"ann", "bob"} {
				got, err := s.printedBy(s.ctx(), name, "child", name, func() {})
				if err != nil || got[0] != want[i] || strings.Contains(got[1], "node's log") != (want[i] == "") {
					t.Errorf("%s gets %q, want %q: %v", name, got, want[i], err)
				}
			}
		})
	}
}

func TestPool_keepsLateOutputFromOtherOwners(t *testing.T) {
	t.Parallel()
	for _, concurrency := range []int{1, 2} {
		eachPrintingWorker(t, concurrency, func(t *testing.T, cfg Config) {
			s := open(t, cfg)
			for _, step := range [][3]string{
				{"ann", "leave", ""},
				{"ann", "stay", "[worker] ann is late\nann stays\n"},
				{"ann", "hand", "[worker] ann is heard\n"},
				{"ann", "leave", ""},
				{"bob", "stay", "bob stays\n"},
				{"bob", "hand", ""},
				{"ann", "wrap", "ann wraps\n"},
				{"bob", "stay", "bob stays\n"},
			} {
				if got, err := s.printedBy(s.ctx(), step[0], step[1], step[0], func() {}); err != nil || got[0] != step[2] {
					t.Errorf("%s of %s prints %q, want %q: %v", step[1], step[0], got, step[2], err)
				}
			}
		})
	}
}

func TestPool_writesNoTagsToARedirectedStream(t *testing.T) {
	t.Parallel()
	eachPrintingWorker(t, 2, func(t *testing.T, cfg Config) {
		cfg.Command = slices.Concat([]string{"sh", "-c", `exec "$@" >out`, "sh"}, cfg.Command)
		_, err := open(t, cfg).printedBy(t.Context(), "ann", "fail", "throw", func() {})
		if text, _ := os.ReadFile(filepath.Join(cfg.Dir, "out")); string(text) != strings.Repeat("x", 200000)+"\nlast words\n" {
			t.Errorf("the file has %.100q after %v", text, err)
		}
	})
}

func TestPool_keepsTheLastWordsOfAJob(t *testing.T) {
	t.Parallel()
	for _, concurrency := range []int{1, 2} {
		eachPrintingWorker(t, concurrency, func(t *testing.T, cfg Config) {
			s := open(t, cfg)
			flooding, cancel := context.WithCancel(s.ctx())
			defer cancel()
			if got, err := s.printedBy(flooding, "ann", "flood", "", cancel); err == nil || !strings.HasSuffix(got[0], "last words\n") {
				t.Errorf("a canceled job has printed %d bytes without its last words: %v", len(got[0]), err)
			}
			for _, how := range []string{"throw", "crash"} {
				got, err := s.printedBy(s.ctx(), "ann", "fail", how, func() {})
				e, ok := errors.AsType[*cluster.RemoteError](err)
				if !ok || len(got[0]) != 200012 || e.Output != got[0][len(got[0])-8<<10:] {
					t.Errorf("%s: it has printed %d bytes, and failed with %#.200v", how, len(got[0]), err)
				}
			}
		})
	}
}

func TestPool_givesNoOutputToAnotherOwnerWithTheSameID(t *testing.T) {
	t.Parallel()
	eachPrintingWorker(t, 1, func(t *testing.T, cfg Config) {
		s, id := open(t, cfg), identity.New()
		defer s.pool.Track("bob", id, Attempt{OnOutput: func(o jobs.Output) { t.Errorf("bob gets %.100q", o.Stdout) }}).Close()
		if _, err := cluster.Func[string, any]("say").Call(s.far.Internal(door.Key{}).As(s.ctx(), "ann", id), s.to, "ann"); err != nil {
			t.Error(err)
		}
	})
}
