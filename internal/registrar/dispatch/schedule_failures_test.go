package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
	"github.com/tandem-actors/tandem/journal"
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
