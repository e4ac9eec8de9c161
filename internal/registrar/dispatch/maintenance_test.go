package dispatch

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/journal"
)

func TestChores_readAssignedRunsOnceASecond(t *testing.T) {
	inWorld(t, func(w *world) {
		w.begins(w.join("a", "job"), w.add())
		w.reads = 0
		for range maintainEvery / offerEvery {
			w.pass(offerEvery)
		}
		if w.reads != 1 {
			w.Errorf("one second takes %d reads, want 1", w.reads)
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
		w.put(end)
		w.pass(expireEvery)
		if got := w.status(); got.Bytes != want || got.Queues[0].Held != 1 {
			w.Errorf("the status is %+v, want one held run of %d bytes", got, want)
		}
		w.pass(2 * keepLoose)
		w.hasParts(0)
	})
}
