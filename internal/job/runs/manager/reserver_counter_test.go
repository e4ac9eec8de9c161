package manager

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

// napper returns an endpoint that sleeps for so many milliseconds, and counts its begins.
func napper(begun *atomic.Int64) cluster.Endpoint {
	return cluster.Func[int, int]("nap").Serve(func(ctx context.Context, ms int) (int, error) {
		begun.Add(1)
		return ms, pause(ctx, time.Duration(ms)*time.Millisecond)
	})
}

// offerNaps offers runs of alice to the actor of w. They allow no prefetch.
func (w *world) offerNaps(all []int) *backlog {
	q := queue.ClientOf(w.far.Internal(door.Key{}).Journal())
	b := &backlog{Bus: q.Bus, waiting: map[string][]int{"alice": all}, forbidden: "alice"}
	q.Bus = b
	w.offerRuns("alice", len(all), "nap")
	return b
}

func TestCounter_takesABacklogInFullBatches(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		const limit, batches = 3 * maxStarting, 4
		w.spawn(w.far, napper(new(atomic.Int64)).WithLimit(limit))
		got, _ := w.offerNaps(naps(limit*batches, 1)).after(offerLasts)
		if got.ended != limit*batches || got.exchanges != batches+1 {
			w.Errorf("got %+v, want %d ends in %d exchanges", got, limit*batches, batches+1)
		}
	})
}

func TestCounter_asksForNoMoreThanTheNodeAllows(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{Runs: 3}, func(w *world) {
		w.spawn(w.far, napper(new(atomic.Int64)).WithLimit(50))
		d := w.emptyQueue()
		w.offerRuns("alice", 50, "nap")
		time.Sleep(offerLasts)
		if n := d.workers(); n != 3 {
			w.Errorf("the node asks for %d runs, want 3", n)
		}
	})
}

func TestCounter_takesTurnsWithDirectStarts(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		const backlog = 1000
		w.spawn(w.far, napper(new(atomic.Int64)).WithLimit(1))
		w.start("nap", 500, runs.Forever)
		b := w.offerNaps(naps(backlog, 10))
		time.Sleep(50 * time.Millisecond)
		w.start("nap", 2000, runs.Forever)
		if got, _ := b.after(0); got.assigned != 1 {
			w.Errorf("%d of %d queued runs have gone before a later start, want 1", got.assigned, backlog)
		}
	})
}

func TestCounter_leavesTheLaneToOthersWhileAnExchangeIsUnanswered(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.spawn(w.far, napper(new(atomic.Int64)).WithLimit(2))
		d := w.emptyQueue()
		var hasAnswered atomic.Bool
		d.intercept = func(r queue.Request, _ *queue.Answer) error {
			if x, ok := r.(*queue.Exchange); ok && len(x.Wants) > 0 {
				time.Sleep(time.Minute)
				hasAnswered.Store(true)
			}
			return nil
		}
		w.offerRuns("alice", 1, "nap")
		time.Sleep(holdLasts)
		w.offerRuns("bob", 1, "nap") // No request can ask for its place.
		time.Sleep(holdLasts / 2)
		w.start("nap", 1, runs.Forever)
		if hasAnswered.Load() {
			w.Error("the start has waited for the exchange")
		}
		time.Sleep(2 * time.Minute)
	})
}

func TestLinger_doesNotDelayTheEndOfALoneRun(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		returned := make(chan struct{})
		w.spawn(w.far, cluster.Func[int, int]("nap").Serve(func(context.Context, int) (int, error) {
			close(returned)
			return 0, nil
		}).WithLimit(10))
		b := w.offerNaps(naps(1, 0))
		<-returned
		// One request takes 4 ms, and a linger would add 5.
		if got, _ := b.after(maxLinger); got.ended != 1 {
			w.Errorf("the end is not sent at once: %+v", got)
		}
		if got, _ := b.after(time.Minute); got.exchanges != 2 {
			w.Errorf("the run has taken %d exchanges, want 2", got.exchanges)
		}
	})
}

func TestSlot_onTheOwnNodeLeavesItsMailboxAtAStop(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*world){
		"drain of the node":   func(w *world) { go func() { _ = w.far.Drain(w.Context()) }() },
		"stop of the manager": func(w *world) { w.manager.endTaking() },
	} {
		inWorld(t, Limits{}, func(w *world) {
			var begun atomic.Int64
			var box cluster.Mailbox
			w.spawn(w.far, box.Serve(napper(&begun))...)
			go func() { _, _ = cluster.Func[int, int]("nap").Call(w.Context(), w.actor, 2000) }()
			time.Sleep(time.Second)
			b := w.offerNaps(naps(1, 1))
			time.Sleep(time.Second / 4)
			stop(w)
			if got, _ := b.after(time.Second / 4); got.assigned != 1 || got.returned != 1 {
				w.Errorf("%s: got %+v while the mailbox is held, want the run back in the queue", name, got)
			}
			time.Sleep(2 * time.Second)
			if n := begun.Load(); n != 1 {
				w.Errorf("%s: %d handlers have begun, want 1", name, n)
			}
		})
	}
}

func TestCounter_holdsNoPlaceWhileItPauses(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.spawn(w.far, cluster.Func[int, int]("nap").Serve(func(context.Context, int) (int, error) { return 0, nil }).WithLimit(1))
		w.far.Internal(door.Key{}).SetCordoned(true)
		w.offerNaps(naps(10, 0)).after(time.Second)
		slot := w.manager.openSlot(w.far.Portal(w.actor.ID()), "nap")
		defer slot.Release()
		synctest.Wait()
		if !slot.Report().IsGranted {
			w.Error("the place is taken")
		}
	})
}

func TestLinger_letsEndsAndFreedWorkersShareAnExchange(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		with      []cluster.Endpoint
		naps      []int
		exchanges int
	}{
		"ends that are apart":   {[]cluster.Endpoint{napper(new(atomic.Int64)).WithLimit(2)}, []int{1, 2}, 2},
		"a worker that is late": {[]cluster.Endpoint{napper(new(atomic.Int64)).WithLimit(1)}, naps(3, 1), 4},
	} {
		inWorld(t, Limits{}, func(w *world) {
			w.spawn(w.far, c.with...)
			if got, _ := w.offerNaps(c.naps).after(offerLasts); got.ended != len(c.naps) || got.exchanges != c.exchanges {
				w.Errorf("%s: got %+v, want %d exchanges", name, got, c.exchanges)
			}
		})
	}
}

func TestLinger_doesNotDelayABacklogWhoseWorkersAreAllReserved(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		const total = 20
		w.spawn(w.far, napper(new(atomic.Int64)).WithLimit(1))
		// A run and its request take 5 ms, and a linger would add 4.
		if got, _ := w.offerNaps(naps(total, 1)).after(total * 7 * time.Millisecond); got.ended != total {
			w.Errorf("got %+v, want %d ends", got, total)
		}
	})
}

// A run that came straight back would keep the node and the dispatcher busy.
func TestCounter_pausesAfterARefusal(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{OwnerArgs: 5}, func(w *world) {
		w.start("count", 100, runs.Forever) // Its argument leaves no room for another.
		w.spawn(w.far, napper(new(atomic.Int64)).WithLimit(1))
		if got, _ := w.offerNaps(naps(10, 100)).after(retryPause / 2); got.assigned != 1 || got.returned != 1 {
			w.Errorf("got %+v, want one run and its return", got)
		}
	})
}
