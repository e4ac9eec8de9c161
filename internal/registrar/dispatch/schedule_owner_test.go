package dispatch

import (
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

// declaresFor has the node of a declare the hourly schedule s for owner.
func (w *world) declaresFor(a identity.ActorID, owner, overlap string) {
	all := []queue.Schedule{*putsSchedule("s", overlap, by(owner)).Put}
	w.ask(queue.Declare{Schedules: &queue.Declared{Node: a.Node, Pools: map[string][]queue.Schedule{"farm": all}}})
}

// onlyScheduleOf returns the cluster's only schedule, which must be that of owner.
func (w *world) onlyScheduleOf(owner string) queue.ScheduleState {
	w.Helper()
	all := w.ask(&queue.ScheduleRequest{Action: queue.ListSchedules}).Schedules
	if len(all) != 1 || all[0].Owner != owner {
		w.Fatalf("the schedules are %+v, want one of %s", all, owner)
	}
	return all[0]
}

func TestSchedule_S8MovesWithItsPause(t *testing.T) {
	for name, c := range map[string]struct{ before, during, after string }{
		"gains":   {"app:farm", "alice", "alice"},
		"changes": {"alice", "alice", "bob"},
		"loses":   {"alice", "alice", "app:farm"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				old, updated := w.join("old", "job"), w.join("updated", "job")
				w.declaresFor(old, c.before, cron.Skip)
				pause := onSchedule(queue.PauseSchedule)
				pause.Key.Owner = c.before
				w.expect(0, pause)
				for range 2 {
					w.newTerm()
					w.declaresFor(updated, c.after, cron.Skip)
					w.onlyScheduleOf(c.during)
					w.declaresFor(old, c.before, cron.Skip)
					w.onlyScheduleOf(c.during)
				}
				w.leave(old)
				w.newTerm()
				if !w.onlyScheduleOf(c.after).Paused {
					w.Error("the schedule has lost its pause")
				}
			})
		})
	}
}

func TestSchedule_S8TicksOnceAfterTheRunOfItsFormerOwner(t *testing.T) {
	for _, overlap := range []string{cron.Wait, cron.Replace} {
		t.Run(overlap, func(t *testing.T) {
			inWorld(t, func(w *world) {
				a := w.join("a", "job")
				w.declaresFor(a, "alice", overlap)
				w.onlyScheduleOf("alice")
				w.pass(time.Hour)
				first := w.takes(a, w.schedule().LastRun)[0]
				w.declaresFor(a, "bob", overlap)
				w.onlyScheduleOf("bob")
				w.pass(time.Hour)
				w.hasTicks(1)
				if got := len(w.notice(a).Cancels) > 0; got != (overlap == cron.Replace) {
					w.Errorf("the first run is canceled: %v", got)
				}
				w.ask(w.ends(first, journal.RunOK))
				w.live(3 * maintainEvery)
				w.hasTicks(1, 2)
				if got := w.entries[w.onlyScheduleOf("bob").LastRun].Record.Run.By; got != "bob" {
					w.Errorf("the second run belongs to %s, want bob", got)
				}
			})
		})
	}
}

func TestSchedule_S8CancelsTheRunOfItsFormerOwnerOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		spans := tracetest.NewSpanRecorder()
		w.cfg.Traces = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
		w.newTerm()
		a := w.join("a", "job")
		w.declaresFor(a, "alice", cron.Replace)
		w.onlyScheduleOf("alice")
		w.pass(time.Hour)
		w.takes(a, w.schedule().LastRun)
		w.declaresFor(a, "bob", cron.Replace)
		w.onlyScheduleOf("bob")
		w.pass(time.Hour)
		w.live(3 * maintainEvery) // The tick is tried again while the job ends.
		if got := len(spans.Ended()); got != 1 {
			w.Errorf("the traces show %d cancels, want 1", got)
		}
	})
}

func TestSchedule_S4CanceledJobsCannotStartItAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.expect(0, putsSchedule("s", ""))
		canceled := w.takes(a, w.add())[0]
		w.ask(cancelsAll(identity.UUID{}, "alice"))
		later := w.add()
		for _, r := range []*queue.ScheduleRequest{putsSchedule("new", ""), onSchedule(queue.ResumeSchedule), onSchedule(queue.RunSchedule)} {
			r.By, r.Job = "alice", journal.Lineage("").With(canceled.ID)
			w.expect(queue.Stopped, r)
			r.Job = journal.Lineage("").With(later)
			w.expect(0, r)
		}
	})
}
