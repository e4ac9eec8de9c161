package manager

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// expectFull offers a run, and fails the test unless the node only answers that it is full.
func (w *world) expectFull(d *dispatcher) {
	w.Helper()
	w.offerRuns("alice", 1, "count")
	time.Sleep(2 * time.Second)
	if wants := d.wants(); d.workers() > 0 || len(wants) == 0 || !wants[0].IsFull {
		w.Errorf("the node wants %+v, and should say that it is full", wants)
	}
}

func TestSeek_asksForNoRunBeyondTheLimitsOfTheNode(t *testing.T) {
	t.Parallel()
	for _, limits := range []Limits{{Runs: 1}, {OwnerRuns: 1}} {
		inWorld(t, limits, func(w *world) {
			d := w.emptyQueue()
			w.start("count", 100, runs.Forever)
			w.expectFull(d)
		})
	}
}

func TestSeek_asksForARunAsSoonAsItsActorHasAWorker(t *testing.T) {
	t.Parallel()
	byBegun := func(a, b journal.Run) int { return a.Begun.Compare(b.Begun) }
	for _, wait := range []time.Duration{0, 2 * time.Second} {
		inWorld(t, Limits{}, func(w *world) {
			w.spawn(w.far, endpoints[0].WithLimit(1))
			busy := 0
			if wait > 0 {
				w.start("count", int(wait/time.Second), runs.Forever)
				busy = 1
			}
			offered := time.Now()
			d := w.offer("count", 0)
			time.Sleep(wait + time.Second)
			if all := w.manager.Runs(); len(all) != busy+1 || slices.MaxFunc(all, byBegun).Begun.Sub(offered).Round(time.Second) != wait {
				w.Errorf("with a worker after %v, the node wants %+v, and has %+v", wait, d.wants(), all)
			}
		})
	}
}

func TestSeek_reservesNoWorkerForAMissingEndpoint(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.spawn(w.far, endpoints[0].WithLimit(1))
		d := w.emptyQueue()
		w.offerRuns("alice", 1, "none")
		time.Sleep(2 * time.Second)
		if wants := d.wants(); len(wants) != 1 || d.workers() > 0 || !slices.Equal(wants[0].Lacks, []string{"none"}) {
			w.Errorf("the node wants %+v, and should name the missing endpoint", wants)
		}
	})
}

func TestSeek_reportsAMissingEndpointOncePerOffer(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.spawn(w.far, endpoints[0])
		d := w.emptyQueue()
		d.latency = 100 * time.Millisecond
		d.left = 1
		for offers := 1; offers <= 2; offers++ {
			w.offerRuns("alice", 1, "count", "none")
			time.Sleep(2 * time.Second)
			reports := slices.DeleteFunc(d.wants(), func(want queue.Want) bool { return len(want.Lacks) == 0 })
			if len(reports) != offers || d.workers() <= offers {
				w.Errorf("after %d offers: %d reports, and %d requests for a run", offers, len(reports), d.workers())
			}
		}
	})
}

func TestSeek_needsNoRoundTripPerRunForAnActorWithoutAQueue(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.spawn(w.Node, endpoints...)
		w.cluster.Fault(w.far, w.Node, simcluster.Fault{Delay: 200 * time.Millisecond})
		d := w.emptyQueue()
		d.latency = 10 * time.Millisecond
		d.left = maxStarting
		w.offerRuns("alice", maxStarting, "count")
		time.Sleep(3 * time.Second)
		if n := d.workers(); n < maxStarting {
			w.Errorf("the node asks for %d runs, want at least %d", n, maxStarting)
		}
	})
}

// A heldWorker is a worker that a pool holds for a loan.
type heldWorker struct{ isReleased atomic.Bool }

func (*heldWorker) Use(identity.UUID) {}
func (h *heldWorker) Release()        { h.isReleased.Store(true) }

func TestTakeLent_releasesTheWorkerOfAPoolThatIsGone(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d, held := w.emptyQueue(), new(heldWorker)
		w.manager.TakeLent(lend.Loan{Lender: lend.Job{Actor: w.actor.ID()}, Work: lend.Work{ID: identity.New(), QueuedBy: "alice"}}, held)
		time.Sleep(time.Second)
		if !held.isReleased.Load() || d.workers() > 0 {
			w.Errorf("the worker is released: %t; the node wants %+v", held.isReleased.Load(), d.wants())
		}
	})
}

func TestSeek_fillsALargeLimitWithShortRuns(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		const limit = maxStarting + 8
		var working atomic.Int64
		var wasFull atomic.Bool
		w.spawn(w.far, cluster.Func[int, int]("nap").Serve(func(ctx context.Context, _ int) (int, error) {
			defer working.Add(-1)
			wasFull.CompareAndSwap(false, working.Add(1) == limit)
			return 0, pause(ctx, refusalTimeout-time.Millisecond)
		}).WithLimit(limit))
		q := queue.ClientOf(w.far.Internal(door.Key{}).Journal())
		q.Bus = &backlog{Bus: q.Bus, waiting: map[string][]int{"alice": naps(limit, 0)}, forbidden: "alice"}
		w.offerRuns("alice", limit, "nap")
		time.Sleep(offerLasts)
		if !wasFull.Load() {
			w.Errorf("%d runs have never worked at once", limit)
		}
	})
}
