package manager

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// askForStandIns asks the manager for a stand-in for each selection, and returns how many it confirms.
func (w *world) askForStandIns(all ...queue.Selection) int {
	var confirmed atomic.Int64
	const reply = "test.reply"
	unsubscribe, err := queue.ClientOf(w.Node.Internal(door.Key{}).Journal()).Bus.Subscribe(reply, "", func(string, string, []byte) { confirmed.Add(1) })
	w.must(err)
	defer unsubscribe()
	for _, s := range all {
		w.manager.receiveNotice("", reply, queue.Marshal(queue.Notice{StandIn: &s}))
		synctest.Wait()
	}
	time.Sleep(time.Second)
	return int(confirmed.Load())
}

// cancels returns the cancels that d has answered so far.
func (d *dispatcher) cancels() (all []queue.Cancel) {
	for _, r := range requestsOf[queue.CancelRuns](d) {
		all = append(all, *r.Cancel)
	}
	return all
}

func TestStandIn_passesItsCancelToTheQueue(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d, id := w.emptyQueue(), identity.New()
		w.askForStandIns(queue.Selection{Run: id, Owner: "alice"})
		known := func(func(identity.ActorID) bool) ([]identity.NodeID, []identity.ActorID) {
			return []identity.NodeID{w.far.ID().Node}, nil
		}
		stop, err := (&journal.Locator{Bus: queue.ClientOf(w.Node.Internal(door.Key{}).Journal()).Bus, Match: known}).Serve()
		w.must(err)
		defer stop()
		_, err = w.Node.CancelID(w.as("bob"), id.String(), errors.New("enough"))
		w.must(err)
		time.Sleep(100 * time.Millisecond)
		got := d.cancels()
		if len(got) != 1 {
			w.Fatalf("the queue gets %d cancels, want one", len(got))
		}
		if c := got[0]; c.Run != id || c.By.Name != "bob" || c.Reason != "enough" {
			w.Errorf("the queue gets %+v", c)
		}
	})
}

func TestStandIn_cancelsNothingWhenItsNodeStops(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		n := w.askForStandIns(queue.Selection{Owner: "alice"})
		w.manager.Stop(errors.New("maintenance"))
		w.manager.Wait()
		if n != 1 || len(d.cancels()) > 0 {
			w.Errorf("with %d stand-ins, the queue gets %+v", n, d.cancels())
		}
	})
}

func TestStandIn_isRefusedAtTheLimitUntilOthersExpire(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		all := make([]queue.Selection, maxStandIns+1)
		for i := range all {
			all[i] = queue.Selection{Run: identity.New(), Owner: "alice"}
		}
		if n := w.askForStandIns(all...); n != maxStandIns {
			w.Errorf("the node confirms %d stand-ins, want %d", n, maxStandIns)
		}
		time.Sleep(standInFor)
		if w.askForStandIns(all[maxStandIns]) != 1 {
			w.Error("the node still refuses after the others expired")
		}
	})
}
