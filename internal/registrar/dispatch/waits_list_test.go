package dispatch

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestList_Q26IsAwaitedBeforeANewTermHasReadIt(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		member := w.begins(a, w.add()).ID
		for i := range roundLists + 1 {
			w.add(afterAll(false, slices.Repeat([]identity.UUID{member}, i+1)...))
		}
		w.newTerm()
		w.pass(0)
		w.takes(a)
	})
}

func TestList_isReadOnceForAllRunsThatAwaitIt(t *testing.T) {
	inWorld(t, func(w *world) {
		member := w.add()
		reads := 0
		w.onGet = func(ids []identity.UUID, _ bool) {
			if slices.Contains(ids, member) {
				reads++
			}
		}
		for range 3 {
			w.add(afterAll(false, member))
		}
		if reads != 1 {
			w.Errorf("the member is read %d times, want once", reads)
		}
	})
}

func TestList_costsAPlainStartNoRead(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add()
		if w.reads != 1 {
			w.Errorf("a start takes %d reads, want one", w.reads)
		}
	})
}

func TestList_Q26OutlastsItsRecord(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		member := w.begins(a, w.add())
		next := w.add(afterAll(false, member.ID))
		delete(w.entries, queue.ListRecordID(runopt.ListID([]identity.UUID{member.ID}), "alice"))
		w.ask(w.ends(member, journal.RunOK))
		w.pass(0)
		w.takes(a, next)
	})
}

func TestList_isWrittenAgainOnlyBeforeItAges(t *testing.T) {
	inWorld(t, func(w *world) {
		members := []identity.UUID{w.add()}
		w.add(afterAll(false, members...))
		id := queue.ListRecordID(runopt.ListID(members), "alice")
		first := w.entries[id].Note.Revision
		w.pass(renewList - maintainEvery)
		if w.entries[id].Note.Revision != first {
			w.Error("the list is written again too early")
		}
		w.pass(maintainEvery)
		if w.entries[id].Note.Revision == first {
			w.Error("the list is left to age")
		}
	})
}
