package dispatch

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/detector"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func withPlan(p queue.Plan) option { return func(a *queue.Add) { a.Waiting.Plan = &p } }

func retries(n int, on runopt.RetryOn) option { return withPlan(queue.Plan{Retries: &n, RetryOn: on}) }

// begins gives a the run id, and stores its begin.
func (w *world) begins(a identity.ActorID, id identity.UUID) journal.Run {
	w.Helper()
	run := w.takes(a, id)[0]
	w.tells(w.report(run, journal.RunRunning))
	w.pass(maintainEvery)
	return run
}

func (w *world) run(id identity.UUID) *journal.Run { return &w.entries[id].Record.Run }

func TestRetry_Q14KeepsTheRequestAndTheGroupAcrossTerms(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		id, next := w.add(retries(2, 0), w.withPart, inGroup), w.add(inGroup)
		for attempt := 1; attempt <= 2; attempt++ {
			run := w.begins(a, id)
			w.newTerm()
			w.pass(2 * keepLoose)
			failure := w.ends(run, journal.RunFailed)
			for range 2 {
				if got := w.ask(failure).Retried; len(got) != 1 || len(w.run(id).Earlier()) != attempt {
					w.Fatalf("after attempt %d, %v are retried, and the run is %+v", attempt, got, w.run(id))
				}
			}
			if string(w.entries[id].Waiting.Request) != "secret" || w.entries[queue.AttemptID(id, attempt)] == nil {
				w.Fatal("the request or the record of the attempt is missing")
			}
			w.hasParts(1)
			w.pass(time.Duration(attempt)*time.Second - time.Millisecond)
			w.takes(a)
			w.pass(time.Second)
		}
		w.ask(w.ends(w.begins(a, id), journal.RunFailed))
		w.is(journal.RunFailed, id)
		w.hasParts(0)
		w.takes(a, next)
	})
}

func TestRetry_Q14FollowsOnlyTheEndsThatItCovers(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for _, c := range []struct {
			on                     runopt.RetryOn
			state                  string
			drained, noRetry, want bool
		}{
			{state: journal.RunFailed, want: true},
			{state: journal.RunFailed, noRetry: true},
			{state: journal.RunFailed, on: runopt.OnTimeout},
			{state: journal.RunCanceled, drained: true, want: true},
			{state: journal.RunCanceled, on: runopt.OnAny},
			{state: journal.RunOK, on: runopt.OnAny},
			{state: journal.RunDeadline},
			{state: journal.RunDeadline, on: runopt.OnTimeout, want: true},
			{state: journal.RunLost},
			{state: journal.RunLost, on: runopt.OnLost, want: true},
		} {
			run := w.takes(a, w.add(retries(1, c.on)))[0]
			run.Drained, run.Ended = c.drained, time.Now()
			end := w.ends(run, c.state)
			end.Ended[0].NoRetry = c.noRetry
			w.ask(end)
			if got := w.entries[run.ID].IsWaiting(); got != c.want {
				w.Errorf("%+v: it waits again: %v", c, got)
			}
		}
	})
}

func TestRetry_Q14PrefersAnotherNodeForAWhile(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		id := w.add(retries(2, 0))
		w.ask(w.ends(w.begins(a, id), journal.RunFailed))
		w.pass(3 * time.Second)
		w.takes(a)
		w.ask(w.ends(w.begins(b, id), journal.RunFailed))
		w.pass(3 * time.Second)
		w.takes(b)
		w.pass(avoidFor)
		w.takes(b, id)
	})
}

func TestRetry_Q14PrefersAnotherNodeBesideDelayedRuns(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		for range 5 { // Their alarms keep the removed ones of the retry in the heap.
			w.add(withPlan(queue.Plan{Delay: time.Hour}))
		}
		id := w.add(withPlan(queue.Plan{Retries: new(2), RetryDelay: avoidFor}))
		for _, actor := range []identity.ActorID{a, b} {
			w.ask(w.ends(w.begins(actor, id), journal.RunFailed))
			for w.entries[id].Waiting.IsDelayed {
				w.pass(time.Second)
			}
			w.takes(actor)
		}
	})
}

func TestRetry_Q14AfterLossWaitsForALease(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		id := w.add(retries(2, runopt.OnLost), limited(queue.Limits{}))
		first := w.takesWith(a, &queue.Enforcement{Leases: true})
		w.live(runopt.DefaultLostAfter + detector.Margin)
		w.takes(b)
		w.live(time.Second + lostPause)
		w.begins(b, id)
		got := w.round(renews(first), w.ends(first, journal.RunOK))
		if !slices.Contains(got[0].Over, id) || !slices.Contains(got[1].Retried, id) {
			w.Errorf("the node of the lost attempt is told %+v and %+v", got[0], got[1])
		}
		w.is(journal.RunRunning, id)
		w.queueState.detector.Resume(detector.Checkpoint{Silent: map[identity.UUID]time.Duration{b.Node.UUID: detector.MaxSilence}})
		w.silence(b)
		w.live(time.Second)
		w.is(journal.RunLost, id) // Without a lease, its work may go on.
	})
}

func TestRetry_takesTheDefaultsOfItsFunction(t *testing.T) {
	inWorld(t, func(w *world) {
		r := wants(w.join("a", "job"), 2)
		r.Wants[0].Defaults = map[string]runopt.Policy{"job": {Retries: 3, Timeout: time.Minute}}
		w.add(limited(queue.Limits{Timeout: time.Hour, IsDefault: true}))
		w.add(limited(queue.Limits{Timeout: time.Hour}), retries(0, 0))
		got := w.ask(r).Assigned
		for i, want := range []runopt.Policy{{Retries: 3, Timeout: time.Minute}, {Timeout: time.Hour}} {
			if got[i].Run.Retries != want.Retries || got[i].Waiting.Limits.Timeout != want.Timeout {
				w.Errorf("run %d has %d retries and %+v, want %+v", i, got[i].Run.Retries, got[i].Waiting.Limits, want)
			}
		}
	})
}

func TestRetry_Q15NeverFollowsACancel(t *testing.T) {
	inWorld(t, func(w *world) {
		a, batch := w.join("a", "job"), identity.New()
		for _, cancel := range []func(identity.UUID) queue.Request{
			cancels,
			cancelsTree,
			func(identity.UUID) queue.Request { return cancelsAll(batch, "") },
			func(identity.UUID) queue.Request { return cancelsAll(identity.UUID{}, "alice") },
		} {
			run := w.begins(a, w.add(retries(1, 0), inBatch(batch)))
			w.ask(cancel(run.ID))
			w.newTerm()
			w.ask(w.ends(run, journal.RunFailed))
			w.is(journal.RunFailed, run.ID)

			run = w.begins(a, w.add(retries(1, 0), inBatch(batch)))
			w.round(w.ends(run, journal.RunFailed), cancel(run.ID))
			w.is(journal.RunCanceled, run.ID)
		}
		w.pass(2 * keepMarker)
		if s := w.queueState; len(s.retries.templates)+len(s.markers.byKey)+s.memory() > 0 {
			w.Errorf("it keeps %v, %v and %d bytes", s.retries.templates, s.markers, s.memory())
		}
	})
}

// backup returns a function that restores the store as it is now.
func (w *world) backup() (restore func()) {
	saved := maps.Clone(w.entries)
	return func() {
		clear(w.entries)
		for _, e := range saved {
			if e.IsOpen() {
				e = e.Held()
			}
			w.put(e)
		}
		w.newTerm()
	}
}

func TestRetry_Q7AfterARestoreNeitherRepeatsNorStopsALaterAttempt(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		id := w.add(retries(2, 0))
		failure := w.ends(w.begins(a, id), journal.RunFailed)
		restoreFirst := w.backup()
		w.ask(failure)
		restorePause := w.backup()
		w.pass(time.Minute)
		second := w.begins(a, id)

		restorePause()
		if over := w.ask(renews(second)).Over; over != nil {
			w.Error("the second attempt loses its lease")
		}
		restoreFirst()
		w.ask(w.ends(second, journal.RunOK))
		if got := w.run(id).Attempt; got != 2 {
			w.Errorf("the run has ended in attempt %d, want 2", got)
		}
		restoreFirst()
		w.ask(failure)
		w.pass(time.Minute)
		w.takes(a)
		w.ask(queue.Release{Run: id})
		w.takes(a, id)
	})
}

func TestRetry_keepsItsRoomInTheQueue(t *testing.T) {
	inWorld(t, func(w *world) {
		run := w.begins(w.join("a", "job"), w.add(retries(maxAttempts, 0)))
		w.newTerm()
		w.room = entryCost * 3 / 2
		w.expect(queue.Full, start())
		w.ask(cancels(run.ID))
		w.ask(w.ends(run, journal.RunCanceled))
		w.add()
	})
}

// loses says that the node of r has ended.
func loses(r journal.Run) queue.Request {
	return &queue.Loss{Node: r.Node.UUID, How: "has ended"}
}

// Such a run may have succeeded since the backup.
func TestRetry_Q14SkipsARunThatIsLostOnlyByABackup(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*world, journal.Run){
		"its node ends":  func(w *world, r journal.Run) { w.ask(loses(r)) },
		"its lease ends": func(w *world, r journal.Run) { w.live(r.LostAfter + detector.Margin + time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.add(retries(1, runopt.OnLost), withLease)
				run := w.takesWith(w.join("a", "job"), withShim)
				w.tells(w.report(run, journal.RunRunning))
				w.pass(maintainEvery)
				restore := w.backup()
				lose(w, run)
				w.is(journal.RunQueued, run.ID)

				restore()
				lose(w, run)
				w.is(journal.RunLost, run.ID)
			})
		})
	}
}

func TestRetry_Q9RemovesTheRequestAfterAnEarlySuccess(t *testing.T) {
	inWorld(t, func(w *world) {
		run := w.begins(w.join("a", "job"), w.add(retries(1, 0), w.withPart))
		w.hasParts(1)
		w.ask(w.ends(run, journal.RunOK))
		w.hasParts(0)
	})
}

func TestRetry_costsNoReadAfterASuccess(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		id := w.add(retries(2, 0), w.withPart)
		success := w.ends(w.takes(a, id)[0], journal.RunOK)
		before := w.reads
		if retried := w.ask(success).Retried; len(retried) > 0 || w.reads != before {
			w.Errorf("%v are retried after %d reads, want neither", retried, w.reads-before)
		}
		w.is(journal.RunOK, id)
		w.hasParts(0)
	})
}

func TestRetry_Q15NeverFollowsACancelThatIsKeptForItsNode(t *testing.T) {
	inWorld(t, func(w *world) {
		a, omar := w.join("a", "job"), identity.ActorID{Name: "omar", UUID: identity.New()}
		isWork := func(a *queue.Add) { a.Waiting.Kind = runopt.Work }
		for how, end := range map[string]func(journal.Run) queue.Request{
			"loss":          loses,
			"reported loss": func(r journal.Run) queue.Request { r.Ended = time.Now(); return w.ends(r, journal.RunLost) },
			"drain":         func(r journal.Run) queue.Request { r.Drained = true; return w.ends(r, journal.RunCanceled) },
		} {
			for _, n := range []int{0, 1} {
				options := []option{isWork, retries(1, 0)}[:1+n]
				run := w.begins(a, w.add(options...))
				c := &queue.Cancel{ID: identity.New(), Run: run.ID, By: omar}
				w.keeps(c, run.Node)
				w.ask(end(run))
				if r := w.run(run.ID); !r.IsOver() || r.Canceller != omar || r.Drained {
					w.Fatalf("after a %s with %d retries, the run is %s", how, n, r.Verdict())
				}
			}
		}
	})
}

func TestRetry_Q15NeverFollowsAReplacementWhoseRunIsGone(t *testing.T) {
	inWorld(t, func(w *world) {
		run := w.begins(w.join("a", "job"), w.add(inGroup, retries(1, runopt.OnLost)))
		w.ask(cancels(w.add(inGroup, func(a *queue.Add) { a.Waiting.Replace = true })))
		w.newTerm()
		w.ask(loses(run))
		w.is(journal.RunLost, run.ID)
	})
}
