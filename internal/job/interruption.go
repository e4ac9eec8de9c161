package job

import (
	"errors"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// IsInterruption reports whether err, with which the work of actor has ended, comes from a drain, a lost link or a failure
// beside that work, or beside work that it has called. Then the work is not at fault, and nobody has asked to cancel it.
func IsInterruption(err error, actor identity.ActorID) bool {
	if c, _ := fault.Cancellation(err); c != nil {
		return isUnasked(c) && !IsOwnCancel(c)
	}
	if errors.As(err, new(*cluster.LinkLost)) || errors.Is(err, cluster.ErrUnreachable) {
		return true
	}
	remote, ok := errors.AsType[*cluster.RemoteError](err)
	if !ok {
		return false
	}
	if len(remote.Members) > 0 { // A failure is often joined with the cancels that it has caused.
		return !slices.ContainsFunc(remote.Members, func(member error) bool { return !IsInterruption(member, actor) })
	}
	isRefusedByStop := errors.Is(remote, cluster.ErrDraining) || errors.Is(remote, cluster.ErrClosed)
	return isRefusedByStop && remote.Source.UUID != actor.UUID
}

// isUnasked reports whether no request has begun c.
func isUnasked(c *cluster.Canceled) bool {
	first := c.Origin()
	// A node that stops cancels its pools as a program would.
	return first.Indirect || errors.Is(first, cluster.ErrMoved) || errors.Is(first.Cause, cluster.ErrClosed)
}

// IsOwnCancel reports whether a handler has returned the cancel of a ctx that it has made itself, as errgroup does.
func IsOwnCancel(c *cluster.Canceled) bool {
	first := c.Origin()
	return first.Indirect && first.Cause == nil && first.Canceller.UUID == c.Source.UUID
}
