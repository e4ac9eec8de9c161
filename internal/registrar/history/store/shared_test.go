package store

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

func TestReadDir_holdsWhatMayHaveBeenDecided(t *testing.T) {
	t.Parallel()
	for _, mustHold := range []bool{false, true} {
		dir := t.TempDir()
		s := Open(Config{Dir: dir})
		waiting := func(id identity.UUID, moves int) *Entry {
			return &Entry{Record: &journal.RunRecord{Run: journal.Run{ID: id, State: journal.RunQueued, Stored: true, Moves: moves}}, Source: FromReport}
		}
		decided := identity.New()
		other := identity.New()
		file := s.Status().ID
		register := &Register{Voters: 3, Decisions: Marshal([]*Entry{waiting(decided, 1)}), MustHold: mustHold}
		err := s.await(t.Context(), []*Entry{waiting(decided, 0), waiting(other, 0)}, func(tx *txn) error {
			return must(tx.CreateBucket(bucketElection)).Put(keyRegister, seal(register))
		})
		if err != nil || s.Close() != nil {
			t.Fatal("the file is not written:", err)
		}
		got := make(map[identity.UUID]*Entry)
		b, err := ReadDir(t.Context(), dir, func(e *Entry) error { got[e.ID()] = Merge(got[e.ID()], e); return nil })
		if err != nil || b.File != file || b.Voters != 3 {
			t.Fatalf("it reads %+v, error %v", b, err)
		}
		if e := got[decided]; !e.Restored || e.Record.Run.Moves != 1 || got[other].Restored != mustHold {
			t.Errorf("with MustHold %v, it has %+v and %+v", mustHold, e, got[other])
		}
	}
}
