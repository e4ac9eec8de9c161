package dispatch

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/journal"
)

func TestChores_W4_readNoAssignedRun(t *testing.T) {
	inWorld(t, func(w *world) {
		w.begins(w.join("a", "job"), w.add())
		w.newTerm()
		w.reads = 0
		w.live(2 * AskEvery)
		if w.reads != 0 {
			w.Errorf("the maintenance takes %d reads, want none", w.reads)
		}
	})
}

func TestChores_Q7FreeTheRoomOfAHeldRunThatEndedSinceTheBackup(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add(by("bob"))
		want := w.status().Bytes
		id := w.add(w.withPart)
		restore := w.backup()
		end := w.report(w.takes(w.join("a", "job"), id)[0], journal.RunOK)
		restore()
		w.tells(end)
		w.pass(expireEvery)
		if got := w.status(); got.Bytes != want || got.Queues[0].Held != 1 {
			w.Errorf("the status is %+v, want one held run of %d bytes", got, want)
		}
		w.pass(2 * keepLoose)
		w.hasParts(0)
	})
}
