package runs

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	storage "github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/transport"
)

// inOldFarm is inFarm with a registrar that keeps no queue.
func inOldFarm(t *testing.T, test func(f *farm)) {
	inFarm(t, Limits{}, func(f *farm) {
		f.cluster.startHistory(false, storage.Config{})
		test(f)
	})
}

// addEarlier starts a node whose manager does not know [job.Spec.Repeats]. The channel gets the batch of each run that it
// takes.
func (f *farm) addEarlier() (*cluster.Portal, <-chan identity.UUID) {
	type spec struct {
		Endpoint   string
		Arg        []byte
		Unattended time.Duration
		Batch      identity.UUID
	}
	type request struct {
		ID, By, Actor, Past any
		Spec                spec
	}
	type requests struct {
		Ticket, Flush any
		Runs          []request
	}
	n, taken := f.cluster.Node("earlier"), make(chan identity.UUID, 8)
	take := func(_ context.Context, r request) (journal.Run, error) {
		taken <- r.Spec.Batch
		return journal.Run{State: journal.RunQueued}, nil
	}
	f.cluster.check(n.Offer(service,
		cluster.Func[request, journal.Run](queueRun).Serve(take), cluster.Func[request, journal.Run](startRun).Serve(take),
		cluster.Func[requests, cluster.None](adoptRuns).Serve(func(_ context.Context, t requests) (none cluster.None, _ error) {
			for _, r := range t.Runs {
				taken <- r.Spec.Batch
			}
			return none, nil
		})))
	p, err := n.Spawn(f.Context(), "farm", endpoints...)
	f.cluster.check(err)
	return f.Node.Portal(p.ID()), taken
}

func TestRepeats_isLeftOutForAManagerOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	spec := repeatOf(journal.Run{ID: identity.New(), Batch: identity.New()})
	for name, give := range map[string]func(f *farm) (<-chan identity.UUID, error){
		"queue": func(f *farm) (<-chan identity.UUID, error) {
			_, taken := f.addEarlier()
			_, err := f.Queue(f.as("alice"), "farm", spec)
			return taken, err
		},
		"start": func(f *farm) (<-chan identity.UUID, error) {
			p, taken := f.addEarlier()
			_, err := f.Start(f.as("alice"), p, spec)
			return taken, err
		},
		"drain": func(f *farm) (<-chan identity.UUID, error) {
			a := f.add("a")
			f.submitBatch(1)
			f.submit(spec)
			time.Sleep(time.Second / 4)
			_, taken := f.addEarlier()
			return taken, f.replace(a, time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inOldFarm(t, func(f *farm) {
				if taken, err := give(f); err != nil || len(taken) != 1 || <-taken != spec.Batch {
					f.Errorf("the manager has not got the run with its batch: %v", err)
				}
			})
		})
	}
}

func TestCancelBatch_reachesAManagerThatKnowsNoWave(t *testing.T) {
	t.Parallel()
	inOldFarm(t, func(f *farm) {
		type earlier struct{ Batch identity.UUID }
		serve := func(context.Context, earlier) (batchCanceled, error) { return batchCanceled{Runs: 3}, nil }
		if err := f.Node.Offer(service, cluster.Func[earlier, batchCanceled](cancelBatch).Serve(serve)); err != nil {
			f.Fatal(err)
		}
		request, silent := batchCancellation{Batch: identity.New(), Wave: identity.New()}, make(map[identity.NodeID]bool)
		if answer := f.cancelBatchOn(f.as("alice"), []identity.NodeID{f.Node.ID().Node}, request, silent); answer.Runs != 3 || len(silent) > 0 {
			f.Errorf("got %+v, and %v are silent", answer, silent)
		}
	})
}

func TestQueue_saysWhyRunsEndThatFoundNoOtherNode(t *testing.T) {
	inOldFarm(t, func(f *farm) {
		a := f.add("a")
		last := f.submitAll(3)[2]
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() {
			if err := f.replace(a, time.Minute); err == nil {
				f.Error("the drain has succeeded")
			}
		})
		if end, err := f.Await(f.Context(), last, time.Hour); end.Run.Verdict() != "canceled by a: its node was drained" || !end.Run.Begun.IsZero() {
			f.Errorf("ends with %+v, %v", end, err)
		}
	})
}

// The answers of b are lost for longer than a link lasts, at each stage of a move or a start.
func TestQueue_R1_runsEachOnceIfAnswersAreLost(t *testing.T) {
	testkit.SkipIfShort(t)
	for step := range 16 {
		inOldFarm(t, func(f *farm) {
			a := f.add("a")
			f.submitAll(8)
			b := f.add("b")
			f.cluster.Fault(a.node, b.node, transport.Fault{Delay: 20 * time.Millisecond})
			var wg sync.WaitGroup
			if step%2 == 1 {
				wg.Go(func() { _ = a.Drain(f.Context()) })
			}
			time.Sleep(time.Duration(step/2)*10*time.Millisecond + time.Millisecond)
			f.cluster.Cut(b.node, a.node)
			time.Sleep(12 * time.Second)
			f.cluster.Heal()
			wg.Wait()
			time.Sleep(20 * time.Second)
			f.hasRun(8, false)
			for _, run := range slices.Concat(a.Runs(), b.Runs()) {
				if run.State != journal.RunOK {
					f.Errorf("step %d: a run is %s", step, run.Verdict())
				}
			}
		})
	}
}

func TestManager_R1_refusesTicketThatItHasDenied(t *testing.T) {
	inOldFarm(t, func(f *farm) {
		manager := f.Node.Service(f.add("a").node.ID().Node, service)
		late := transfer{Ticket: identity.New(), Runs: []movingRun{{ID: identity.New(), By: "alice", Actor: "farm", Spec: jobSpec(0)}}}
		if got, err := settleRuns.Call(f.Context(), manager, inquiry{Ticket: late.Ticket}); got != refused || err != nil {
			f.Fatalf("an unknown ticket has the fate %d, %v", got, err)
		}
		if _, err := adoptRuns.Call(f.Context(), manager, late); !errors.Is(err, cluster.ErrBusy) {
			f.Errorf("the late transfer: %v", err)
		}
		p, err := f.Node.Find(f.Context(), "farm")
		if err != nil {
			f.Fatal(err)
		}
		if _, err := startRun.Call(f.Context(), manager, start{ID: identity.New(), Actor: p.ID(), Spec: jobSpec(0), Ticket: late.Ticket}); !errors.Is(err, cluster.ErrBusy) {
			f.Errorf("the late start: %v", err)
		}
		f.hasRun(0, true)
	})
}

func TestTakeCancels_followsARunThatHasMoved(t *testing.T) {
	t.Parallel()
	inOldFarm(t, func(f *farm) {
		a := f.add("a")
		f.submitLong()
		f.add("b")
		moved := f.submitLong()
		a.TakeCancels([]journal.KeptCancel{{ID: identity.New(), Run: moved.ID, Reason: "late"}})
		if got := f.verdict(moved); moved.Node.Name != "b" || got != "canceled by a: late" {
			f.Errorf("the run on %v is %q", moved.Node, got)
		}
	})
}

// The cancel reaches only the sender, while that waits for the answer of the receiver.
func TestTakeCancels_R2_followsARunThatIsMoving(t *testing.T) {
	t.Parallel()
	inOldFarm(t, func(f *farm) {
		a := f.add("a")
		f.submitLong()
		run := f.submit(jobSpec(longJob))
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { _ = f.replace(a, time.Minute) })
		time.Sleep(time.Second)
		b := f.add("b")
		f.cluster.Fault(b.node, a.node, transport.Fault{Delay: 200 * time.Millisecond})
		for len(b.Runs()) == 0 {
			time.Sleep(10 * time.Millisecond)
		}
		a.TakeCancels([]journal.KeptCancel{{ID: identity.New(), Run: run.ID, Reason: "enough"}})
		time.Sleep(10 * time.Second)
		if got := f.listed(run); got.Verdict() != "canceled by a: enough" {
			f.Errorf("the run is %q", got.Verdict())
		}
	})
}

func TestStored_getsTheRunsOfANodeWhenTheRegistrarIsUpdated(t *testing.T) {
	t.Parallel()
	inOldFarm(t, func(f *farm) {
		a := f.add("a")
		long := f.submit(jobSpec(longJob))
		all := f.submitAll(5)
		if _, err := f.Queue(f.as("alice"), "farm", job.Spec{Endpoint: "job", Group: "g", Unattended: Forever}); !errors.Is(err, queue.ErrOld) {
			f.Errorf("an old registrar takes a group: %v", err)
		}
		f.cluster.startHistory(true, storage.Config{})
		time.Sleep(2 * oldPause)
		f.cluster.Kill(a.node)
		f.add("b")
		for _, run := range all {
			if got := f.verdict(run); got != "ok" {
				f.Errorf("a run that had waited on the dead node is %q; the one that worked is %q", got, f.verdict(long))
			}
		}
	})
}
