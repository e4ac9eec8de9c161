package history

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// waitsPause is how long the dispatcher is not asked why runs wait, after it has not answered. So a long list does not
// wait for it with each page.
const waitsPause = 2 * time.Second

// explainWaits sets Waits for the queued runs, as far as the cause is known. entries has the entry of each run. Causes
// that the entry does not show are asked of the dispatcher. After a failure, it is not asked for waitsPause, so that a
// long list does not time out on every page.
func (h *History) explainWaits(runs []journal.Run, entries []*store.Entry) {
	defer h.nameOverdue(runs)
	var asked []*journal.Run
	var waiters []queue.Waiter
	now := time.Now()
	for i, e := range entries {
		r := &runs[i]
		if r.State != journal.RunQueued {
			continue
		}
		var waiter *queue.Waiter
		// A waiter is returned if only the dispatcher can know the cause.
		if r.Waits, waiter = dispatch.WhyWaits(e, now); waiter != nil {
			asked, waiters = append(asked, r), append(waiters, *waiter)
		}
	}
	// A registrar without a queue has no dispatcher.
	if len(waiters) == 0 || h.dispatcher.Load() == nil {
		return
	}
	if failed := h.unanswered.Load(); failed != nil && now.Sub(*failed) < waitsPause {
		return
	}
	ctx, stop := context.WithTimeout(h.lifetime, shortWait)
	defer stop()
	a, err := (&queue.Client{Bus: h.cfg.Bus, Realm: h.cfg.Realm}).Try(ctx, queue.Waiters(waiters))
	if err != nil {
		h.unanswered.Store(new(time.Now()))
	}
	for i, w := range a.Waits[:min(len(a.Waits), len(asked))] {
		asked[i].Waits = cmp.Or(asked[i].Waits, w)
	}
}

// nameOverdue makes each of runs that waits for an overdue run say so, because that wait may have no end.
func (h *History) nameOverdue(runs []journal.Run) {
	behind := make(map[identity.UUID][]*journal.Wait)
	for i := range runs {
		if w := runs[i].Waits; w != nil && w.Run != (identity.UUID{}) {
			behind[w.Run] = append(behind[w.Run], w)
		}
	}
	if len(behind) == 0 {
		return
	}
	ctx, stop := context.WithTimeout(h.lifetime, shortWait)
	defer stop()
	ahead, _ := h.entries.Get(ctx, slices.Collect(maps.Keys(behind)), false) // The causes are right without this detail.
	for _, e := range ahead {
		if e == nil || e.Record == nil || !queue.IsOverdue(&e.Record.Run) {
			continue
		}
		for _, w := range behind[e.ID()] {
			w.Text += fmt.Sprintf("; that run was told to stop, but its handler on %v has not returned", e.Record.Run.Actor.Node)
		}
	}
}
