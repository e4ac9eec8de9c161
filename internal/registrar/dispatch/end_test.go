package dispatch

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestCancel_Q6CountsEachRunOnceAcrossItsRepeats(t *testing.T) {
	inWorld(t, func(w *world) {
		w.takes(w.join("a", "job"), w.add())
		ids := w.addMany(roundRuns + 1)
		cancel := cancelsAll(identity.UUID{}, "alice")
		first, last := w.ask(cancel), w.ask(cancel)
		if !first.More || last.More {
			w.Fatal("the cancel does not take exactly two requests")
		}
		if ended := first.Count + last.Count; ended != len(ids) {
			w.Errorf("it counts %d ended runs, want %d", ended, len(ids))
		}
		w.is(journal.RunQueued, w.add())
	})
}

func TestRelease_Q7SkipsRunsThatStartedSinceTheBackupOrAreCanceled(t *testing.T) {
	inWorld(t, func(w *world) {
		a, ids := w.join("a", "job"), w.addMany(3)
		restore := w.backup()
		started := w.report(w.takesWith(a, nil), journal.RunRunning)
		restore()
		w.tells(started)
		if got := w.round(queue.Release{Actor: "farm"}, cancels(ids[1]))[0].Count; got != 1 {
			w.Errorf("it releases %d runs, want 1", got)
		}
		w.takes(a, ids[2])
		w.is(journal.RunRunning, ids[0])
		w.is(journal.RunCanceled, ids[1])
	})
}

func TestReplace_Q8WaitsForTheEndOfTheWorkingRun(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		working := w.takes(a, w.add(inGroup))[0]
		newer := w.add(replacesGroup)
		w.takes(a)
		w.ask(w.ends(working, journal.RunCanceled))
		w.takes(a, newer)
	})
}

func TestReplace_tracesNoCancelIfTheWorkingRunHasOne(t *testing.T) {
	inWorld(t, func(w *world) {
		wantSpans := w.recordSpans()
		working := w.takes(w.join("a", "job"), w.add(inGroup))[0]
		w.ask(cancels(working.ID))
		w.add(replacesGroup)
		wantSpans(0, identity.ActorID{})
	})
}
