package history

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// forecast asks the dispatcher when the runs of silent nodes will be declared lost, and stores that estimate in
// SettlesAt, in whole seconds and, like all times of runs, in UTC. The field stays zero if no dispatcher answers, or it
// knows no time.
func (h *History) forecast(runs []journal.Run) {
	var silent []*journal.Run
	var ids []identity.UUID
	for i := range runs {
		if r := &runs[i]; r.IsSilent() && r.SettlesAt.IsZero() {
			silent, ids = append(silent, r), append(ids, r.ID)
		}
	}
	// A registrar without a queue has no dispatcher.
	if len(ids) == 0 || h.dispatcher.Load() == nil {
		return
	}
	ctx, stop := context.WithTimeout(h.lifetime, shortWait)
	defer stop()
	a, _ := (&queue.Client{Bus: h.cfg.Bus, Realm: h.cfg.Realm}).Try(ctx, queue.Forecast(ids))
	// SettlesIn has the time that each run has left, in the order of ids. It is empty after an error.
	for i, left := range a.SettlesIn[:min(len(a.SettlesIn), len(silent))] {
		// A negative duration means that the dispatcher does not know the run.
		if left >= 0 {
			silent[i].SettlesAt = time.Now().Add(left).UTC().Round(time.Second)
		}
	}
}
