//go:build linux

package pool

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// spawnerScript is a worker for Node.js. Its endpoints spawn and burst are those of modelScript.
const spawnerScript = `
const { spawn } = require("node:child_process"), { once } = require("node:events");
let shell;
require("./worker.cjs").serve({
  start() { shell = spawn("sh"); },
  async *command(_, job) {
    shell.stdin.write("sleep 600 & echo $!\n");
    yield Number(String((await once(shell.stdout, "data"))[0]));
    for await (const _ of job);
  },
  async *spawn(_, job) {
    yield 0;
    for await (const _ of job) yield spawn("sleep", ["600"]).pid;
  },
  async *burst(_, job) {
    yield 0;
    for await (const _ of job);
    for (let i = 0; i < 2000; i++) yield i;
  },
});
`

// spawner returns cfg for a pool of spawnerScript.
func spawner(t *testing.T, cfg Config) Config {
	t.Helper()
	cfg.Dir = nodeJS(t).Dir
	cfg.Command = []string{"nodejs", "spawner.cjs"}
	cfg.Ladder.Ask = patience
	if err := os.WriteFile(filepath.Join(cfg.Dir, "spawner.cjs"), []byte(spawnerScript), 0o600); err != nil {
		t.Fatal(err)
	}
	return cfg
}

// slow returns a portal with a small buffer, so that the pool must hold the messages that its opener does not read.
func (s *fixture) slow() *cluster.Portal {
	return s.to.WithBuffer(cluster.Buffer{Size: 1, Overrun: cluster.OverrunBlocks})
}

// cancelAfterResult runs the endpoint burst, and calls during with its first message. It cancels the job when the
// worker has sent the result, but the opener has not read all messages.
func (s *fixture) cancelAfterResult(arg any, during func(first int)) {
	s.Helper()
	_, err := stream[int]("burst").Open(s.ctx(), s.slow(), arg, func(ctx context.Context, c *opener[int], _ any) error {
		for first, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			during(first)
			break
		}
		if err := c.CloseSend(ctx); err != nil {
			return err
		}
		testkit.Eventually(s, "the worker has answered", func() bool {
			s.pool.mu.Lock()
			defer s.pool.mu.Unlock()
			return slices.ContainsFunc(slices.Collect(maps.Values(s.pool.jobs)), func(j *job) bool { return j.answer != nil })
		})
		c.Cancel(ctx, errEnough)
		return nil
	})
	if err != nil {
		s.Fatal(err)
	}
}

func TestCancel_afterTheResultEndsTheProcessesOfTheJob(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	s := open(t, model(t, Config{Workers: 1, Ladder: Ladder{Ask: quick.Ask}}))
	for range 3 {
		var child int
		s.cancelAfterResult("child", func(pid int) { child = pid })
		if !dead(child) {
			t.Fatal("the child of a canceled job still runs")
		}
	}
}

func TestCancel_afterTheResultSparesTheProcessesOfOtherJobs(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	for name, program := range map[string]func(*testing.T, Config) Config{"Python": model, "Node.js": spawner} {
		t.Run(name, func(t *testing.T) {
			s := open(t, program(t, Config{Concurrency: 2, DrainTimeout: -1}))
			parent, child := s.begin("spawn", nil), 0
			s.cancelAfterResult(nil, func(int) {
				parent.input <- 0
				child = testkit.Receive(t, "the child", parent.messages)
			})
			if dead(child) {
				t.Fatal("the cancel of a job has ended the process of another")
			}
			parent.finish(t)
		})
	}
}

func TestCancel_endsWhatAnOlderProcessHasStartedForTheJob(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	s := open(t, spawner(t, Config{Workers: 1}))
	if _, err := cluster.Func[any, any]("start").Call(s.ctx(), s.to, nil); err != nil {
		t.Fatal(err)
	}
	j := s.begin("command", nil)
	j.end(t)
	if !dead(j.first) {
		t.Error("the process of a canceled job still runs")
	}
}

func TestConcurrency_aBadMessageOfASlowOpenerEndsOnlyItsJob(t *testing.T) {
	t.Parallel()
	s := open(t, model(t, Config{Concurrency: 2, MaxMessage: 20_000}))
	_, err := cluster.Task[any, any, []byte, string, any]("flood").Open(s.ctx(), s.slow(), nil, func(ctx context.Context, c *cluster.Parent[[]byte, string, any], _ any) error {
		testkit.Eventually(t, "the buffer of the job is full", func() bool { return s.pool.buffered() >= window/2 })
		if err := c.Send(ctx, make([]byte, 30_000)); err != nil {
			return err
		}
		testkit.Eventually(t, "the job has left its worker", func() bool { return s.pool.Stats().Busy == 0 })
		for _, err := range c.All(ctx) {
			if err != nil {
				return err
			}
		}
		return nil
	})
	if st := s.pool.Stats(); err == nil || !strings.Contains(err.Error(), "over the limit") || st.Started != 1 || st.Idle != 1 {
		t.Errorf("flood = %v, stats = %+v, want that the worker stays", err, st)
	}
}

func TestConcurrency_aBadFrameReachesNoOtherCaller(t *testing.T) {
	t.Parallel()
	s := open(t, model(t, Config{Concurrency: 2}))
	other := s.begin("hold", "")
	garble := func(what string) error {
		_, err := stream[any]("garble").Open(s.ctx(), s.to, what, func(ctx context.Context, c *opener[any], _ any) error {
			for _, err := range c.All(ctx) {
				if err != nil {
					return err
				}
				t.Errorf("%s: a stream goes on after a message was lost", what)
			}
			return nil
		})
		return err
	}
	for _, kind := range []string{"message", "result"} {
		if err := garble(kind); err == nil || !strings.Contains(err.Error(), "not UTF-8") || s.pool.Stats().Failed > 0 {
			t.Fatalf("a %s that is not UTF-8: %v, want that only its job fails", kind, err)
		}
	}
	if err := garble("syntax"); err == nil {
		t.Error("a frame that is not JSON was accepted")
	}
	err := testkit.Receive(t, "the end of the other job", other.ended)
	if err == nil || !strings.Contains(err.Error(), "bad frame") || strings.Contains(err.Error(), "secret") {
		t.Errorf("the other job ends with %v, want no quote of the frame", err)
	}
}

// The worker dies after it was given a second job, but before that job was sent to it.
func TestConcurrency_aJobThatWasNotSentYetQuotesNoOtherJob(t *testing.T) {
	t.Parallel()
	s := open(t, model(t, Config{Concurrency: 2, Tmp: true}))
	alice := s.begin("hold", "alice")
	s.pool.mu.Lock()
	w := s.pool.workers[1]
	s.pool.mu.Unlock()
	w.jobsMu.Lock()
	bob := make(chan error)
	go func() {
		_, err := cluster.Func[any, any]("about").Call(t.Context(), s.to, nil)
		bob <- err
	}()
	testkit.Eventually(t, "the worker has two jobs", func() bool { return s.pool.Stats().Running == 2 })
	alice.input <- 1
	testkit.Receive(t, "the end of the first job", alice.ended)
	w.jobsMu.Unlock()
	if err := testkit.Receive(t, "the end of the second job", bob); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("the second job ends with %v", err)
	}
}
