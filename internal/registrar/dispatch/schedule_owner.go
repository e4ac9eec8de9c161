package dispatch

import (
	"context"
	"log/slog"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
	"github.com/tandem-actors/tandem/telemetry"
)

// This file has what the schedules of an app need if that app names its owner (S8).

// isDeclared reports whether any owner has a declared schedule with that name.
func (st *scheduleTable) isDeclared(name string) bool {
	for key := range st.inCode {
		if key.Name == name {
			return true
		}
	}
	return false
}

// move gives the declared schedule c to the owner of next. It keeps its note, and with that its pause, its past ticks and
// its last run. A new timing follows as for any declared schedule.
func (st *scheduleTable) move(c *schedule, next *queue.Schedule) {
	// Log: An app names another owner than before. The next runs of its schedule belong to `owner`.
	st.cfg.Logger.Info("schedule has a new owner", slog.String("schedule", c.Name), slog.String("owner", next.Owner))
	if twin := st.all[next.ScheduleKey]; twin != nil { // A store may have it under both owners.
		if c.Paused != "" {
			st.pause(twin, c.Paused)
		}
		st.remove(c)
		return
	}
	st.forget(c)
	c.Owner, c.Template = next.Owner, next.Template
	st.save(c)
}

// awaitFormerOwner refuses a run of c while last, its previous run, is open under another owner. Each owner has separate
// groups, so the two would overlap. If c replaces its runs, last is canceled. last may be nil.
func (st *scheduleTable) awaitFormerOwner(c *schedule, last *store.Entry) (refused queue.Answer) {
	if last == nil || !last.IsOpen() || isHeld(last) {
		return refused
	}
	if journal.IsOwnedBy(last.Record.Run.By, c.Owner) {
		return refused
	}
	if c.Overlap == cron.Replace {
		st.runs.replaceRun(last.ID(), c.ScheduleKey)
	}
	return refusal(queue.Full, "the schedule's last run belongs to its former owner, and must end before the next one is queued")
}

// replaceRun cancels the run id in favor of the next run of a schedule, unless its node has a cancel already.
func (s *queueState) replaceRun(id identity.UUID, by queue.ScheduleKey) {
	if a := s.assigned.of(id); a != nil && a.cancel != nil {
		return
	}
	c := &queue.Cancel{ID: identity.New(), Run: id, By: identity.ActorID{Name: by.Owner, UUID: identity.New()}, Reason: "replaced by the next run of " + by.Name}
	s.spans.begin(c, telemetry.Carrier{}, telemetry.ScopeGroup)
	s.bulk.start(&bulkChange{ids: []identity.UUID{id}, apply: func(e *store.Entry) bool {
		s.stopRun(e, c)
		return true
	}})
}

// checkScheduler refuses r if it would lead to new runs, and comes from a job that can start none itself (Q18). Such a
// job could otherwise undo the cancel of its owner's work.
func (s *queueState) checkScheduler(ctx context.Context, r *queue.ScheduleRequest) (refused queue.Answer, _ error) {
	startsRuns := r.Action == queue.PutSchedule || r.Action == queue.ResumeSchedule || r.Action == queue.RunSchedule
	callers := r.Job.IDs()
	if !startsRuns || len(callers) == 0 {
		return refused, nil
	}
	if err := s.round.read(ctx, callers); err != nil {
		return refused, err
	}
	if m := s.markers.forbidding(&journal.Run{By: r.By}, nil, callers); m != nil {
		return m.refuse(), nil
	}
	return refused, nil
}
