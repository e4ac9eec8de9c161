package batches

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

func FuzzQuestion_getsAReadableAnswer(f *testing.F) {
	batch := identity.UUID{15: 1}
	mustFind := make(map[string]bool)
	for _, q := range []question{
		{Search: &search{Label: "l", By: "alice", Active: true, Limit: 2}},
		{Count: &countQuery{Selection{ID: batch, OnlyLabel: "l"}}},
	} {
		seed := queue.Marshal(q)
		mustFind[string(seed)] = true
		f.Add(seed)
	}
	f.Add(queue.Marshal(question{Digits: "000001", By: "alice"})) // This store finds nothing by digits.
	f.Fuzz(func(t *testing.T, data []byte) {
		var h history
		h.add(batch, "l", journal.RunFailed)
		h.add(batch, "l", journal.RunQueued)
		s := Source{List: h.list, Store: newListed(t.Context(), h.list)}
		encoded := s.serve(t.Context(), data)
		if encoded == nil && !mustFind[string(data)] {
			return
		}
		var a answer
		if err := queue.Unmarshal(encoded, &a); err != nil || len(a.IDs) > 1 {
			t.Errorf("got %+v, %v; want at most the one batch", a, err)
		}
		isFound := slices.Contains(a.IDs, batch) || a.Batch != nil && a.Batch.ID == batch
		if mustFind[string(data)] && !isFound {
			t.Errorf("got %+v, want the batch", a)
		}
	})
}
