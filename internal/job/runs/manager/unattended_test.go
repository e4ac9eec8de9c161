package manager

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

func TestUnattended_asksAboutAGatewayOnlyIfTheReaderUsedOne(t *testing.T) {
	t.Parallel()
	for _, gateway := range []string{"", "near"} {
		inWorld(t, Limits{}, func(w *world) {
			d, ctx := w.emptyQueue(), w.Context()
			if gateway != "" { // A gateway reads in the name of its client.
				ctx = w.as("alice")
			}
			w.transcript(ctx, w.start("count", 100, time.Minute), runs.View{NoFollow: true})
			time.Sleep(2 * accessEvery)
			asked := d.asked()
			if got, _ := asked[len(asked)-1].(*queue.Await); got == nil || got.Gateway != gateway {
				w.Errorf("the node asks %+v, want the gateway %q", got, gateway)
			}
		})
	}
}

// A crash while the work is still ending would otherwise start the run again.
func TestUnattended_R16_cancelIsRepeatedUntilItIsStored(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.spawn(w.far, slowToEnd(5*time.Minute))
		d := w.offerAttempt(tidy)
		d.change(func() { d.isAway = true })
		w.manager.mu.Lock()
		r := w.manager.all[d.run.ID]
		r.unattended = 0
		w.manager.resetUnattended(r)
		w.manager.mu.Unlock()
		time.Sleep(2 * time.Minute)
		d.change(func() { d.isAway = false })
		if _, ended := d.heard(); len(ended) > 0 || len(d.cancels()) != 1 {
			w.Errorf("the dispatcher has the cancels %+v, and the ends %+v", d.cancels(), ended)
		}
		time.Sleep(5 * time.Minute)
	})
}
