package dispatch

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func TestState_forgetsAHeldRunWhoseEntryIsNoRun(t *testing.T) {
	inWorld(t, func(w *world) {
		damaged := w.add()
		w.add()
		w.backup()()
		w.entries[damaged] = &store.Entry{Claim: &journal.Claim{Attempt: damaged}}
		w.pass(maintainEvery)
		if got := w.ask(queue.Release{Actor: "farm"}).Count; got != 1 {
			w.Errorf("%d runs are released, want 1", got)
		}
		w.newTerm()
		if got := w.status().Total().Held; got != 0 {
			w.Errorf("%d runs are on hold, want none", got)
		}
	})
}
