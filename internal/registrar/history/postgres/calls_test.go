package postgres

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

func TestPrune_S25_callsAndRunsDoNotDisplaceEachOther(t *testing.T) {
	t.Parallel()
	s, url := openUnpruned(t, Config{Size: 1 << 20})
	fill := func(n int, next func() *store.Entry) (all []*store.Entry) {
		for i := range n {
			all = append(all, next())
			all[i].Age = time.Duration(n-i) * time.Second
		}
		write(t, s, all...)
		prune(t, s)
		return all
	}
	callBy := func(by string) func() *store.Entry {
		return func() *store.Entry {
			run := journal.Run{ID: identity.New(), By: by, State: journal.RunFailed, Ancestors: journal.Lineage("").With(identity.New())}
			return store.CallEntry(&journal.RunRecord{Run: run, Details: make([]byte, 2000)})
		}
	}
	rare := fill(1, callBy("bob"))
	runs := fill(1500, func() *store.Entry { return run("alice", journal.RunOK) })
	evicted := s.Status().Evicted
	flood := fill(500, callBy("alice/ci"))
	if read(t, s, runs[0]) != nil || s.Status().Evicted != evicted {
		t.Errorf("the history was not full, or the calls have removed %d runs", s.Status().Evicted-evicted)
	}
	if read(t, s, rare[0]) == nil || read(t, s, flood[480]) != nil || read(t, s, flood[499]) == nil {
		t.Error("the calls that are gone are not the oldest of the owner who has most")
	}
	gone := slices.DeleteFunc(flood, func(e *store.Entry) bool { return read(t, s, e) != nil })
	if got := int(s.Status().EvictedCalls); got != len(gone) {
		t.Errorf("%d calls count as removed, want %d", got, len(gone))
	}
	// Earlier releases take each row for a run or an event that they find by one of these columns.
	pgtest.Exec(t, url, `ALTER TABLE tandem_entries ADD CHECK (call_words IS NULL OR kind = 'note' AND NOT pinned
		AND num_nonnulls(state, subaccount, label, batch, node, requested, ancestors, tails) = 0)`)
}
