package dispatch

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// addInOneRound adds n runs with the same options.
func (w *world) addInOneRound(n int, options ...option) (ids []identity.UUID) {
	starts := make([]queue.Request, n)
	for i := range starts {
		a := start(options...)
		starts[i], ids = a, append(ids, a.Record.Run.ID)
	}
	w.round(starts...)
	return ids
}

// The cancel does not find the runs that another change has set aside, but a new term would start them.
func TestBulk_aCancelIsConfirmedOnlyWhenTheReplacedRunsHaveEnded(t *testing.T) {
	inWorld(t, func(w *world) {
		batch := identity.New()
		ids := w.addInOneRound(2*roundRuns+1, inBatch(batch), inGroup)
		w.add(replacesGroup)
		request := cancelsAll(batch, "")
		for _, want := range []bool{true, false} {
			if got := w.ask(request).More; got != want {
				w.Fatalf("the client must ask again: %t, want %t", got, want)
			}
		}
		w.is(journal.RunCanceled, ids...)
	})
}
