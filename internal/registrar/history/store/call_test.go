package store

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/journal"
)

func failedCall(by string) *Entry {
	return CallEntry(&journal.RunRecord{Run: journal.Run{ID: idAt(time.Now()), By: by, State: journal.RunFailed, Call: true}, Details: make([]byte, 2000)})
}

func TestStore_S25_callsAndRunsDoNotDisplaceEachOther(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{Size: 2 * small})
		rare := fill(t, s, 3, func() *Entry { return failedCall("bob") })
		runs := fill(t, s, 4000, func() *Entry { return ended("alice", 0) })
		before, evicted := countKept(s, runs), s.Status().Evicted
		if before == len(runs) {
			t.Fatal("the history is not full")
		}
		flood := fill(t, s, 1000, func() *Entry { return failedCall("alice") })
		// The calls of one millisecond have no order, so the newest gets its own.
		flood = append(flood, fill(t, s, 1, func() *Entry { return failedCall("alice") })...)
		if got := countKept(s, runs); got != before || s.Status().Evicted != evicted {
			t.Errorf("the calls have left %d of %d runs", got, before)
		}
		if got := countKept(s, rare); got != len(rare) {
			t.Errorf("%d of the calls of another owner are left, want %d", got, len(rare))
		}
		if got := countKept(s, flood); got < 10 || int64(got)*2000 > CallShare(2*small) || s.Head(flood[len(flood)-1].ID()) == nil {
			t.Errorf("%d calls are left, want the newest that fit into their share", got)
		}
		if got, want := int(s.Status().EvictedCalls), len(flood)-countKept(s, flood); got != want {
			t.Errorf("%d calls count as removed, want %d", got, want)
		}
	})
}

func TestCallEntry_isANoteThatAges(t *testing.T) {
	t.Parallel()
	e := failedCall("alice")
	if e.Record != nil || e.Note.Kind != NoteCall || e.IsPinned() || e.ID() == e.Call().ID || e.owner() == ownerOf("alice") {
		t.Errorf("the entry is %+v, with the note %+v", e, e.Note)
	}
}
