package store

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

func TestBatches_findsABatchByItsLastDigits(t *testing.T) {
	t.Parallel()
	var entries []*Entry
	batches := []identity.UUID{identity.New(), identity.New(), identity.New(), identity.New()}
	copy(batches[3][12:], batches[2][12:])
	for _, batch := range slices.Concat(batches, batches, []identity.UUID{{}}) {
		e := ended("alice", 1)
		e.Record.Run.Batch = batch
		entries = append(entries, e)
	}
	s, _, _ := openWith(t, fileWith(t, entries...))
	for id, want := range map[string][]identity.UUID{
		journal.Short(batches[0]): batches[:1],
		batches[1].String():       batches[1:2],
		journal.Short(batches[2]): batches[2:],
		"00000000":                nil,
	} {
		got := s.Batches(id)
		if len(got) != len(want) || slices.ContainsFunc(want, func(b identity.UUID) bool { return !slices.Contains(got, b) }) {
			t.Errorf("Batches(%s) = %v, want %v", id, got, want)
		}
	}
}

func TestBatches_readsEachBatchOnlyOnce(t *testing.T) {
	t.Parallel()
	entries := []*Entry{ended("alice", 1), ended("alice", 1), ended("alice", 1)}
	for _, e := range entries {
		e.Record.Run.Batch = identity.New()
	}
	s, _, _ := openWith(t, fileWith(t, entries...))
	for _, want := range []int{len(entries), 0} {
		s.file.Load().view(func(tx *txn) {
			s.batches.ending(tx, "00000000")
			if tx.reads != want {
				t.Errorf("%d records were read, want %d", tx.reads, want)
			}
		})
	}
}
