package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func TestMark_Q18CancelsTheRunningRootOfATreeInANewTerm(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		root := w.begins(a, w.add())
		w.fails = afterWrite
		w.ask(cancelsTree(root.ID))
		w.pass(maintainEvery)
		if got := w.notice(a).Cancels; len(got) != 1 || got[0].Run != root.ID {
			w.Errorf("the node gets the cancels %+v, want that of %v", got, root.ID)
		}
	})
}

func TestMark_Q18OfAnOwnerStopsOnlyTheJobsOfThatOwner(t *testing.T) {
	inWorld(t, func(w *world) {
		oldCall := store.FirstID(time.Now().Add(-time.Second))
		w.ask(cancelsAll(identity.UUID{}, "bob"))
		w.expect(queue.Stopped, start(under(oldCall), by("bob")))
		w.add(under(oldCall))
	})
}
