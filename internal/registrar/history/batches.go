package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Tallies calls yield for the tallies that q selects. An [*uncertain.Error] says why they may be wrong.
func (h *History) Tallies(q queue.TallyQuery, yield func(*queue.Tally)) error {
	return h.uncertainAfter(cmp.Or(h.checkSameStore(), h.entries.Tallies(h.lifetime, q, yield)))
}

// Batches returns the batches whose ids end with id. It stops at two, which are enough to show that id is ambiguous.
// Unless owner is empty, only batches with a run of that owner count. An [*uncertain.Error] says why the store may lack
// others.
func (h *History) Batches(id, owner string) (batches []identity.UUID, incomplete error) {
	// A tally counts the runs of a batch with one caller and state, so a batch may appear several times.
	incomplete = h.Tallies(queue.TallyQuery{Digits: id}, func(t *queue.Tally) {
		isVisible := owner == "" || journal.IsOwnedBy(t.By, owner)
		if isVisible && len(batches) < 2 && !slices.Contains(batches, t.Batch) {
			batches = append(batches, t.Batch)
		}
	})
	return batches, incomplete
}

// Counted returns the stored runs with these ids, and skips unknown ids. Each has the state under which the store
// counts it for its batch, even if its node is silent. An error says why runs may be missing.
func (h *History) Counted(ids []identity.UUID) (found []journal.Run, incomplete error) {
	entries, err := h.entries.Get(h.lifetime, ids, false /* no bodies */)
	for _, e := range entries {
		if e != nil && e.Record != nil {
			r := e.Record.Run
			// This differs only for runs with the verdict store.Lost.
			r.State = e.State()
			found = append(found, r)
		}
	}
	return found, h.uncertainAfter(err)
}

// Size returns the size that owner has given a batch, if any, and how long ago that was.
func (h *History) Size(batch identity.UUID, owner string) (size queue.Size, age time.Duration, incomplete error) {
	size, age, err := past{h.entries}.size(h.lifetime, batch, owner)
	return size, age, h.uncertainAfter(err)
}
