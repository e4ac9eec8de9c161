package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/detector"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func TestLease_V7EndsAlthoughEachTermIsShorter(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add(withLease)
		run := w.takesWith(w.join("a", "job"), withShim)
		for range 3 {
			w.live(time.Minute / 3)
			w.newTerm()
		}
		w.live(detector.Margin)
		if !w.entries[run.ID].IsOpen() {
			w.Fatal("the run is lost too early")
		}
		w.live(3 * saveOverdueEvery)
		w.is(journal.RunLost, run.ID)
	})
}

func TestLease_V7CountsAnewIfItMayHaveBegunAnew(t *testing.T) {
	for name, event := range map[string]func(*world, identity.ActorID, journal.Run){
		"a renewal": func(w *world, _ identity.ActorID, r journal.Run) { w.ask(renews(r)) },
		"a renewal in the next term": func(w *world, _ identity.ActorID, r journal.Run) {
			w.newTerm()
			w.ask(renews(r))
		},
		"a new assignment": func(w *world, a identity.ActorID, r journal.Run) {
			w.ask(returns(r))
			w.takesWith(a, withShim)
		},
		"a hold": func(w *world, _ identity.ActorID, _ journal.Run) {
			w.put(store.HoldNote(queue.HoldDatabase, time.Now()))
			w.newTerm()
		},
		"a damaged checkpoint": func(w *world, _ identity.ActorID, _ journal.Run) {
			const epochKey = 17
			w.damageNotes(store.NoteCheckpoint, epochKey)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				a := w.join("a", "job")
				w.add(withLease)
				run := w.takesWith(a, withShim)
				w.live(time.Minute / 2)
				event(w, a, run)
				w.newTerm()
				w.losesAfter(time.Minute, run.ID)
			})
		})
	}
}
