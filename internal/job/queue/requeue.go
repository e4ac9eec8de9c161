package queue

import (
	"fmt"

	"github.com/tandem-actors/tandem/internal/journal"
)

// MaxAttempts keeps the numbers of a run's frames within those that JavaScript holds exactly, even if all retries follow.
// Limit (runs): Attempts after which a run can no longer snooze, or be requeued by a drain: {}. A further snooze fails
// the run.
const MaxAttempts = 80_000

// Snoozed is the state of an earlier attempt whose job has asked to run again later. The HTTP API has one of
// the states of a run there, and no other earlier attempt has this one.
const Snoozed = journal.RunOK

// StateName returns the state of the earlier attempt a for people.
func StateName(a *journal.Attempt) string {
	if a.State == Snoozed {
		return "snoozed"
	}
	return a.State
}

// AttemptText says for people at which attempt r is. It names a total only while a retry is left, because drains and losses
// may add attempts to a run without one.
func AttemptText(r *journal.Run) string {
	if r.Attempt > r.Retries {
		return fmt.Sprintf("attempt %d", r.Attempt)
	}
	return fmt.Sprintf("attempt %d of %d", r.Attempt, r.Retries+1)
}

// SnoozeFailure is the reason with which a node reports a snooze. The record has the state error, so it is also the
// right end of the run if the dispatcher does not queue the run again.
const SnoozeFailure = "the job has snoozed, but the run could not be queued again: " +
	"its node was lost, or the queue had no room for its large request (--history-size)"

// IsSnooze reports whether the job of the attempt end has asked to run again after end.RetryIn.
func IsSnooze(end *journal.RunRecord) bool {
	return end.RetryIn > 0 && end.Run.State == journal.RunFailed && end.Run.Reason == SnoozeFailure
}

// A Requeue gives the dispatcher back what it needs to queue a begun run again. The store has removed the request of a
// run without a retry left.
type Requeue struct {
	Run     journal.Run `cbor:"1,keyasint"`           // As in its Assignment.
	Waiting Waiting     `cbor:"2,keyasint"`           // Likewise.
	Cancel  *Cancel     `cbor:"3,keyasint,omitempty"` // It has reached the node after the end of the attempt.
}
