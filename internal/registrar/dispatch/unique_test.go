package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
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

func unique(a *queue.Add) { a.Record.Run.Unique, a.Waiting.Plan = "text", new(queue.Plan) }

// follows checks that the waiting run id says that it waits for the run earlier.
func (w *world) follows(id, earlier identity.UUID) {
	w.Helper()
	if why, _ := WhyWaits(w.entries[id], time.Now()); why == nil || why.Run != earlier {
		w.Fatalf("run %v waits for %+v, want the run %v", id, why, earlier)
	}
}

func TestUnique_Q17GivesNoCanceledRun(t *testing.T) {
	t.Parallel()
	batch := identity.New()
	for way, cancel := range map[string]func(*world, identity.UUID){
		"id":    func(w *world, id identity.UUID) { w.ask(cancels(id)) },
		"tree":  func(w *world, id identity.UUID) { w.ask(cancelsTree(w.run(id).Parent)) },
		"chain": func(w *world, id identity.UUID) { w.ask(cancelsChain(w.add(after(id, queue.Plan{})))) },
		"batch": func(w *world, _ identity.UUID) { w.ask(cancelsAll(batch, "")) },
		"owner": func(w *world, _ identity.UUID) { w.ask(cancelsAll(identity.UUID{}, "alice")) },
		"replace": func(w *world, _ identity.UUID) {
			w.ask(cancels(w.add(inGroup, func(a *queue.Add) { a.Waiting.Replace = true })))
		},
	} {
		for _, when := range []string{"on its way", "working", "in the next term"} {
			t.Run(way+" "+when, func(t *testing.T) {
				inSharing(t, func(w sharing) {
					old := w.add(unique, inBatch(batch), inGroup, under(w.succeeds(w.add())))
					run := w.takes(w.node, old)[0]
					if when == "working" {
						w.tells(w.report(run, journal.RunRunning))
					}
					cancel(w.world, old)
					if when == "in the next term" {
						w.tells(w.report(run, journal.RunRunning))
						w.newTerm()
					}
					next := w.add(unique)
					w.newTerm()
					w.pass(time.Minute)
					w.follows(next, old)
					if w.add(unique) != next || w.add(whileWaiting) != next {
						w.Fatal("a further start does not get the new run")
					}
					w.ask(cancels(next))
					next = w.add(unique)
					w.follows(next, old)
					w.takes(w.node)
					w.ask(w.ends(run, journal.RunCanceled))
					w.takes(w.node, next)
				})
			})
		}
	}
}

func TestUnique_Q31FollowsACanceledRunUntilItIsLost(t *testing.T) {
	inWorld(t, func(w *world) {
		gone, b := w.join("a", "job"), w.join("b", "job")
		old := w.begins(gone, w.add(unique)).ID
		w.ask(cancels(old))
		next := w.add(unique)
		w.takes(b)
		w.ask(&queue.Loss{Node: gone.Node.UUID})
		w.takes(b)
		w.pass(lostPause)
		w.takes(b, next)
	})
}

func TestUnique_Q17GivesNoRunThatABulkCancelWillEnd(t *testing.T) {
	inWorld(t, func(w *world) {
		a, batch := w.join("a", "job"), identity.New()
		working := w.begins(a, w.add(unique))
		doomed := w.add(whileWaiting, inBatch(batch))
		answers := w.round(cancelsAll(batch, ""), start(whileWaiting), start(whileWaiting))
		next := answers[1].Run.ID
		if next == doomed || answers[2].Run.ID != next {
			w.Fatalf("the starts get %v and %v, want one new run in place of %v", next, answers[2].Run.ID, doomed)
		}
		w.takes(a)
		w.follows(next, working.ID)
		w.ask(w.ends(working, journal.RunOK))
		w.takes(a, next)
	})
}

func TestUnique_Q9KeepsTheCancelInACrowdedQueue(t *testing.T) {
	inWorld(t, func(w *world) {
		old := w.begins(w.join("a", "job"), w.add(unique, w.withPart)).ID
		w.ask(cancels(old))
		w.room = 1
		w.pass(maintainEvery)
		w.room = 1 << 30
		w.newTerm()
		w.follows(w.add(unique), old)
	})
}

func TestUnique_Q17StoresACancelOnlyForAUniqueRunThatANodeHas(t *testing.T) {
	inWorld(t, func(w *world) {
		plain := w.begins(w.join("a", "job"), w.add()).ID
		waiting := w.add(unique)
		before := len(w.entries)
		w.round(cancels(plain), cancels(waiting))
		if got := len(w.entries) - before; got != 0 {
			w.Errorf("the cancels add %d entries to the store", got)
		}
	})
}
