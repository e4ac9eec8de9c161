package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const week = 7 * 24 * time.Hour

func TestWait_Q16EndsOnlyByItsExpiry(t *testing.T) {
	inWorld(t, func(w *world) {
		w.leave(w.join("a", "job"))
		plain, old := w.add(), w.add(withID(store.FirstID(time.Now().Add(-time.Hour))))
		expiring := w.add(withPlan(queue.Plan{ExpiresIn: 2 * week}))
		for _, want := range []string{journal.RunQueued, journal.RunDeadline} {
			w.pass(week + time.Hour)
			w.status() // Another clock confirms the time.
			w.pass(expireEvery)
			w.is(want, expiring)
			w.is(journal.RunQueued, plain, old)
		}
	})
}

func TestDelay_Q16CostsNothingUntilItIsDue(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		id := w.add(withPlan(queue.Plan{Delay: 2 * week}))
		w.newTerm()
		w.reads = 0
		w.pass(2*week - time.Hour)
		w.takes(a)
		w.pass(time.Hour - time.Second)
		if q := w.status().Queues[0]; w.reads > 0 || q.Later != 1 || q.Ready != 0 || !q.Oldest.IsZero() {
			w.Errorf("after %d reads, the queue is %+v", w.reads, q)
		}
		w.pass(time.Second)
		w.takes(a, id)
	})
}

func TestDelay_Q16OutlastsAClockThatWasAhead(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		id := w.add(withPlan(queue.Plan{Delay: time.Minute}))
		w.run(id).NotBefore = time.Now().AddDate(1, 0, 0)
		w.newTerm()
		w.pass(time.Minute - time.Second)
		w.takes(a)
		w.pass(time.Second)
		w.takes(a, id)
	})
}

func TestExpires_Q16EndsOnlyRunsThatHaveNotBegun(t *testing.T) {
	inWorld(t, func(w *world) {
		a, plan := w.join("a", "job"), withPlan(queue.Plan{ExpiresIn: time.Minute, Retries: new(1)})
		w.expect(queue.Invalid, start(withPlan(queue.Plan{ExpiresIn: time.Minute, Delay: time.Hour})))
		begun := w.begins(a, w.add(plan))
		w.ask(w.ends(begun, journal.RunFailed))
		var ids []identity.UUID
		for range roundRuns + 2 {
			ids = append(ids, w.add(plan))
		}
		time.Sleep(time.Minute)
		w.takes(a, begun.ID)
		w.pass(0)
		w.is(journal.RunDeadline, ids...)
	})
}

func TestUnique_Q17HoldsForOneOwnerWhileTheRunIsOpen(t *testing.T) {
	inWorld(t, func(w *world) {
		unique := func(a *queue.Add) { a.Record.Run.Unique, a.Waiting.Plan = "u", new(queue.Plan) }
		both := w.round(start(unique), start(unique))
		run := w.begins(w.join("a", "job"), both[0].Run.ID)
		w.newTerm()
		if both[1].Run.ID != run.ID || w.add(unique) != run.ID || w.add(unique, by("bob")) == run.ID {
			w.Fatal("not exactly the starts of its owner get the open run")
		}
		w.tells(w.report(run, journal.RunOK))
		next := w.add(unique)
		w.pass(maintainEvery)
		if next == run.ID || w.add(unique) != next {
			w.Error("the text has not passed to the next run")
		}
	})
}

func TestMemory_Q1IsKeptForOwnersWithFewRuns(t *testing.T) {
	inWorld(t, func(w *world) {
		w.join("a", "job")
		w.room = 1 << 30
		for range fewRuns / entryCost {
			w.add()
		}
		w.queueState.waits.dependents = maxMemory / afterCost
		w.expect(queue.Full, start())
		w.add(by("bob"))
		w.queueState.waits.dependents += maxMemory / 8 / afterCost
		w.expect(queue.Full, start(by("bob")))
	})
}
