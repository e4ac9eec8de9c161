package integration_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/transport"
)

// tellers are the ways to learn from its node how a run has ended. Each returns the state.
var tellers = map[string]func(*farm, journal.Run) (string, error){
	"attach": func(f *farm, run journal.Run) (string, error) {
		end, err := f.Attacher().Attach(f.Context(), run, runs.View{}, runs.Reader{})
		return end.Run.State, err
	},
	"peek": func(f *farm, run journal.Run) (string, error) {
		time.Sleep(time.Second)
		end, err := f.Attacher().Peek(f.Context(), run, runs.View{}, runs.Reader{})
		return end.Run.State, err
	},
	"begun": func(f *farm, run journal.Run) (string, error) {
		time.Sleep(time.Second)
		run.State = journal.RunQueued
		run, err := f.Attacher().Begun(f.Context(), run)
		return run.State, err
	},
	"cancel": func(f *farm, run journal.Run) (string, error) {
		run, err := f.Cancel(f.as("bob"), run, "")
		return run.State, err
	},
	"cancel of the batch": func(f *farm, run journal.Run) (string, error) {
		_, err := f.CancelBatch(f.as("bob"), run.Batch, "", "")
		return journal.RunCanceled, err
	},
}

// startJob starts a job without the queue, and waits until it is stored.
func (f *farm) startJob(n int) journal.Run {
	p, err := f.Node.Find(f.Context(), "farm")
	f.cluster.check(err)
	spec := jobSpec(n)
	spec.Batch = identity.New()
	run, err := f.Starter().Start(f.as("alice"), p, spec)
	f.cluster.check(err)
	time.Sleep(100 * time.Millisecond)
	return run
}

func TestEnd_R9_W5_isStoredBeforeItIsToldOrWhenTheStoreIsBack(t *testing.T) {
	t.Parallel()
	for name, tell := range tellers {
		for kind, start := range map[string]func(*farm) journal.Run{
			"started": func(f *farm) journal.Run { return f.startJob(0) },
			"queued": func(f *farm) journal.Run {
				run := f.submitBatch(1)[0]
				time.Sleep(300 * time.Millisecond)
				return f.listed(run)
			},
		} {
			for _, isCut := range []bool{false, true} {
				t.Run(fmt.Sprint(name, " ", kind, ", cut: ", isCut), func(t *testing.T) {
					t.Parallel()
					inFarm(t, manager.Limits{}, func(f *farm) {
						f.isAtMostOnce = true
						a := f.add("a")
						run := start(f)
						f.cluster.Fault(a.node, nil, transport.Fault{Delay: 200 * time.Millisecond})
						if isCut {
							f.cluster.Cut(a.node, nil)
						}
						told, err := tell(f, run)
						f.cluster.check(err)
						if isCut {
							f.cluster.Heal()
							time.Sleep(10 * time.Second)
						}
						f.cluster.Kill(a.node)
						f.cluster.Kill(f.Node)
						if got, _ := f.cluster.history.Record(run.ID); got.Run.State != told || !got.Run.IsOver() {
							f.Errorf("the client was told %q, and the store has %q", told, got.Run.Verdict())
						}
					})
				})
			}
		}
	}
}

func TestEnd_W12_isToldAndRepeatedWhileTheStoreIsAway(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		a := f.add("a")
		first := f.startJob(longJob)
		b := f.add("b")
		time.Sleep(time.Second)
		second := f.startJob(longJob)
		f.cluster.Cut(a.node, nil)
		f.cluster.Cut(b.node, nil)
		f.cluster.Cut(f.Node, nil)
		cancel := func(run journal.Run, within time.Duration) {
			asked := time.Now()
			got, err := f.Cancel(f.as("bob"), run, "")
			if err != nil || got.State != journal.RunCanceled || time.Since(asked) > within {
				f.Errorf("after %v, the run is %q, %v", time.Since(asked), got.State, err)
			}
		}
		cancel(first, 10*time.Second)
		cancel(second, 2*time.Second) // Only its node waits.
		cancel(second, 0)
		f.cluster.Heal()
		time.Sleep(10 * time.Second)
		if got, _ := f.cluster.history.Record(second.ID); got.Run.State != journal.RunCanceled {
			f.Errorf("the run is %q", got.Run.Verdict())
		}
	})
}

func TestEnd_thatIsStoredInPartHidesNoResult(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		a := f.add("a")
		run := f.startJob(7)
		f.cluster.Cut(a.node, nil)
		end, err := f.Attacher().Await(f.Context(), run, time.Hour)
		f.cluster.check(err)
		part := journal.RunRecord{Run: end.Run, Partial: true, NoArgs: true}
		_, err = (&queue.Client{Bus: f.cluster.bus(nil)}).StoreEnds(f.Context(), run.Node, []journal.RunRecord{part}, nil)
		f.cluster.check(err)
		time.Sleep(time.Minute)
		if end, err := f.Attacher().Await(f.Context(), f.listed(run), 0); err != nil || string(end.Result) != "7" {
			f.Errorf("a later reader gets the result %q, %v; want 7", end.Result, err)
		}
		f.cluster.Kill(a.node)
		if end, err := f.Attacher().Await(f.Context(), f.listed(run), 0); err != nil || !end.NoResult {
			f.Errorf("without the node, a reader gets %+v, %v; want to be told that the result is gone", end, err)
		}
	})
}

func TestQueue_aRepeatGetsAResultThatOnlyItsNodeHas(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a").Declare(queue.Pool{Name: "farm", Endpoints: []string{"job"}, Private: true})
		ctx := f.as("alice")
		for try := range 2 {
			run, err := f.Starter().Queue(ctx, "farm", jobSpec(7))
			f.cluster.check(err)
			if end, err := f.Attacher().Await(ctx, run, time.Minute); err != nil || string(end.Result) != "7" {
				f.Errorf("try %d gets the result %q, %v; want 7", try, end.Result, err)
			}
		}
	})
}
