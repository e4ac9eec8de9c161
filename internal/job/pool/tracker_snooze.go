package pool

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// snooze records that the job wants to run again after delay. It does nothing in a call, whose tracker is nil or only
// collects output.
func (t *Tracker) snooze(delay time.Duration) {
	if t == nil || t.attempt.Number == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.facts.NoRetry, t.facts.RetryIn = false, max(delay, time.Millisecond)
	t.snoozes = true
}

// snoozed returns the error with which the ended job j tells its run of a snooze, or nil if it has asked for none. A
// cancel that was aimed at the job wins, because its run would not hear of it otherwise.
func (j *job) snoozed() error {
	t := j.tracker
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case !t.snoozes:
		return nil
	case t.isCanceledByID():
		return context.Cause(j.ctx)
	}
	return &attempt.Snooze{Delay: t.facts.RetryIn, IsInRun: true}
}
