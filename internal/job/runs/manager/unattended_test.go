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
