package runs

import (
	"context"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// An OverdueError says that a run is canceled, but stays open because its Go handler has not returned.
type OverdueError struct {
	Run  identity.UUID
	Slow cluster.TooSlow
}

// HintOverdue says what to do after an [OverdueError].
const HintOverdue = "the run keeps its unique text and its group until then; to end it now, restart that process"

func (e *OverdueError) Error() string {
	const text = "run %s is canceled, but has not ended: its handler in %v ignores the cancel, and goes on until it returns or its process ends"
	return fmt.Sprintf(text, journal.Short(e.Run), e.Slow.Actor)
}

// Unwrap returns the [*cluster.TooSlow].
func (e *OverdueError) Unwrap() error { return &e.Slow }

// An unstoredError says that a run is overdue, and that the queue has not stored its cancel. It does not match the
// [*OverdueError], which callers take for a cancel that holds.
type unstoredError struct{ overdue, queueErr error }

func (e *unstoredError) Error() string { return fmt.Sprintf("%v; and %v", e.overdue, e.queueErr) }

// Unwrap returns the failure of the queue.
func (e *unstoredError) Unwrap() error { return e.queueErr }

// IsEnding reports whether err, which the cancel of an owner's work has returned, only says that some of it has not ended.
func IsEnding(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, new(*OverdueError))
}

// asOverdue returns an [*OverdueError] if err is the answer of a manager that run is overdue, and otherwise err.
func asOverdue(run identity.UUID, err error) error {
	remote, ok := errors.AsType[*cluster.RemoteError](err) // The call of the manager can be too slow, too.
	if !ok {
		return err
	}
	if slow, ok := errors.AsType[*cluster.TooSlow](remote); ok {
		return &OverdueError{run, *slow}
	}
	return err
}

// checkOverdue returns an [*OverdueError] if the canceled run id is still overdue. Only its node knows that for sure.
func (c Client) checkOverdue(ctx context.Context, id identity.UUID, reason string) error {
	run, err := c.Find(ctx, id.String())
	if err == nil {
		_, err = c.Cancel(ctx, run, reason)
	}
	if errors.As(err, new(*OverdueError)) {
		return err
	}
	return nil // The caller goes on waiting, and meets any other failure itself.
}
