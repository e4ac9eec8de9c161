package job

import (
	"context"
	"errors"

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
	remote, isRemote := errors.AsType[*cluster.RemoteError](err)
	if isRemote && len(remote.Members) > 0 { // This comes first, because err matches all that any member matches.
		return areInterruptions(remote.Members, actor)
	}
	if errors.As(err, new(*cluster.LinkLost)) || errors.Is(err, cluster.ErrUnreachable) {
		return true
	}
	if !isRemote {
		return false
	}
	isRefusedByStop := errors.Is(remote, cluster.ErrDraining) || errors.Is(remote, cluster.ErrClosed)
	return isRefusedByStop && remote.Source.UUID != actor.UUID
}

// areInterruptions reports whether the members of a joined failure have an interruption, and no failure of their own.
func areInterruptions(members []error, actor identity.ActorID) (hasOne bool) {
	for _, member := range members {
		c, _ := fault.Cancellation(member)
		isOwnCancel := c != nil && (c.Origin().Canceller.UUID == actor.UUID || IsOwnCancel(c))
		// An interruption is often joined with the cancels that it has caused, or with the deadline that has ended a wait.
		isEffect := isOwnCancel || errors.Is(member, context.DeadlineExceeded)
		if IsInterruption(member, actor) {
			hasOne = true
		} else if !isEffect {
			return false
		}
	}
	return hasOne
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
