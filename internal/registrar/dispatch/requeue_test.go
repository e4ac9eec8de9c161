package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// snoozing lets a begin its only ready run, and returns the exchange with which that snoozes for a minute.
func (w *world) snoozing(a identity.ActorID) *queue.Exchange {
	w.Helper()
	assigned := w.ask(wants(a, 2)).Assigned
	if len(assigned) != 1 {
		w.Fatalf("the node gets %d runs, want one", len(assigned))
	}
	run := assigned[0].Run
	w.tells(w.report(run, journal.RunRunning))
	w.pass(maintainEvery)
	run.Attempt, run.Reason = max(run.Attempt, 1), queue.SnoozeFailure
	run.Retries = max(run.Retries, run.Attempt)
	x := w.ends(run, journal.RunFailed)
	x.Ended[0].RetryIn = time.Minute
	x.Requeues = []queue.Requeue{{Run: assigned[0].Run, Waiting: assigned[0].Waiting}}
	return x
}

func TestSnooze_Q30NeedsNoRetryAndOutlastsATerm(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for parts, options := range [][]option{nil, {w.withPart}} {
			id := w.add(options...)
			for attempt := 1; attempt <= 2; attempt++ {
				x := w.snoozing(a)
				w.newTerm()
				w.pass(2 * keepLoose)
				for range 2 {
					if got := w.ask(x).Retried; len(got) != 1 || len(w.run(id).Earlier()) != attempt {
						w.Fatalf("after snooze %d, %v wait again, and the run is %+v", attempt, got, w.run(id))
					}
				}
				if got := w.entries[id].Waiting; string(got.Request) != "secret" || w.run(id).Earlier()[0].State != queue.Snoozed {
					w.Fatalf("the run is %+v, with %+v", w.run(id), got)
				}
				w.hasParts(parts)
				w.pass(59 * time.Second)
				w.takes(a)
				w.pass(time.Second)
			}
			w.ask(w.ends(w.begins(a, id), journal.RunFailed))
			w.is(journal.RunFailed, id)
			w.hasParts(0)
		}
		if got := w.queueState.bytes(); got != 0 {
			w.Errorf("the empty queue takes %d bytes", got)
		}
	})
}

func TestSnooze_Q30KeepsItsRetriesAndFewRecords(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add(retries(1, 0))
		for range 5 * maxAttempts {
			w.ask(w.snoozing(a))
			w.pass(time.Minute)
		}
		records := 0
		for _, e := range w.entries {
			if e.IsNote(store.NoteAttempt) && !e.Released {
				records++
			}
		}
		if listed := len(w.run(id).Earlier()); records != maxAttempts || listed != maxAttempts {
			w.Errorf("%d attempts are stored and %d listed, want %d", records, listed, maxAttempts)
		}
		w.ask(w.ends(w.begins(a, id), journal.RunFailed))
		w.pass(2 * time.Second) // The pause before a first retry.
		w.ask(w.ends(w.begins(a, id), journal.RunFailed))
		w.is(journal.RunFailed, id)
	})
}

func TestSnooze_Q30LosesAgainstACancel(t *testing.T) {
	inWorld(t, func(w *world) {
		a, omar := w.join("a", "job"), identity.ActorID{Name: "omar", UUID: identity.New()}
		for where, send := range map[string]func(*queue.Exchange, *queue.Cancel){
			"at its node":  func(x *queue.Exchange, c *queue.Cancel) { x.Ended[0].NoRetry, x.Requeues[0].Cancel = true, c },
			"in the queue": func(_ *queue.Exchange, c *queue.Cancel) { w.ask(queue.CancelRuns{Cancel: c}) },
			"of its owner": func(_ *queue.Exchange, c *queue.Cancel) {
				w.ask(queue.CancelRuns{Cancel: &queue.Cancel{ID: c.ID, Owner: "alice", By: omar}})
			},
			"that is kept for its node": func(x *queue.Exchange, c *queue.Cancel) {
				w.keeps(c, x.Node)
			},
		} {
			id := w.add()
			x := w.snoozing(a)
			send(x, &queue.Cancel{ID: identity.New(), Run: id, By: omar})
			w.ask(x)
			if got := w.run(id); got.State != journal.RunCanceled || got.Canceller != omar {
				w.Fatalf("after a cancel %s, the run is %s", where, got.Verdict())
			}
		}
	})
}

func TestSnooze_failsWithoutItsOwnRequest(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for _, change := range []func(*queue.Exchange){
			func(x *queue.Exchange) { x.Requeues = nil },
			func(x *queue.Exchange) { x.Requeues[0].Run.By = "bob" },
			func(x *queue.Exchange) { x.Requeues[0].Waiting.Request = make([]byte, queue.MaxInline+1) },
			func(x *queue.Exchange) { x.Requeues[0].Waiting.Parts = []identity.UUID{identity.New()} },
		} {
			id := w.add()
			x := w.snoozing(a)
			change(x)
			w.ask(x)
			w.is(journal.RunFailed, id)
		}
	})
}

func TestDrain_Q30RequeuesOnlyOnRequest(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for _, c := range []struct {
			extras                       queue.Extras
			isDeclared, isCanceled, want bool
		}{
			{},
			{extras: queue.Extras{RequeueOnDrain: true}, want: true},
			{isDeclared: true, want: true},
			{isDeclared: true, extras: queue.Extras{NoRequeueOnDrain: true}},
			{isDeclared: true, isCanceled: true},
		} {
			id, take := w.add(withPlan(queue.Plan{Extras: c.extras})), wants(a, 1)
			take.Wants[0].Defaults = map[string]runopt.Policy{"job": {RequeueOnDrain: c.isDeclared}}
			run := w.ask(take).Assigned[0].Run
			w.tells(w.report(run, journal.RunRunning))
			if c.isCanceled {
				w.ask(cancels(id))
			}
			w.newTerm()
			run.Drained = true
			w.ask(w.ends(run, journal.RunCanceled))
			if got := w.entries[id].IsWaiting(); got != c.want {
				w.Fatalf("%+v: it waits again: %t", c, got)
			}
			if c.want { // A failure still has no retry.
				w.pass(drainPause)
				w.ask(w.ends(w.ask(take).Assigned[0].Run, journal.RunFailed))
				w.is(journal.RunFailed, id)
			}
		}
	})
}

func TestSnooze_countsTheRequestItself(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add()
		x := w.snoozing(a)
		x.Requeues[0].Waiting.Size, x.Requeues[0].Run.State = 1<<30, journal.RunOK
		w.ask(x)
		w.is(journal.RunQueued, id)
		w.add() // The queue is not full.
	})
}

func TestRequest_Q9_ofABegunRunLeavesRoomForOthers(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		fifth := func(a *queue.Add) { a.Waiting.Size = int(w.room / 5) }
		for range 6 {
			w.begins(a, w.add(w.withPart, fifth))
			w.pass(maintainEvery)
		}
		w.hasParts(6)
	})
}

func TestSnooze_Q30IgnoresTheRequestOfAnEarlierAssignment(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add()
		earlier := w.ask(wants(a, 1)).Assigned[0]
		w.ask(returns(earlier.Run))
		x := w.snoozing(a)
		x.Requeues = append([]queue.Requeue{{Run: earlier.Run, Waiting: earlier.Waiting}}, x.Requeues...)
		w.ask(x)
		w.is(journal.RunQueued, id)
	})
}

func TestSnooze_failsIfItsNodeForbidsAnotherAttempt(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add()
		x := w.snoozing(a)
		x.Ended[0].NoRetry = true
		w.ask(x)
		w.is(journal.RunFailed, id)
	})
}

func TestSnooze_Q30OfALargeRequestLosesAgainstAKeptCancel(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		c := &queue.Cancel{ID: identity.New(), Run: w.add(w.withPart)}
		x := w.snoozing(a)
		x.Requeues = nil // The queue has kept the large request itself.
		w.keeps(c, x.Node)
		w.ask(x)
		w.is(journal.RunCanceled, c.Run)
	})
}
