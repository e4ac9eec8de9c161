package runs

import (
	"context"
	"fmt"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file finds the output of each attempt of a run.

// framesPerAttempt is how many numbers each attempt has for its frames. Nobody knows how many a lost attempt has used,
// so the next one cannot simply count on. The numbers of all attempts fit into a number of JavaScript.
const framesPerAttempt = 100_000_000_000

// attemptOf returns the number of the attempt at which run is, from 1.
func attemptOf(run *journal.Run) int { return max(run.Attempt, 1) }

// FramesBefore returns the number after which the frames of the current attempt of run begin.
func FramesBefore(run *journal.Run) uint64 { return uint64(max(run.Attempt-1, 0)) * framesPerAttempt }

// LogID returns the id under which a node keeps the output of the current attempt of run. For a run that is never
// repeated, that is its id. Otherwise each attempt gets a derived id, so that no reader mistakes the end of an attempt for the end
// of the run. So does a run whose own id may be that of another run's log.
func LogID(run *journal.Run) identity.UUID {
	// Retries is how many are allowed. Attempt counts from 1, and is 0 for a run that never allowed any.
	hasOneAttempt := run.Retries == 0 && run.Attempt <= 1 && !run.IsRepeatable
	if hasOneAttempt && !queue.MayBeLogID(run.ID) {
		return run.ID
	}
	return queue.AttemptLogID(run.ID, attemptOf(run))
}

// firstAttempt returns the number of the first attempt of run whose output a reader with view v gets.
func (v View) firstAttempt(run *journal.Run) int {
	switch {
	// The reader asks for one particular attempt.
	case v.Attempt != 0:
		return v.Attempt
	// The reader wants no output, so it starts at the current attempt.
	case v.OnlyEnd:
		return attemptOf(run)
	// The reader resumes after a frame of output. Each attempt has its own range of frame numbers.
	case v.After > 0:
		return min(int(v.After/framesPerAttempt)+1, attemptOf(run))
	// The current attempt still waits, so show the previous one, if any, which tells why the run is retried.
	case run.Begun.IsZero():
		return max(run.Attempt-1, 1)
	}
	return attemptOf(run)
}

// replayAttempt gives r the output of the earlier attempt n of run, and returns the end of that attempt.
func (a Attacher) replayAttempt(ctx context.Context, run journal.Run, n int, v View, r Reader) (End, error) {
	i := slices.IndexFunc(run.Earlier(), func(earlier journal.Attempt) bool { return earlier.Number == n })
	if i < 0 {
		const text = "run %s has no attempt %d; it has those from %d to %d"
		last := attemptOf(&run)
		return End{}, &refusalError{fmt.Sprintf(text, journal.Short(run.ID), n, last-len(run.Earlier()), last), cluster.ErrNotFound}
	}
	// The history stores each earlier attempt under a derived id, like a run that ended with that attempt.
	earlier := &run.Earlier()[i]
	end, err := a.replay(ctx, queue.AttemptID(run.ID, n), atAttempt(run, earlier), v, r)
	if err == nil && earlier.State == queue.Snoozed { // The node has logged its end before the run was queued again.
		end.Run.State, end.Run.Reason = earlier.State, earlier.Reason
	}
	return end, err
}

// atAttempt returns run as it would be if a had been its last attempt. An attempt does not record the actor's instance,
// the canceller or the progress, so these are cleared.
func atAttempt(run journal.Run, a *journal.Attempt) journal.Run {
	run.Attempt, run.Attempts = a.Number, nil
	run.Node, run.Actor = a.Node, identity.ActorID{Name: run.Actor.Name}
	run.Begun, run.Ended = a.Begun, a.Ended
	run.State, run.Reason = a.State, a.Reason
	run.Exit, run.Drained = a.Exit, a.Drained
	run.LostByTime, run.CanceledAfter = false, ""
	run.Canceller = identity.ActorID{}
	run.Progress = nil
	return run
}
