package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

func TestQueue_startsRunsInOrderOnAnyNode(t *testing.T) {
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a")
		all := f.submitAll(12)
		time.Sleep(1500 * time.Millisecond)
		f.add("b")
		nodes := map[string]bool{}
		for i, run := range all {
			attached, output := 0, ""
			end, err := f.Attacher().Attach(f.Context(), run, runs.View{}, runs.Reader{
				Attached: func(journal.Run) error { attached++; return nil },
				Frame:    func(frame runs.Frame) error { output += string(frame.Data); return nil },
			})
			if err != nil || end.Run.State != journal.RunOK || output != strconv.Itoa(i) || attached != 1 || !end.Run.Since.Equal(run.Since) {
				f.Fatalf("run %d: attached %d times, got %q, then %+v, %v", i, attached, output, end, err)
			}
			nodes[end.Run.Node.Name] = end.Run.Node == end.Run.Actor.Node
		}
		f.hasRun(12, true)
		if !nodes["a"] || !nodes["b"] {
			f.Errorf("the nodes that both did and kept runs are %v", nodes)
		}
	})
}

func TestQueue_outlastsTheDrainOfItsOnlyNode(t *testing.T) {
	inFarm(t, manager.Limits{}, func(f *farm) {
		a := f.add("a")
		all := f.submitAll(10)
		var wg sync.WaitGroup
		wg.Go(func() {
			if got := f.verdict(all[9]); got != "ok" {
				f.Errorf("a reader that was attached all the time learns %q", got)
			}
		})
		f.cluster.check(f.replace(a, time.Hour))
		time.Sleep(time.Minute)
		if len(f.started()) > 1 {
			f.Errorf("the node that drains has begun %v", f.started())
		}
		f.add("b")
		wg.Wait()
		f.hasRun(len(all), true)
	})
}

// Messages take 20 ms here, so cancels at steps of 10 ms meet every stage of a start.
func TestQueue_R2_cancelWinsOverDrainAndStart(t *testing.T) {
	for step := range 24 {
		inFarm(t, manager.Limits{}, func(f *farm) {
			a := f.add("a")
			f.verdict(f.submit(jobSpec(0)))
			a.Declare(queue.Pool{Name: "farm", Endpoints: []string{"job"}})
			time.Sleep(time.Second)
			f.cluster.Fault(a.node, nil, transport.Fault{Delay: 20 * time.Millisecond})
			f.cluster.Fault(nil, a.node, transport.Fault{Delay: 20 * time.Millisecond})
			run := f.submit(jobSpec(1))
			time.Sleep(time.Duration(step/2) * 10 * time.Millisecond)
			var wg sync.WaitGroup
			if step%2 == 1 {
				wg.Go(func() { _ = a.Drain(f.Context()) })
			}
			ended, err := f.Cancel(f.as("bob"), run, "enough")
			hadBegun := slices.Contains(f.started(), 1)
			wg.Wait()
			time.Sleep(10 * time.Second)
			if err != nil || ended.Verdict() != "canceled by bob@client: enough" || slices.Contains(f.started(), 1) != hadBegun {
				f.Errorf("step %d: %s, %v; it had begun: %t; later, %v have", step, ended.Verdict(), err, hadBegun, f.started())
			}
		})
	}
}

func TestQueue_timesApplyAsTheySay(t *testing.T) {
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a")
		f.submitAll(5)
		enough := jobSpec(5)
		short := jobSpec(6)
		alone := jobSpec(7)
		enough.Timeout = 2 * time.Second
		short.Timeout = time.Second / 2
		alone.Unattended = 2 * time.Second
		all := []journal.Run{f.submit(enough), f.submit(short), f.submit(alone)}
		for i, want := range []string{"ok", "deadline: not done within 500ms", "canceled by r: nobody was attached for 2s"} {
			if got := f.verdict(all[i]); got != want {
				f.Errorf("run %d is %q, want %q", i, got, want)
			}
		}
		f.hasRun(7, true)
	})
}

func TestQueue_refusesAtOnce(t *testing.T) {
	inFarm(t, manager.Limits{Queued: 3}, func(f *farm) {
		f.add("a").Declare(queue.Pool{Name: "farm"})
		f.submit(jobSpec(0))
		time.Sleep(time.Second / 2)
		f.submitAll(3)
		for name, want := range map[string]error{"farm": cluster.ErrBusy, "barn": cluster.ErrNotFound} {
			if _, err := f.Starter().Queue(f.as("alice"), name, jobSpec(4)); !errors.Is(err, want) {
				f.Errorf("%s: %v, want %v", name, err, want)
			}
		}
		if _, err := f.Starter().Queue(f.as("alice"), "farm", job.Spec{Endpoint: "plow", IsCall: true}); !errors.Is(err, cluster.ErrNoEndpoint) {
			f.Errorf("an endpoint that the actor lacks: %v", err)
		}
		f.add("b")
		time.Sleep(time.Minute)
		bad := jobSpec(0)
		bad.Arg, bad.DeployWait = []byte(`"text"`), -1
		if got := f.verdict(f.submit(bad)); !strings.HasPrefix(got, "error: ") || !strings.Contains(got, "argument") {
			f.Errorf("a run with a wrong argument is %q", got)
		}
	})
}

func TestQueue_usesItsOwnManagerIfRegistrarsNameNone(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		a := f.add("a")
		if _, err := f.Node.Spawn(f.Context(), "bare", endpoints...); err != nil {
			f.Fatal(err)
		}
		open := f.submitLong()
		f.cluster.Cut(a.node, nil) // The node misses one question.
		f.listed(open)
		f.cluster.Heal()
		if list, err := f.List(f.Context(), journal.RunQuery{By: "nobody", Limit: 1}); err != nil || len(list.Keepers) > 0 {
			f.Fatalf("the managers are %v, %v; want none", list.Keepers, err)
		}
		spec := job.Spec{Endpoint: "sleep", Arg: []byte("1"), Unattended: runs.Forever}
		if run, err := (runs.Starter{Node: a.node}).Queue(a.node.Internal(door.Key{}).As(f.Context(), "alice", identity.New()), "bare", spec); err != nil || f.verdict(run) != "ok" {
			f.Errorf("the run is %q, %v", run.State, err)
		}
	})
}

func TestQueue_passesOverDeadNode(t *testing.T) {
	inFarm(t, manager.Limits{}, func(f *farm) {
		a, b := f.add("a"), f.add("b")
		f.verdict(f.submit(jobSpec(0)))
		f.cluster.Kill(a.node)
		if run := f.submit(jobSpec(1)); f.verdict(run) != "ok" || f.listed(run).Node != b.node.ID().Node {
			f.Errorf("the run is %+v", run)
		}
	})
}

func TestCancelBatch_isOneCancelOfManyRuns(t *testing.T) {
	t.Parallel()
	cancelBatchOf(t, 200)
}

func TestLongCancelBatch_isOneCancelOfManyRuns(t *testing.T) {
	t.Parallel()
	testkit.Long(t)
	cancelBatchOf(t, 11_000)
}

// cancelBatchOf queues n runs as one batch, and cancels all that belong to one owner.
func cancelBatchOf(t *testing.T, n int) {
	inFarm(t, manager.Limits{}, func(f *farm) {
		a, batch := f.add("a"), identity.New()
		a.Declare(queue.Pool{Name: "farm", Endpoints: []string{"job"}})
		f.submitAs("alice", batch)
		for i := 1; i < n; i++ {
			spec, by := jobSpec(i), fmt.Sprint("alice/", i%2)
			spec.Batch = batch
			if i == n-1 {
				by = "bob"
			}
			_, err := f.Starter().Queue(f.as(by), "farm", spec)
			f.cluster.check(err)
		}
		f.Wave = identity.New()
		if canceled, err := f.CancelBatch(f.as("alice"), batch, "alice", "typo"); canceled != n-1 || err != nil {
			f.Errorf("%d runs were canceled, %v", canceled, err)
		}
		time.Sleep(5 * time.Second)
		list, err := f.List(f.Context(), journal.RunQuery{Batch: batch, By: "alice", Limit: n})
		f.cluster.check(err)
		for _, run := range list.Runs {
			if run.Verdict() != "canceled by alice@client: typo" {
				f.Fatalf("a run is %q", run.Verdict())
			}
		}
		if !slices.ContainsFunc(a.node.Internal(door.Key{}).Journal().Events(), func(e journal.Event) bool { return e.Kind == journal.RunEnded && e.Wave == f.Wave }) {
			f.Error("the run that worked has not ended by this cancel")
		}
		if got := f.started(); !slices.Equal(got, []int{longJob, n - 1}) || len(list.Runs) != n-1 {
			f.Errorf("%v have begun, and %d runs are listed", got, len(list.Runs))
		}
	})
}

func TestSend_waitsWhileTheRunIsQueued(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{Runs: 1}, func(f *farm) {
		p, err := f.add("a").node.Spawn(f.Context(), "math", endpoints...)
		f.cluster.check(err)
		_, err = f.Starter().Start(f.as("alice"), f.Node.Portal(p.ID()), job.Spec{Endpoint: "sleep", Arg: []byte("10"), Unattended: runs.Forever})
		f.cluster.check(err)
		run, err := f.Starter().Queue(f.as("alice"), "math", job.Spec{Endpoint: "sum", Arg: []byte("1"), Unattended: runs.Forever})
		f.cluster.check(err)
		for _, in := range []job.Input{{Value: []byte("20")}, {End: true}} {
			f.cluster.check(f.Attacher().Send(f.Context(), run, in))
		}
		if end, err := f.Attacher().Await(f.Context(), run, time.Minute); err != nil || string(end.Result) != "21" {
			f.Errorf("ends with %+v, %v", end, err)
		}
	})
}

func TestAttach_followsARunThatItsNodeReturns(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		var tries atomic.Int32
		a := f.add("a")
		_, err := a.node.Spawn(f.Context(), "busy", cluster.Task[int, cluster.None, int, int, int]("job").Serve(
			func(ctx context.Context, c *counter, n int) (int, error) {
				if try := tries.Add(1); try < 12 {
					time.Sleep(time.Duration(try*try) * 10 * time.Millisecond)
					return 0, cluster.ErrBusy
				}
				return n, c.Started(ctx, cluster.None{})
			}))
		f.cluster.check(err)
		f.cluster.Fault(a.node, nil, transport.Fault{Delay: 30 * time.Millisecond})
		f.cluster.Fault(f.Node, a.node, transport.Fault{Delay: 50 * time.Millisecond})
		run, err := f.Starter().Queue(f.as("alice"), "busy", jobSpec(0))
		f.cluster.check(err)
		if got := f.verdict(run); got != "ok" {
			f.Errorf("the run is %q", got)
		}
	})
}

func TestStart_needsAManager(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		p, err := f.Node.Spawn(f.Context(), "math", endpoints...)
		f.cluster.check(err)
		if _, err := f.Starter().Start(f.as("alice"), p, job.Spec{}); !errors.Is(err, runs.ErrNoManager) {
			f.Errorf("got %v, want %v", err, runs.ErrNoManager)
		}
	})
}
