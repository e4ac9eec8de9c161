package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

func whileWaiting(a *queue.Add) {
	a.Record.Run.Unique = "text"
	a.Waiting.Plan = &queue.Plan{Retries: new(1), Extras: queue.Extras{UniqueWhileWaiting: true}}
}

func TestUnique_Q31OneMoreFollowsAllAttempts(t *testing.T) {
	inWorld(t, func(w *world) {
		a, first := w.join("a", "job"), w.add(whileWaiting)
		if w.add(whileWaiting) != first {
			w.Fatal("a second run waits")
		}
		run := w.takes(a, first)[0]
		if w.add(whileWaiting, withPlan(queue.Plan{})) != first {
			w.Fatal("a start without the option does not get the run that works")
		}
		next := w.add(whileWaiting)
		stillFollows := func() {
			w.Helper()
			w.newTerm()
			w.pass(time.Minute)
			why, _ := WhyWaits(w.entries[next], time.Now())
			if got := w.add(whileWaiting); got != next || why == nil || why.Run != first {
				w.Fatalf("a start gets %v, want %v, which waits for %+v", got, next, why)
			}
		}
		stillFollows()
		w.takes(a)
		w.ask(returns(run))
		stillFollows()
		w.ask(w.snoozing(a))
		stillFollows()
		w.ask(w.ends(w.begins(a, first), journal.RunFailed))
		stillFollows()
		w.ask(w.ends(w.begins(a, first), journal.RunFailed))
		w.takes(a, next)
		third := w.add(whileWaiting)
		w.ask(cancels(third))
		if got := w.add(whileWaiting); got == next || got == third {
			w.Error("a canceled follower is not replaced")
		}
		w.takes(a)
	})
}

func TestUnique_Q31PausesUnlessTheWorkIsKnownToBeGone(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		run := w.begins(a, w.add(whileWaiting))
		for _, isBetweenTerms := range []bool{false, true} {
			next := w.add(whileWaiting)
			if isBetweenTerms {
				w.put(w.report(run, journal.RunLost))
				w.newTerm()
			} else {
				w.ask(w.ends(run, journal.RunLost))
			}
			w.takes(a)
			w.pass(lostPause)
			run = w.begins(a, next)
		}
	})
}

func TestUnique_Q31OutlastsAnOlderDispatcher(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		run := w.begins(a, w.add(whileWaiting))
		next := w.add(whileWaiting)
		w.entries[next].Waiting.Follows = identity.UUID{}
		w.newTerm()
		w.takes(a)
		w.ask(w.ends(run, journal.RunOK))
		w.takes(a, next)
	})
}
