package manager

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Lists show a run that its node lacks as unknown, and clients would not find it in the queue yet.
func TestMismatch_staysListedUntilTheDispatcherHasTheRunBack(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offerSpec(job.Spec{Endpoint: "sleep", Arg: []byte(`"one"`)}, func(d *dispatcher) { d.mayMismatch, d.stall = true, time.Second })
		time.Sleep(time.Second / 2) // The assignment is on its way.
		d.change(func() { d.isAway = true })
		d.heard()
		ids := []identity.UUID{d.run.ID}
		if found := w.manager.RunsWith(ids); len(found) != 1 || found[0].State != journal.RunQueued {
			w.Errorf("during the outage, the node lists %+v", found)
		}
		d.change(func() { d.isAway = false })
		if returned, _ := d.heard(); len(returned) != 1 || returned[0].Mismatch == nil || len(w.manager.RunsWith(ids)) > 0 {
			w.Errorf("afterwards, it returns %+v, and lists %+v", returned, w.manager.RunsWith(ids))
		}
	})
}

func TestMismatch_returnsLargeRequestsInMessagesThatFit(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d, c := w.emptyQueue(), w.manager.consumer
		count := d.MaxPayload()/queue.MaxInline + 1
		mismatch := &queue.Mismatch{Waiting: &queue.Waiting{Request: make([]byte, queue.MaxInline)}}
		c.mu.Lock()
		for range count {
			c.returned = append(c.returned, queue.Return{Run: identity.New(), Mismatch: mismatch})
		}
		c.mu.Unlock()
		w.notify(queue.Notice{AsksPosition: true})
		if returned, _ := d.heard(); len(returned) != count {
			w.Errorf("the dispatcher gets %d of %d runs", len(returned), count)
		}
		for _, r := range d.asked() {
			if n := len(queue.EncodeRequest(r, time.Now())); n > d.MaxPayload() {
				w.Errorf("a request has %d bytes, and the bus allows %d", n, d.MaxPayload())
			}
		}
	})
}

// A client that misses a run on its node looks for it in the queue next.
func TestCancel_missesAReturnedRunOnlyOnceTheQueueHasIt(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offer("full", time.Second)
		time.Sleep(time.Second / 2) // The assignment is on its way.
		d.change(func() { d.isAway = true })
		time.Sleep(2 * time.Second)
		time.AfterFunc(time.Second, func() { d.change(func() { d.isAway = false }) })
		_, err := runs.CancelRun.Call(w.as("bob"), w.service(), runs.Cancellation{ID: d.run.ID})
		d.change(func() {
			if err == nil || len(d.returned) != 1 {
				w.Errorf("the cancel returns %v when the queue has got %v back", err, d.returned)
			}
		})
	})
}
