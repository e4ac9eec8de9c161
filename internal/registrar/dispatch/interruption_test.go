package dispatch

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/detector"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// plainOfKind gives a run a kind, and the limits of a client that has set none.
func plainOfKind(kind runopt.Kind) option {
	return func(a *queue.Add) { a.Waiting.Kind, a.Waiting.Limits = kind, new(queue.Limits) }
}

// endsAs ends an attempt in that state, which for canceled is a drain. It reports whether the run waits again, and lets
// the pause pass.
func (w *world) endsAs(run journal.Run, state string) bool {
	run.Drained, run.Ended = state == journal.RunCanceled, time.Now()
	w.ask(w.ends(run, state))
	waits := w.entries[run.ID].IsWaiting()
	w.live(time.Minute)
	return waits
}

func TestWork_Q30StartsAgainOnlyAfterAnInterruption(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for kind, want := range map[runopt.Kind][]string{runopt.Work: {journal.RunCanceled, journal.RunLost}, runopt.Call: nil, runopt.NoKind: nil} {
			for _, state := range []string{journal.RunCanceled, journal.RunLost, journal.RunFailed, journal.RunDeadline, journal.RunOK} {
				run := w.begins(a, w.add(plainOfKind(kind)))
				w.newTerm()
				if got := w.endsAs(run, state); got != slices.Contains(want, state) {
					w.Errorf("kind %d, after %s: it waits again: %t", kind, state, got)
				}
				w.ask(cancels(run.ID))
			}
		}
	})
}

func TestWork_Q30OutlastsThreeLossesAndAnyNumberOfDrains(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add(plainOfKind(runopt.Work))
		for losses := 1; losses <= 4; losses++ {
			for range 2 {
				run := w.begins(a, id)
				if run.Retries != run.Attempt-1 {
					w.Errorf("attempt %d has %d retries, as if one were left for an error", run.Attempt, run.Retries)
				}
				if !w.endsAs(run, journal.RunCanceled) {
					w.Fatal("a drain has ended the run")
				}
			}
			w.newTerm()
			if got := w.endsAs(w.begins(a, id), journal.RunLost); got != (losses <= 3) {
				w.Fatalf("after %d losses, it waits again: %t", losses, got)
			}
		}
		w.is(journal.RunLost, id)
	})
}

func TestWork_Q30UsesItsRetriesForLossesAndNotForDrains(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add(plainOfKind(runopt.Work), retries(1, 0))
		for i, state := range []string{journal.RunCanceled, journal.RunLost, journal.RunCanceled, journal.RunLost} {
			if got := w.endsAs(w.begins(a, id), state); got != (i < 3) {
				w.Fatalf("after attempt %d, it waits again: %t", i+1, got)
			}
		}
	})
}

func TestWork_Q15NeverStartsAgainAfterACancel(t *testing.T) {
	inWorld(t, func(w *world) {
		run := w.begins(w.join("a", "job"), w.add(plainOfKind(runopt.Work)))
		w.ask(cancels(run.ID))
		w.newTerm()
		w.endsAs(run, journal.RunLost)
		if r := w.run(run.ID); !r.IsOver() || r.Attempts != nil {
			w.Errorf("the run is %+v, want it over in its first attempt", r)
		}
	})
}

func TestWork_Q13HasALeaseIfItIsRepeatedAndItsNodeEnforcesOne(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for i, c := range []struct {
			plan     queue.Plan
			enforces *queue.Enforcement
			want     time.Duration
		}{
			{queue.Plan{}, withShim, runopt.DefaultLostAfter},
			{queue.Plan{AtMostOnce: true}, withShim, 0},
			{queue.Plan{AtLeastOnce: new(true)}, withShim, 45 * time.Second},
			{queue.Plan{}, new(queue.Enforcement), 0},
			{queue.Plan{AtLeastOnce: new(true)}, new(queue.Enforcement), 0},
		} {
			w.add(plainOfKind(runopt.Work), withPlan(c.plan))
			if got := w.takesWith(a, c.enforces).LostAfter; got != c.want {
				w.Errorf("case %d: the lease is %v, want %v", i, got, c.want)
			}
		}
	})
}

func TestWork_Q14WithoutALeaseIsNotRepeatedForMereSilence(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add(plainOfKind(runopt.Work))
		w.begins(a, id)
		w.queueState.detector.Resume(detector.Checkpoint{Silent: map[identity.UUID]time.Duration{a.Node.UUID: detector.MaxSilence}})
		w.silence(a)
		w.live(time.Minute)
		w.is(journal.RunLost, id)
	})
}

func (w *world) notesInput(node identity.NodeID, in queue.Input) (isCurrent bool) {
	return len(w.ask(&queue.Exchange{Node: node, Input: &in}).Over) == 0
}

func TestInput_forbidsARepeatUnlessItIsOnlyItsEnd(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for _, plan := range []queue.Plan{{}, {Retries: new(2)}} {
			for _, isEmpty := range []bool{false, true} {
				id := w.add(plainOfKind(runopt.Work), withPlan(plan))
				run := w.begins(a, id)
				if !w.notesInput(a.Node, queue.Input{Run: id, Version: run.Moves, IsEmpty: isEmpty}) {
					w.Fatal("the input is refused")
				}
				w.newTerm()
				if waits := w.endsAs(run, journal.RunLost); waits != isEmpty || waits && !w.entries[id].Waiting.HasNoInput {
					w.Errorf("empty input: %t; the run is %+v with %+v", isEmpty, w.run(id), w.entries[id].Waiting)
				}
				w.ask(cancels(id))
			}
		}
	})
}

func TestInput_isRefusedForAnEarlierAttempt(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		id := w.add(plainOfKind(runopt.Work))
		first := w.begins(a, id)
		w.endsAs(first, journal.RunLost)
		second := w.begins(a, id)
		if w.notesInput(a.Node, queue.Input{Run: id, Version: first.Moves}) || w.notesInput(b.Node, queue.Input{Run: id, Version: second.Moves}) {
			w.Error("an attempt that the node does not have may take input")
		}
	})
}

func TestUnique_Q31WaitsBehindTheRunOfASilentNode(t *testing.T) {
	inWorld(t, func(w *world) {
		unique := func(a *queue.Add) { a.Record.Run.Unique = "feed" }
		a, b := w.join("a", "job"), w.join("b", "job")
		id := w.add(unique)
		run := w.begins(a, id)
		w.silence(a)
		next := w.add(unique)
		if next == id || w.add(unique) != next {
			w.Fatal("the requests have not got one new run")
		}
		w.takes(b)
		w.endsAs(run, journal.RunLost)
		w.takes(b, next)
	})
}
