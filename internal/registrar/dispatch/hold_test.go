package dispatch

import (
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

// snapshot returns a function that takes the store back to its present state.
func (w *world) snapshot() (revert func()) {
	saved := maps.Clone(w.entries)
	return func() {
		w.entries = maps.Clone(saved)
		w.newTerm()
	}
}

// works lets a do the next run, and returns the position that it gets.
func (w *world) works(a identity.ActorID) *queue.Position {
	w.Helper()
	answer := w.ask(wants(a, 1))
	if len(answer.Assigned) != 1 {
		w.Fatalf("%v has got no run", a)
	}
	w.ask(w.ends(answer.Assigned[0].Run, journal.RunOK))
	return answer.Position
}

func (w *world) shows(a identity.ActorID, p *queue.Position) {
	w.ask(&queue.Exchange{Node: a.Node, Seen: p})
}

func (w *world) hasHeld(want int, cause queue.HoldCause) {
	w.Helper()
	if s := w.status(); s.Total().Held != want || s.Hold.Cause != cause {
		w.Fatalf("%d runs are on hold by %q, want %d by %q", s.Total().Held, s.Hold.Cause, want, cause)
	}
}

func (w *world) restart() {
	time.Sleep(time.Second)
	w.cfg.started = time.Now()
	w.newTerm()
}

func TestRollback_Q23HoldsBeforeItAssignsAndOnlyOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		a, late := w.join("a", "job"), w.join("late", "job")
		w.addMany(3)
		revert := w.snapshot()
		x := wants(a, 1)
		x.Seen = w.works(a)
		w.newTerm()
		seenLate := w.works(late)
		for range 2 { // The second rollback also loses the first hold.
			revert()
			w.round(wants(late, 1), x)
			w.takes(a)
			w.hasHeld(3, queue.HoldRollback)
			w.ask(queue.Release{})
			w.newTerm()
			w.shows(a, x.Seen)
			w.shows(late, seenLate)
			w.hasHeld(0, "")
			x.Seen, seenLate = w.works(a), w.works(late)
		}
	})
}

func TestRollback_Q23IsNoticedAfterTheStoreHasAdvancedAgain(t *testing.T) {
	for _, lost := range []string{"commits", "terms", "memory"} {
		t.Run(lost, func(t *testing.T) {
			inWorld(t, func(w *world) {
				a, fresh := w.join("a", "job"), w.join("fresh", "job")
				w.addMany(6)
				w.works(a)
				revert, given := w.snapshot(), maps.Clone(w.queueState.timeline.given)
				if lost == "terms" {
					w.newTerm()
				}
				seen := w.works(a)
				revert()
				if lost == "memory" {
					w.queueState.timeline.given = given
				}
				for range 3 {
					w.works(fresh)
				}
				w.shows(a, seen)
				w.hasHeld(2, queue.HoldRollback)
			})
		})
	}
}

func TestRollback_Q23HoldsRetriesAndReturnedRuns(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		running := w.begins(a, w.add(retries(1, 0)))
		given := w.takes(a, w.add())[0]
		revert := w.snapshot()
		w.add()
		seen := w.works(a)
		revert()
		w.shows(a, seen)
		w.newTerm()
		w.round(returns(given), w.ends(running, journal.RunFailed))
		w.hasHeld(2, queue.HoldRollback)
	})
}

func TestHold_ofARetryOutlastsAnEarlierRelease(t *testing.T) {
	for _, cause := range []queue.HoldCause{queue.HoldRollback, queue.HoldLostMajority} {
		t.Run(string(cause), func(t *testing.T) {
			inWorld(t, func(w *world) {
				a := w.join("a", "job")
				id := w.add(retries(1, 0))
				running := w.begins(a, id)
				w.put(store.HoldNote(cause, time.Now()))
				w.newTerm()
				w.add()
				w.works(a) // New runs are not held.
				w.ask(queue.Release{})
				w.ask(w.ends(running, journal.RunFailed))
				w.hasHeld(1, cause)
				w.pass(time.Minute)
				w.takes(a)
				w.ask(queue.Release{})
				w.takes(a, id)
			})
		})
	}
}

func TestRollback_Q23NextTermFinishesTheHold(t *testing.T) {
	inWorld(t, func(w *world) {
		w.addMany(3 * roundAssigned)
		w.put(store.HoldNote(queue.HoldRollback, time.Now()))
		for _, w.fails = range []failure{beforeWrite, afterWrite} {
			if newQueueState(&w.cfg, &w.memoryStore).load(w.Context()) == nil {
				w.Fatal("a term begins without its hold")
			}
		}
		w.newTerm()
		w.hasHeld(3*roundAssigned, queue.HoldRollback)
	})
}

func TestRollback_Q23IsNotSeenInFailuresOrOtherStores(t *testing.T) {
	inWorld(t, func(w *world) {
		a, random := w.join("a", "job"), rand.New(rand.NewPCG(1, 2))
		w.add()
		seen := []*queue.Position{{}, w.works(a)}
		clear(w.entries)
		w.newTerm()
		w.join("b", "job")
		for range maxSegments + 8 {
			w.add()
			w.fails = beforeWrite + failure(random.IntN(2))
			w.ask(wants(a, 1))
			w.add()
			seen = append(seen, w.works(a))
			w.shows(a, seen[random.IntN(len(seen))])
		}
		w.newTerm()
		for _, p := range seen {
			w.shows(a, p)
		}
		w.hasHeld(0, "")
		if got := len(w.queueState.timeline.segments); got != maxSegments {
			w.Errorf("the store has %d segments, want %d", got, maxSegments)
		}
	})
}

func TestRollback_Q24FreshNodeWaitsForTheOthers(t *testing.T) {
	inWorld(t, func(w *world) {
		a, fresh := w.join("a", "job"), w.join("fresh", "job")
		w.add()
		revert := w.snapshot()
		seen := w.works(a)
		w.leave(a)
		revert()
		w.restart()
		w.shows(fresh, new(queue.Position))
		w.pass(time.Second)
		w.takes(fresh)
		a = w.join("a")
		w.pass(reconnectWithin)
		w.takes(fresh)
		if !w.notice(a).AsksPosition {
			w.Fatal("the node is not asked")
		}
		w.shows(a, seen)
		w.hasHeld(1, queue.HoldRollback)
	})
}

func TestRollback_Q24SlowLoadLeavesTimeToAnswer(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.add()
		w.restart()
		w.queueState = newQueueState(&w.cfg, &w.memoryStore)
		time.Sleep(reconnectWithin + answerWithin)
		w.check(w.queueState.load(w.Context()))
		w.pass(0)
		w.takes(a)
		w.pass(answerWithin)
		w.works(a)
	})
}

func TestRollback_Q24WaitEndsByItself(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.addMany(3)
		w.restart()
		w.pass(reconnectWithin + answerWithin) // The node never answers.
		seen := w.works(a)
		w.restart()
		w.shows(a, seen)
		w.pass(reconnectWithin)
		w.works(a)
		w.newTerm() // A mere change of the leader needs no wait.
		w.works(a)
	})
}

func TestSchedule_S6HoldsOnlyTheTickFromBeforeARestore(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.expect(0, putsSchedule("s", cron.Skip))
		time.Sleep(150 * time.Minute)
		w.put(store.HoldNote(queue.HoldRestore, time.Now()))
		time.Sleep(time.Hour)
		w.newTerm()
		w.newTerm()
		w.pass(time.Second)
		w.pass(time.Second)
		w.pass(time.Hour)
		w.hasTicks(1, 3)
		w.hasHeld(1, queue.HoldRestore)
		w.takes(a)
		if s := w.schedule(); s.Skipped != 1 || !strings.Contains(s.Reason, "tandem queue release") {
			w.Errorf("the schedule is %+v", s)
		}
		w.ask(queue.Release{})
		w.works(a)
		w.works(a)
		// This backup has missed no tick.
		w.put(store.HoldNote(queue.HoldRestore, time.Now()))
		w.newTerm()
		w.pass(time.Hour)
		w.works(a)
	})
}

func TestSchedule_S6HoldsADeclaredTickAfterARollback(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.declaresCron(a, "@hourly")
		w.pass(time.Second)
		revert := w.snapshot()
		w.pass(time.Hour)
		seen := w.works(a)
		for _, ticksFirst := range []bool{false, true} {
			revert()
			if ticksFirst {
				w.step(nil, true)
			}
			w.shows(a, seen)
			w.declaresCron(a, "@hourly")
			w.pass(lostPause)
			w.hasTicks(1)
			w.hasHeld(1, queue.HoldRollback)
		}
	})
}

// restores takes the store back to a snapshot, as a restore with that cause does for a dispatcher with that Fork.
func (w *world) restores(revert func(), cause queue.HoldCause, fork identity.UUID) {
	time.Sleep(time.Second)
	w.cfg.Fork = fork
	revert()
	w.put(store.HoldNote(cause, time.Now()))
	w.newTerm()
	w.ask(queue.Release{})
}

func TestRollback_Q23IsNotShownByANodeThatWasLentToATrial(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.addMany(4)
		backup := w.snapshot()
		seen := queue.Positions{}.With(*w.works(a))
		original := w.snapshot()
		shows := func() { w.ask(&queue.Exchange{Node: a.Node, Seen: &seen.Position, SeenElsewhere: seen.Elsewhere}) }
		for _, cause := range []queue.HoldCause{queue.HoldRestore, queue.HoldDatabase} {
			w.restores(backup, cause, identity.New())
			shows()
			seen = seen.With(*w.works(a))
			original()
			shows()
			w.hasHeld(0, "")
		}
		backup() // The node still knows what the original has given it.
		shows()
		w.hasHeld(4, queue.HoldRollback)
	})
}

func TestRollback_Q23IsNoticedAfterARestore(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.addMany(3)
		before := w.snapshot()
		w.restores(before, queue.HoldRestore, identity.UUID{})
		seen := w.works(a)
		before() // A restore in place is undone.
		w.shows(a, seen)
		w.hasHeld(3, queue.HoldRollback)

		w.restores(before, queue.HoldRestore, identity.New())
		after := w.snapshot()
		seen = w.works(a)
		after()
		w.shows(a, seen)
		w.hasHeld(3, queue.HoldRollback)
	})
}

func TestRelease_Q7FreesOnlyWhatItSelects(t *testing.T) {
	inWorld(t, func(w *world) {
		a, batch := w.join("a", "job"), identity.New()
		id := w.add(inBatch(batch))
		w.backup()()
		w.expect(queue.Unknown, queue.Release{Run: identity.New()})
		for _, other := range []queue.Release{{Batch: identity.New()}, {Actor: "mill"}, {Owner: "bob"}} {
			w.ask(other)
			other.Run = id
			w.ask(other)
			w.takes(a)
		}
		if got := w.ask(queue.Release{Run: id, Batch: batch, Actor: "farm", Owner: "alice"}).Count; got != 1 {
			w.Errorf("it releases %d runs, want 1", got)
		}
		w.takes(a, id)
	})
}

func TestHold_Q23PassesOverARunThatTheStoreDropsMeanwhile(t *testing.T) {
	inWorld(t, func(w *world) {
		dropped := w.takes(w.join("a", "job"), w.add())[0]
		w.add()
		w.put(store.HoldNote(queue.HoldRollback, time.Now()))
		w.onGet = func([]identity.UUID, bool) { delete(w.entries, dropped.ID) }
		w.newTerm()
		w.hasHeld(1, queue.HoldRollback)
	})
}

func TestHold_isNeitherStoredNorLoggedByAnOrdinaryTerm(t *testing.T) {
	inWorld(t, func(w *world) {
		var log strings.Builder
		w.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		w.add()
		before := w.commits
		w.newTerm()
		if w.commits != before || log.Len() > 0 {
			w.Errorf("the term begins with %d commits and the log %q, want neither", w.commits-before, log.String())
		}
	})
}
