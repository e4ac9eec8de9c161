package manager

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

func TestSlot_onTheOwnNodeNeedsNoStream(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.spawn(w.far, endpoints[0].WithLimit(2))
		open := func() goworker.Slot {
			defer synctest.Wait()
			return w.manager.openSlot(w.far.Portal(w.actor.ID()), "count")
		}
		first, second := open(), open()
		third := open()
		if !second.Report().IsGranted || third.Report().IsGranted {
			w.Errorf("with a limit of 2, the second slot is %+v, and the third %+v", second.Report(), third.Report())
		}
		if n := w.far.Stats().Contexts; n != 0 {
			w.Errorf("the slots hold %d contexts, want none", n)
		}
		first.Release()
		w.must(third.Await(w.Context()))
		second.Release()
		w.must(w.far.Drain(w.Context()))
		late := w.manager.openSlot(w.far.Portal(w.actor.ID()), "count")
		if err := late.Await(w.Context()); !errors.Is(err, cluster.ErrDraining) {
			w.Errorf("a slot during a drain: %v, want ErrDraining", err)
		}
	})
}

func TestSlot_onAnotherNodeIsFreedAfterEachRunAndEachReservation(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.spawn(w.Node, napper(new(atomic.Int64)).WithLimit(1))
		b := w.offerNaps(naps(3, 1))
		b.after(offerLasts)
		w.offerRuns("alice", 1, "nap") // Another node gets that run first.
		got, _ := b.after(offerLasts)
		ctx, stop := context.WithTimeout(w.Context(), time.Second)
		defer stop()
		if _, err := cluster.Func[int, int]("nap").Call(ctx, w.actor, 1); err != nil || got.ended != 3 {
			w.Errorf("after %+v, a call gets %v", got, err)
		}
	})
}

func TestSlot_onAnotherNodeGoesToTheNextInLineAtItsRelease(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.spawn(w.Node, endpoints[0].WithLimit(1))
		first := w.manager.openSlot(w.far.Portal(w.actor.ID()), "count")
		w.must(first.Await(w.Context()))
		second := w.manager.openSlot(w.far.Portal(w.actor.ID()), "count")
		defer second.Release()
		first.Release()
		time.Sleep(holdLasts / 10)
		if report := second.Report(); !report.IsGranted {
			w.Errorf("the second slot is %+v", report)
		}
	})
}
