package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

func mismatches(r journal.Run, m queue.Mismatch) queue.Request {
	m.Code.Actor = r.Actor.UUID
	return &queue.Exchange{Node: r.Node, Returned: []queue.Return{{Run: r.ID, Version: r.Moves, Mismatch: &m}}}
}

// tries sends x, which must get one run.
func (w *world) tries(x *queue.Exchange, mayMismatch bool) queue.Assignment {
	w.Helper()
	got := w.ask(x).Assigned
	if len(got) != 1 || got[0].MayMismatch != mayMismatch {
		w.Fatalf("got %+v, want one run with MayMismatch %t", got, mayMismatch)
	}
	return got[0]
}

func TestDeploy_Q28WaitsForABusyActorAndKeepsItsGroup(t *testing.T) {
	inWorld(t, func(w *world) {
		old, busy := w.join("old", "job"), w.join("busy", "job")
		id := w.add(retries(1, 0), inGroup)
		w.add(inGroup)
		w.ask(mismatches(w.tries(wants(old, 1), true).Run, queue.Mismatch{}))
		w.newTerm()
		w.pass(time.Hour)
		w.takes(old, w.add())
		clear(w.sent)
		w.pass(maintainEvery)
		if offers := w.notice(old).Offers; len(offers) > 0 {
			w.Errorf("the old code is offered %+v", offers)
		}
		w.ask(mismatches(w.tries(wants(busy, 1), true).Run, queue.Mismatch{}))
		if last := w.tries(wants(old, 1), false).Run; last.ID != id || last.Attempt != 1 {
			w.Errorf("the last try is %+v, want the first attempt of %v", last, id)
		}
	})
}

func TestDeploy_Q28WaitsForAReload(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.ask(mismatches(w.takes(a, w.add())[0], queue.Mismatch{}))
		x := wants(a, 1)
		x.Wants[0].IsReloading = true
		if got := w.ask(x).Assigned; len(got) > 0 {
			w.Fatalf("the old workers get %+v", got)
		}
		x.Wants[0].Reloads, x.Wants[0].IsReloading = 1, false
		w.tries(x, true)
	})
}

func TestDeploy_Q28RestoresARunThatCountedAsRunning(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for parts, o := range []option{checked, w.withPart} {
			id := w.add(o)
			given := w.tries(wants(a, 1), true)
			w.tells(w.report(given.Run, journal.RunRunning))
			w.pass(maintainEvery)
			w.newTerm()
			back := mismatches(given.Run, queue.Mismatch{Waiting: &given.Waiting})
			w.ask(back)
			w.is(journal.RunQueued, id)
			w.hasParts(parts)
			if again := w.tries(wants(a, 1), false).Waiting; string(again.Request) != "secret" || len(again.Parts) != parts {
				w.Errorf("the request is %+v", again)
			}
			w.ask(back) // A repeat must not free the next assignment.
			w.takes(a)
		}
	})
}

func TestDeploy_Q29PutsOffTheLastTry(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add()
		w.ask(mismatches(w.takes(a, id)[0], queue.Mismatch{Wait: 2 * keepCode}))
		w.newTerm()
		w.pass(time.Second)
		w.pass(2*keepCode - 3*time.Second)
		w.takes(a)
		w.waits(id, journal.Wait{Cause: journal.WaitNoPool, Pool: "farm", Text: "it waits for a deploy until"})
		w.pass(3 * time.Second)
		w.tries(wants(a, 1), false)
	})
}

func TestDeploy_Q29AdmitsAnUnknownFunctionForItsTime(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.expect(queue.AskNode, start(at("new")))
		id := w.add(at("new"), withPlan(queue.Plan{Extras: queue.Extras{DeployWait: 20 * time.Second}}))
		x := wants(a, 0)
		x.Wants[0].Lacks, x.Wants[0].Why = []string{"new"}, "it lacks new"
		refuse := func(seconds int) {
			for range seconds {
				w.ask(x)
				w.pass(time.Second)
			}
		}
		refuse(19)
		w.waits(id, journal.Wait{Cause: journal.WaitNoPool, Pool: "farm", Text: "because no machine with the pool farm takes it: it lacks new"})
		refuse(6 + int(refusalTimeout/time.Second))
		w.is(journal.RunFailed, id)
	})
}

func TestDeploy_Q28TriesTheSameCodeOnlyTwice(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		busy, updated := w.join("busy", "job"), w.join("updated", "job")
		asks := func(actor identity.ActorID, workers int, hash string) *queue.Exchange {
			x := wants(actor, workers)
			x.Wants[0].CodeHash = hash
			return x
		}
		refuse := func(actor identity.ActorID, hash string) {
			w.ask(mismatches(w.tries(asks(actor, 1, hash), true).Run, queue.Mismatch{Code: queue.Code{Hash: hash}, Reason: "no dpi"}))
		}
		id := w.add()
		refuse(a, "old")
		refuse(b, "old")
		w.pass(offerEvery)
		if offers := w.notice(busy).Offers; len(offers) != 1 || !offers[0].AsksCode {
			w.Errorf("the busy actor has got %+v, want a question for its code", offers)
		}
		w.ask(asks(busy, 0, "old"))
		w.ask(asks(updated, 0, "new"))
		if got := w.ask(asks(a, 1, "old")).Assigned; len(got) > 0 {
			w.Fatalf("before the new code has tried, the old gets %+v", got)
		}
		refuse(updated, "new")
		if got := w.entries[id].Waiting.Deploy.Reason; got != "no dpi" {
			w.Errorf("the reason is %q", got)
		}
		w.tries(asks(a, 1, "old"), false)
	})
}

func TestDeploy_Q29ANewTermProlongsNoWaitThatBeginsInIt(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.joinWith("a", "old")
		w.add()
		w.newTerm()
		w.rejects(a, 2*time.Second)
		w.spares(a, time.Second)
		w.lastTries(a)
	})
}

func TestDeploy_Q29CountsFromWhenTheLastActorHasRefused(t *testing.T) {
	inWorld(t, func(w *world) {
		const wait = 10 * time.Second
		a, busy := w.join("a", "job"), w.join("busy", "job")
		id := w.add(at("new"), withPlan(queue.Plan{Extras: queue.Extras{DeployWait: wait}}))
		w.lacks(a, wait)
		w.leave(busy)
		w.lacks(a, wait)
		w.is(journal.RunQueued, id)
		w.lacks(a, 2*refusalTimeout)
		w.is(journal.RunFailed, id)
	})
}

func TestDeploy_Q29WritesEachOfManyRunsOnceToBeginItsWait(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		ids := w.addInOneRound(roundRuns+1, at("new"), withPlan(queue.Plan{Extras: queue.Extras{DeployWait: time.Hour}}))
		w.lacks(a, time.Second)
		w.pass(maintainEvery) // One run is left from the last maintenance.
		for _, id := range ids {
			if e := w.entries[id]; !e.Waiting.Deploy.IsWaiting || e.Record.Run.Moves != 1 {
				w.Fatalf("a run has %+v after %d changes, want a wait after one", e.Waiting.Deploy, e.Record.Run.Moves)
			}
		}
	})
}
