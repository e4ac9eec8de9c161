package dispatch

import (
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
)

// why asks why the run id waits, as the history does. The result is zero if that is not known.
func (w *world) why(id identity.UUID) journal.Wait {
	w.Helper()
	wait, waiter := WhyWaits(w.entries[id], time.Now())
	if waiter != nil {
		reads, commits := w.reads, w.commits
		wait = w.ask(queue.Waiters{*waiter}).Waits[0]
		if w.reads > reads || w.commits > commits {
			w.Error("the question has used the store")
		}
	}
	if wait == nil {
		return journal.Wait{}
	}
	return *wait
}

// waits checks why the run id waits. The text of want is a part of the whole one.
func (w *world) waits(id identity.UUID, want journal.Wait) {
	w.Helper()
	got := w.why(id)
	if strings.Contains(got.Text, want.Text) {
		got.Text = want.Text
	}
	if got != want {
		w.Errorf("the run waits for %+v, want %+v", got, want)
	}
}

func TestWhy_Q21CallsAPoolBusyOnlyAfterItHasLeftAnOffer(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for range 2 {
			id := w.add()
			w.waits(id, journal.Wait{})
			w.pass(busyAfter)
			w.waits(id, journal.Wait{Cause: journal.WaitBusy, Pool: "farm", Text: "all workers of the pool farm are busy"})
			w.takes(a, id)
			w.waits(id, journal.Wait{})
		}
	})
}

func TestWhy_Q21CallsNoPoolBusyWhoseNodeIsSilent(t *testing.T) {
	inWorld(t, func(w *world) {
		w.frozen = w.join("a", "job").Node.Name
		id := w.add()
		w.pass(2 * busyAfter)
		w.waits(id, journal.Wait{})
		w.join("b", "job")
		w.pass(busyAfter)
		w.waits(id, journal.Wait{Cause: journal.WaitBusy, Pool: "farm", Text: "that may take it"})
	})
}

func TestWhy_Q21MissesAPoolOnlyWithoutDoubt(t *testing.T) {
	inWorld(t, func(w *world) {
		id := w.add()
		w.waits(id, journal.Wait{Cause: journal.WaitNoPool, Pool: "farm", Text: "no machine has the pool farm"})
		w.uncertainty = "it has just started"
		w.waits(id, journal.Wait{})
	})
}

func TestWhy_Q21PassesOnWhatNodesSay(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		id, others := w.add(), w.add(by("bob"))
		says := func(want queue.Want) {
			want.Subqueue, want.Actor = queue.Subqueue{Actor: "farm", Owner: "alice"}, a
			w.ask(&queue.Exchange{Node: a.Node, Wants: []queue.Want{want}})
			w.pass(busyAfter)
		}
		busy := journal.Wait{Cause: journal.WaitBusy, Pool: "farm"}
		says(queue.Want{IsFull: true, IsCordoned: true})
		w.waits(id, journal.Wait{Cause: journal.WaitNoPool, Pool: "farm", Text: "are cordoned"})
		says(queue.Want{IsFull: true})
		w.waits(id, journal.Wait{Cause: journal.WaitLimit, Pool: "farm"})
		w.waits(others, busy)
		w.pass(fullTimeout)
		w.waits(id, busy)
		says(queue.Want{Lacks: []string{"job"}, Why: "alice may not"})
		w.waits(id, journal.Wait{Cause: journal.WaitNoPool, Pool: "farm", Text: "alice may not"})
		w.waits(others, busy)
		w.join("b", "job")
		w.waits(id, busy)
	})
}

func TestWhy_Q21NamesTheRunWhoseTurnItIsInTheGroupOfItsOwner(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		others, first := w.add(inGroup, by("bob")), w.add(inGroup)
		second, third := w.add(inGroup), w.add(inGroup)
		behind := journal.Wait{Cause: journal.WaitGroup, Run: first, Text: journal.Short(first) + ` is ahead of it in the group "g"`}
		w.waits(third, behind)
		run := w.begins(a, first)
		w.waits(second, behind)
		w.waits(others, journal.Wait{Cause: journal.WaitBusy, Pool: "farm"})
		w.ask(w.ends(run, journal.RunOK))
		w.waits(third, journal.Wait{Cause: journal.WaitGroup, Run: second})
		delete(w.entries, first)
		w.newTerm()
		w.add()
		w.pass(busyAfter)
		w.waits(second, journal.Wait{}) // Its group pauses, because the new term cannot tell how first has ended.
	})
}

func TestWhy_Q21NamesTheBatchOfItsOwner(t *testing.T) {
	inWorld(t, func(w *world) {
		a, batch := w.join("a", "job"), identity.New()
		first, second := w.add(inBatch(batch)), w.add(inBatch(batch))
		others := w.add(inBatch(batch), by("bob"))
		w.expect(0, &queue.BatchChange{ID: batch, Owner: "alice", Limit: new(1)})
		w.begins(a, first)
		w.waits(second, journal.Wait{Cause: journal.WaitLimit, Batch: batch, Text: journal.Short(batch) + " is at its limit of 1"})
		w.expect(0, &queue.BatchChange{ID: batch, Owner: "alice", Paused: new(true)})
		w.waits(second, journal.Wait{Cause: journal.WaitPaused, Batch: batch, Text: journal.Short(batch) + " is paused"})
		w.waits(others, journal.Wait{Cause: journal.WaitBusy, Pool: "farm"})
		w.waits(w.add(after(batch, queue.Plan{}), func(a *queue.Add) { a.Waiting.IsAfterBatch = true }), journal.Wait{Cause: journal.WaitAfter, Batch: batch})
	})
}

func TestWhy_Q21ReadsTimesTargetsAndHoldsFromTheEntry(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		retried := w.add(withPlan(queue.Plan{Retries: new(1), RetryDelay: time.Hour}))
		w.ask(w.ends(w.begins(a, retried), journal.RunFailed))
		w.waits(retried, journal.Wait{Cause: journal.WaitDelay, Until: w.run(retried).NotBefore.UTC(), Text: "its retry"})
		w.waits(w.add(after(retried, queue.Plan{AfterTree: true})), journal.Wait{Cause: journal.WaitAfter, Run: retried, Text: "tree"})

		id := w.add(after(retried, queue.Plan{Delay: time.Minute}))
		w.waits(id, journal.Wait{Cause: journal.WaitDelay, Until: w.run(id).NotBefore})
		w.pass(time.Minute + time.Second)
		w.waits(id, journal.Wait{Cause: journal.WaitAfter, Run: retried, Text: "after run " + journal.Short(retried)})
		w.put(w.entries[id].Held())
		w.waits(id, journal.Wait{Cause: journal.WaitHold})
	})
}

func TestWhy_Q21GivesNoCauseForARunThatNoLongerWaits(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.leave(a) // Any waiting run now has a cause.
		for name, stop := range map[string]func(identity.UUID){
			"canceled": func(id identity.UUID) { w.ask(cancels(id)) },
			"assigned": func(id identity.UUID) { w.takes(a, id) },
		} {
			id := w.add()
			_, stale := WhyWaits(w.entries[id], time.Now())
			stop(id)
			if wait, waiter := WhyWaits(w.entries[id], time.Now()); wait != nil || waiter != nil {
				w.Errorf("%s: its entry gives %+v and %+v, want nothing", name, wait, waiter)
			}
			if got := w.ask(queue.Waiters{*stale}).Waits[0]; got != nil {
				w.Errorf("%s: a registrar that is behind is told %+v, want nothing", name, got)
			}
		}
	})
}

// BenchmarkWhy answers for one page among 100,000 waiting runs, half of which are in one group.
func BenchmarkWhy(b *testing.B) {
	pool := []identity.ActorID{{Name: "farm", UUID: identity.New()}}
	s := newQueueState(&Config{
		Actors: func(func(identity.ActorID) bool) []identity.ActorID { return pool },
		Takers: func() map[identity.NodeID]bool { return map[identity.NodeID]bool{{}: true} },
		Nodes:  func() (map[identity.NodeID]bool, error) { return nil, nil },
	}, nil)
	var page []queue.Waiter
	for i := range 100_000 {
		r := order.Run{ID: identity.New(), Kind: order.Kind{Actor: "farm", By: "alice", Endpoint: "job"}, Group: "g"[:i%2]}
		s.order.Add(&r)
		page = append(page, queue.Waiter{Run: r.ID, Subqueue: queue.Subqueue{Actor: "farm", Owner: "alice"}, Wanted: "job"})
	}
	s.order.Loaded()
	s.offers.backlogSince[order.Subqueue(page[0].Subqueue)] = s.round.now.Add(-time.Second)
	for b.Loop() {
		s.explainWaits(page[len(page)-journal.MaxPage:])
	}
}
