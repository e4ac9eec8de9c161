package batches

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

func FuzzQuestion_getsAReadableAnswer(f *testing.F) {
	batch := identity.UUID{15: 1}
	f.Add(queue.Marshal(question{Search: &search{Label: "l", By: "alice", Active: true, Limit: 2}}))
	f.Add(queue.Marshal(question{Census: &census{Selection{ID: batch, OnlyLabel: "l"}}}))
	f.Add(queue.Marshal(question{Digits: "000001", By: "alice"}))
	f.Fuzz(func(t *testing.T, data []byte) {
		var h history
		h.add(batch, "l", journal.RunFailed)
		h.add(batch, "l", journal.RunQueued)
		s := Source{List: h.list, Store: newListed(t.Context(), h.list)}
		encoded := s.serve(t.Context(), data)
		if encoded == nil {
			return
		}
		var a answer
		if err := queue.Unmarshal(encoded, &a); err != nil || len(a.IDs) > 1 {
			t.Errorf("got %+v, %v; want at most the one batch", a, err)
		}
	})
}
