package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/journal"
)

// Cancel cancels run, and returns it when its work has ended. A run that is over stays as it is. If its node does
// not answer, the error is a [*SilentError].
func (c Client) Cancel(ctx context.Context, run journal.Run, reason string) (journal.Run, error) {
	return c.CancelAs(ctx, run, Cancellation{ID: run.ID, Reason: reason, Kill: c.Kill})
}

// CancelAs is Cancel with a whole request. It follows the run if that waits again.
func (c Client) CancelAs(ctx context.Context, run journal.Run, request Cancellation) (journal.Run, error) {
	keep := func() error { return c.keep(ctx, "run "+journal.Short(run.ID), request.kept(), run.Node) }
	for !run.IsOver() {
		var unnoted error // Why the run may wait again, if its node returns it or its attempt fails.
		if run, unnoted = c.cancelInQueue(ctx, run, &request); run.IsOver() {
			break
		} else if IsStored(&run) {
			return run, unnoted
		}
		now, err := c.cancelAt(ctx, run, request)
		switch isLost := errors.As(err, new(*cluster.LinkLost)); {
		case err == nil:
			run = c.confirmEnd(ctx, now)
		case isLost && unnoted != nil:
			_ = keep() // The caller must cancel again in any case.
			return run, unnoted
		case isLost && run.IsSilent():
			return run, keep()
		case c.relocate(ctx, &run, err):
		case isLost, run.IsSilent() && run.To != identity.NodeID{}:
			return run, keep()
		case ctx.Err() != nil: // The cancel may not have arrived.
			_ = keep() // The caller has stopped waiting.
			return run, err
		default:
			return run, err
		}
	}
	if IsInDoubt(&run) {
		return run, &refusalError{fmt.Sprintf("run %s was not canceled, and may go on: %s", journal.Short(run.ID), run.Reason), cluster.ErrUnreachable}
	}
	return run, nil
}

// errMayRetry says that the cancel of a run with retries is not known to be stored.
var errMayRetry = &refusalError{"the run may be retried, because the registrars have not confirmed its cancel; cancel again later", cluster.ErrUnreachable}

// cancelInQueue sends request to the queue of the registrars if run is from there, and may still begin or be retried. It
// returns the state of run, which no longer waits there unless there is an error.
func (c Client) cancelInQueue(ctx context.Context, run journal.Run, request *Cancellation) (journal.Run, error) {
	hasBegun := !run.Begun.IsZero()
	if !run.Stored || hasBegun && !run.MayRetry() {
		return run, nil
	}
	if hasBegun && !run.IsSilent() { // Its work must not wait for a dispatcher that is away.
		var stop context.CancelFunc
		ctx, stop = context.WithTimeoutCause(ctx, headStart, errMayRetry)
		defer stop()
	}
	request.Wave = cmp.Or(request.Wave, identity.New())
	a, err := c.cancelStored(ctx, request.kept())
	switch {
	case err != nil:
		return run, err
	case a.Run == nil:
		return run, errNoRunInAnswer
	case run.IsSilent() && a.Run.Node == run.Node && !a.Run.IsOver(): // The stored state does not show that the node is silent.
		return run, nil
	}
	return *a.Run, nil
}

// cancelAt sends request to the manager of run.
func (c Client) cancelAt(ctx context.Context, run journal.Run, request Cancellation) (journal.Run, error) {
	manager := c.Node.Service(run.Node, Service)
	now, err := CancelRun.Call(ctx, manager, request)
	switch {
	case manager.Refused(err, cluster.ErrBusy):
		return Client{Node: c.Node, Kill: request.Kill}.cancelWork(ctx, run, request.Reason)
	case errors.As(err, new(*cluster.LinkLost)): // Its node may have stalled, and be back soon.
		return CancelRun.Call(ctx, manager, request)
	}
	return now, err
}

// cancelWork is Cancel for a run whose node is too busy for calls. A cancel by id needs no task on any node.
func (c Client) cancelWork(ctx context.Context, run journal.Run, reason string) (journal.Run, error) {
	if _, err := c.StopWork(ctx, run, c.Node.StopID, c.cause(reason)); err != nil && !errors.Is(err, cluster.ErrNotFound) {
		return run, err
	}
	for { // The manager learns of the end a moment after the work's node.
		if now, err := c.Find(ctx, run.ID.String()); err != nil || now.IsOver() {
			return now, err
		}
		if sleep.For(ctx, findPause) != nil {
			return run, context.Cause(ctx)
		}
	}
}
