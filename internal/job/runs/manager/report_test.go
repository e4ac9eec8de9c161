package manager

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// The registrar of this world confirms no records, so the node cannot store an end.
func TestCancel_R9_saysIfTheEndIsNotStored(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		run := w.start("count", 100, runs.Forever)
		time.Sleep(5 * time.Second)
		got, err := runs.CancelRun.Call(w.as("bob"), w.Node.Internal(door.Key{}).Service(run.Node, runs.Service), runs.Cancellation{ID: run.ID})
		if err != nil || got.State != journal.RunCanceled || !got.Unconfirmed {
			w.Errorf("the answer is %+v, %v", got, err)
		}
	})
}

// keepHistory confirms the node's reports from now on, like a registrar that has a store and keeps these cancels. It
// counts the requests for a receipt.
func (w *world) keepHistory(cancels ...journal.KeptCancel) (receipts *atomic.Int64) {
	receipts = new(atomic.Int64)
	bus := queue.ClientOf(w.Node.Internal(door.Key{}).Journal()).Bus
	_, err := bus.Subscribe("tandem.*.events."+w.far.ID().Node.UUID.String(), "", func(_, reply string, _ []byte) {
		if strings.Contains(reply, ".receipts.") {
			receipts.Add(1)
		}
		if reply != "" {
			_ = bus.Publish(reply, "", queue.Marshal(journal.Receipt{Cancels: cancels}))
		}
	})
	w.must(err)
	return receipts
}

func TestCancel_R9_storesTheEndBeforeItAnswers(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.keepHistory()
		d := w.offer("count", 0)
		time.Sleep(time.Second)
		d.change(func() { d.isAway = true }) // So no exchange stores the end first.
		got, err := runs.CancelRun.Call(w.as("bob"), w.service(), runs.Cancellation{ID: d.run.ID})
		if err != nil || got.State != journal.RunCanceled || got.Unconfirmed {
			w.Errorf("the answer is %+v, %v", got, err)
		}
	})
}
