package manager

import (
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// How many bytes are kept of the text of an error, and of its stack trace.
const (
	// Limit (history): Message and stack trace of a failed run: {bytes} and {maxStack bytes}. The middle is left out.
	maxText  = 8 << 10
	maxStack = 32 << 10
)

// setOutcome fills in the outcome of work that has ended with err. It returns the id of its cancel, if any. e.Exit is
// nil unless the work was a program that exited.
func setOutcome(e *runs.End, err error) (wave identity.UUID) {
	r := &e.Run
	remote, isRemote := errors.AsType[*cluster.RemoteError](err)
	_, isLost := errors.AsType[*cluster.LinkLost](err)
	_, isLate := errors.AsType[timeoutError](err)
	if e.Exit != nil {
		r.Exit = new(int(e.Exit.Status))
	}
	switch c, _ := fault.Cancellation(err); {
	case err == nil && e.Exit != nil && e.Exit.Status != 0:
		r.State, r.Reason = journal.RunFailed, fmt.Sprintf("exit status %d", e.Exit.Status)
	case err == nil && e.Exit != nil: // The program has succeeded, possibly with a warning.
		r.State, r.Reason = journal.RunOK, e.Exit.Warning()
	case err == nil:
		r.State = journal.RunOK
	// The run went too long without contact to the registrars, or the node stopped without seeing the work end.
	case errors.As(err, new(*leaseError)), errors.Is(err, errAbandoned):
		r.State, r.Reason = journal.RunLost, err.Error()
	case isLate:
		// This comes before the cancel, because a timeout also cancels the work.
		r.State, r.Reason = journal.RunDeadline, err.Error()
	case c != nil:
		first := c.Origin() // Name who began the cancel, not who passed it on.
		r.State = journal.RunCanceled
		r.Canceller = first.Canceller
		r.Reason = first.Reason()
		wave = c.Wave
	// The actor itself returned the error.
	case isRemote:
		r.State, r.Reason = journal.RunFailed, err.Error()
		e.Source = remote.Source.String()
		e.ErrorType = remote.Type
		e.Stack = job.CutMiddle(remote.Stack, maxStack)
	case isLost:
		r.State, r.Reason = journal.RunLost, err.Error()
	default:
		r.State, r.Reason = journal.RunFailed, err.Error()
	}
	r.Reason = job.CutMiddle(r.Reason, maxText)
	return wave
}
