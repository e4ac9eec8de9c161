package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

func TestSchedule_S7CountsFailuresSinceItsLastSuccess(t *testing.T) {
	inWorld(t, func(w *world) {
		want := func(after string, failures, failing int) {
			w.Helper()
			s, all := w.schedule(), w.status().Schedules
			if s.Failures != failures || all.Count != failing || len(all.Named) != failing {
				w.Fatalf("after %s: %d failures and %+v, want %d and %d failing", after, s.Failures, all, failures, failing)
			}
		}
		a := w.join("a", "job")
		w.expect(0, putsSchedule("s", cron.Skip))
		for _, step := range []struct {
			state             string
			failures, failing int
		}{
			{journal.RunFailed, 1, 0},
			{journal.RunOK, 0, 0},
			{journal.RunLost, 1, 0},
			{journal.RunCanceled, 1, 0},
			{journal.RunDeadline, 2, 1},
		} {
			w.pass(time.Hour)
			run := w.takes(a, w.schedule().LastRun)[0]
			w.pass(time.Second)
			w.put(w.report(run, step.state)) // No dispatcher sees the report.
			for range 2 {
				w.newTerm()
				w.pass(time.Second)
				want(step.state, step.failures, step.failing)
			}
		}
		w.expect(0, putsSchedule("s", cron.Skip))
		want("it is added again", 2, 1)
		w.expect(0, onSchedule(queue.PauseSchedule))
		want("a pause", 2, 0)
		w.expect(0, onSchedule(queue.ResumeSchedule))
		want("its end", 2, 1)
		w.expect(0, onSchedule(queue.RemoveSchedule))
		want("the removal", 0, 0)
	})
}

func TestSchedule_S7CountsARunOnceIfItsRequestIsRepeated(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.expect(0, putsSchedule("s", cron.Skip))
		request := onSchedule(queue.RunSchedule)
		w.expect(0, request)
		w.ask(w.ends(w.begins(a, request.ID), journal.RunFailed))
		w.pass(maintainEvery)
		w.expect(0, request)
		w.pass(maintainEvery)
		if got := w.schedule().Failures; got != 1 {
			w.Errorf("the schedule has %d failures, want 1", got)
		}
	})
}

// withRemovedRuns gives a schedule n runs that the history has removed before they were counted.
func withRemovedRuns(n int) func(*scheduleData) {
	return func(d *scheduleData) {
		for range n {
			d.Uncounted = append(d.Uncounted, identity.New())
		}
	}
}

// hasCountedAllRuns checks that a new term finds no run of a schedule to count, and no failure.
func (w *world) hasCountedAllRuns() {
	w.Helper()
	w.newTerm()
	w.readIDs = 0
	w.pass(maintainEvery)
	if w.readIDs != 0 {
		w.Errorf("%d runs are left to count", w.readIDs)
	}
	for _, s := range w.lists("", queue.ScheduleFilter{}) {
		if s.Failures != 0 {
			w.Errorf("the schedule %s has %d failures, want none", s.Name, s.Failures)
		}
	}
}
