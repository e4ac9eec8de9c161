package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func TestAdd_Q1_isAnsweredOnlyAfterItsCommit(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for _, fails := range []failure{beforeWrite, afterWrite} {
			r := start(w.withPart)
			w.fails = fails
			if got := w.ask(r); got != nil {
				w.Fatalf("a failed commit is answered with %+v", got)
			}
			id := w.expect(0, r).Run.ID
			w.newTerm()
			w.takes(a, id)
			w.expect(0, queue.Fetch{Part: r.Waiting.Parts[0]})
		}
		w.expect(queue.Full, start(func(a *queue.Add) { a.Waiting.Parts = []identity.UUID{identity.New()} }))
	})
}

func TestAdd_Q1_isRefusedWhileTheQueueIsFull(t *testing.T) {
	inWorld(t, func(w *world) {
		w.room = 3 * entryCost
		first, second := w.add(), w.add()
		w.newTerm()
		w.expect(queue.Full, start(withKey(1, 1)))
		w.add(withID(first))
		w.takes(w.join("a", "job"), first, second)
		w.add(withKey(1, 2))
	})
}

func TestExchange_Q2_aRunGoesToOneNodeOrEnds(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		canceled, id := w.add(), w.add()
		got := w.round(wants(a, 2), wants(b, 2), cancels(canceled))
		if len(got[0].Assigned) != 1 || got[0].Assigned[0].Run.ID != id || len(got[1].Assigned) != 0 || got[2].Count != 1 {
			w.Errorf("the answers are %+v, %+v and %+v; want one assignment and one cancel", got[0], got[1], got[2])
		}
		w.newTerm()
		w.takes(b)
		w.is(journal.RunCanceled, canceled)
	})
}

func TestExchange_Q3_aReturnCountsOnlyForThePresentAssignment(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		id := w.add()
		first := w.takes(a, id)[0]
		w.round(returns(first), returns(first))
		second := w.takes(a, id)[0]
		if got := w.round(returns(first), wants(b, 1))[1].Assigned; got != nil {
			w.Fatalf("after a late return, a second node gets %+v", got)
		}
		w.takes(b)
		foreign := second
		foreign.Node = b.Node
		w.round(returns(foreign))
		w.takes(b)
		w.leave(a)
		w.pass(time.Hour)
		w.takes(b)
		w.tells(w.report(second, journal.RunLost))
		w.round(returns(second))
		w.takes(b)
	})
}

func TestExchange_Q3_aNodeLearnsOfTheRunsOfALostAnswer(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		id := w.add()
		w.fails = afterWrite
		w.ask(wants(a, 1))
		w.pass(maintainEvery)
		told := w.notice(a).Expected
		asked := w.ask(&queue.Exchange{Node: a.Node, IsUnsure: true}).Unbegun
		if len(told) != 1 || len(asked) != 1 || told[0] != asked[0] {
			w.Fatalf("the notice has %v, and the answer %v; want the run in both", told, asked)
		}
		w.ask(&queue.Exchange{Node: a.Node, Returned: told})
		w.takes(a, id)
	})
}

func TestExchange_Q4_aWorkerGetsItsNextRunWithTheEndOfTheLast(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		run := w.takes(a, w.add())[0]
		w.round(start(), start(), start())
		next := wants(a, 1)
		next.Ended = w.ends(run, journal.RunOK).Ended
		w.commits = 0
		if got := w.ask(next); len(got.Assigned) != 1 || got.Left[0] != 2 || w.commits != 1 {
			w.Errorf("got %+v after %d commits; want one run, two left, and one commit", got, w.commits)
		}
		w.is(journal.RunOK, run.ID)
	})
}

func TestCancel_Q5_holdsForARunThatItsNodeReturns(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		run := w.takes(a, w.add())[0]
		w.ask(cancels(run.ID))
		w.is(journal.RunQueued, run.ID)
		w.newTerm()
		w.pass(maintainEvery)
		if n := w.notice(a); len(n.Cancels) != 1 || n.Expected[0].Version != run.Moves {
			w.Errorf("the node is told %+v, want the cancel and the assignment", n)
		}
		w.ask(returns(run))
		w.is(journal.RunCanceled, run.ID)
	})
}

func TestCancel_Q6_endsTheRunsThatJoinItsBatchMeanwhile(t *testing.T) {
	inWorld(t, func(w *world) {
		a, batch := w.join("a", "job"), identity.New()
		var ids []identity.UUID
		for range 2*roundRuns + 1 {
			ids = append(ids, w.add(inBatch(batch)))
		}
		other := w.add()
		cancel := queue.CancelRuns{Cancel: &queue.Cancel{ID: identity.New(), Batch: batch}}
		first := w.ask(cancel)
		ids = append(ids, w.add(inBatch(batch)))
		w.takes(a, other)
		if last := w.ask(cancel); !first.More || last.More || first.Count+last.Count != len(ids) {
			w.Errorf("the answers count %d and %d runs, want %d in two steps", first.Count, last.Count, len(ids))
		}
		w.is(journal.RunCanceled, ids...)
	})
}

func TestRelease_Q7_isNeededByRestoredRuns(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		run := w.takes(a, w.add())[0]
		waiting := w.add()
		w.put(w.entries[run.ID].Held(), w.entries[waiting].Held())
		w.newTerm()
		w.ask(returns(run))
		w.takes(a)
		w.ask(queue.Release{Run: waiting})
		w.takes(a, waiting)
		w.ask(queue.Release{Actor: "farm"})
		w.newTerm()
		w.takes(a, run.ID)
	})
}

func TestGroup_Q8_pausesAfterALostRun(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		first, second := w.add(inGroup), w.add(inGroup)
		lost := w.ends(w.takes(a, first)[0], journal.RunLost)
		w.round(lost, lost)
		w.pass(lostPause - maintainEvery)
		w.takes(a)
		w.pass(maintainEvery)
		w.takes(a, second)
	})
}

func TestGroup_Q8_pausesAcrossANewTerm(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		first, second := w.add(inGroup), w.add(inGroup)
		w.ask(w.ends(w.takes(a, first)[0], journal.RunLost))
		w.newTerm()
		w.pass(lostPause - maintainEvery)
		w.takes(a, w.add())
		w.pass(maintainEvery)
		w.takes(a, second)
	})
}

func TestExchange_tellsNoEndThatTheStoreIgnores(t *testing.T) {
	inWorld(t, func(w *world) {
		run := w.takes(w.join("a", "job"), w.add())[0]
		lost := w.report(run, journal.RunLost)
		lost.Source = store.Declared
		w.put(lost)
		w.newTerm()
		w.is(w.round(w.ends(run, journal.RunOK), cancels(run.ID))[1].Run.State, run.ID)
	})
}

func TestGroup_Q8_waitsForTheRunThatItReplaces(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		run := w.takes(a, w.add(inGroup))[0]
		waiting := w.add(inGroup)
		newest := w.add(inGroup, func(a *queue.Add) { a.Waiting.Replace = true })
		w.is(journal.RunCanceled, waiting)
		if !w.entries[waiting].Record.Run.Replaced {
			w.Error("the older run is not marked as replaced")
		}
		w.notice(a)
		w.newTerm()
		w.takes(a)
		w.pass(0)
		if got := w.notice(a).Cancels; len(got) != 1 || got[0].Run != run.ID || !got[0].Replaces {
			w.Errorf("the node gets the cancels %+v, want that of its run", got)
		}
		w.ask(w.ends(run, journal.RunCanceled))
		w.takes(a, newest)
	})
}

func TestRequest_Q9_isRemovedWhenItsRunBeginsOrEnds(t *testing.T) {
	inWorld(t, func(w *world) {
		runs := w.takes(w.join("a", "job"), w.add(w.withPart), w.add(w.withPart))
		waiting := w.add(w.withPart)
		w.add(w.withPart, withID(waiting))
		w.hasParts(3)
		start(w.withPart) // It is never sent.
		w.newTerm()
		w.pass(2 * keepLoose)
		w.hasParts(3)
		w.tells(w.report(runs[0], journal.RunRunning))
		w.pass(maintainEvery)
		w.hasParts(3) // Its job may yet snooze.
		if got := w.entries[runs[0].ID].Waiting; got != nil {
			w.Errorf("a begun run keeps %+v", got)
		}
		w.ask(w.ends(runs[0], journal.RunOK))
		w.hasParts(2)
		w.round(w.ends(runs[1], journal.RunOK), cancels(waiting))
		w.hasParts(0)
		if got := w.entries[waiting].Waiting; got != nil {
			w.Errorf("a canceled run keeps %+v", got)
		}
	})
}

func TestReturn_ofAnEarlyRetryLetsOtherRunsPass(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		early, next := w.add(), w.add()
		x := wants(a, 1)
		run := w.ask(x).Assigned[0].Run
		x.Returned = []queue.Return{{Run: early, Version: run.Moves, IsEarly: true}}
		if got := w.ask(x).Assigned; len(got) != 1 || got[0].Run.ID != next {
			w.Errorf("got %+v, want the next run", got)
		}
		w.live(maxReturnPause)
		w.takes(a, early)
	})
}
