package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
)

// RepeatFor is how long an unconfirmed start is repeated, unless its caller stops waiting sooner.
const RepeatFor = time.Minute

// A TryResult says what one try to start a run has shown.
type TryResult uint8

// The results of a try.
const (
	// TryFinal decides the start: the run exists, or no try can succeed.
	TryFinal TryResult = iota
	// TryRefused has started nothing, but says nothing about earlier tries.
	TryRefused
	// TryUnconfirmed has got no answer, so the run may exist.
	TryUnconfirmed
)

// RepeatStart calls try, with a pause between calls, until it is known whether a run has started or ctx is done. All
// tries must use the same id or key, so that they start at most one run.
//
// A refusal normally ends the start. After an unconfirmed try it does not, because that try may still arrive and start
// the run. RepeatStart then goes on for [RepeatFor]. If no try is final by then, it returns the error of the first
// unconfirmed one, so that the caller does not conclude that there is no run.
func RepeatStart(ctx context.Context, pause time.Duration, try func() (TryResult, error)) error {
	var unconfirmed error
	var deadline time.Time
	for {
		result, err := try()
		if result == TryFinal || result == TryRefused && unconfirmed == nil {
			return err
		}
		if result == TryUnconfirmed && unconfirmed == nil {
			unconfirmed, deadline = err, time.Now().Add(RepeatFor)
		}
		if time.Now().After(deadline) || sleep.For(ctx, pause) != nil {
			return cmp.Or(unconfirmed, err)
		}
	}
}

// An UnconfirmedError says that a run was sent to the registrars or a manager whose answer has not arrived.
// The run may exist.
type UnconfirmedError struct {
	ID  identity.UUID
	Err error
}

// Error names the run.
func (e *UnconfirmedError) Error() string {
	return fmt.Sprintf("run %v may exist: %v", e.ID, e.Err)
}

// Unwrap returns the reason, such as a [*cluster.LinkLost], marked so that nobody takes it for a refusal.
func (e *UnconfirmedError) Unwrap() error { return job.Uncertain(e.Err) }

// isUnconfirmed reports whether a start has failed in such a way that its run may exist.
func isUnconfirmed(err error) bool { return errors.As(err, new(*UnconfirmedError)) }
