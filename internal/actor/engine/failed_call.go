package engine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
)

// This file decides which failed calls of Go code reach the history; see package calls.

// A Retrier is the portal through which a user's call is made.
type Retrier interface {
	// MayRetry reports whether err is a refusal after which another actor may be asked. If none takes the work, the
	// search for one records the failure.
	MayRetry(err error) bool
}

// recordContext records the context s, whose opener gets err, unless the opener itself has ended it.
func (n *Node) recordContext(ctx context.Context, c *Call, s *driver.Parent, err error) {
	if n.LacksHistory || c.Retrier == nil || c.Retrier.MayRetry(err) {
		return
	}
	state := s.State()
	isEndedByOpener := state.Returned || !hasExpired(ctx) && ctx.Err() != nil
	_, isOverrun := errors.AsType[*fault.Overrun](state.Cause)
	switch {
	case state.Failure != nil && !state.CancelCalled:
		err = state.Failure // err may also have the text of the opener's block.
	case isOverrun:
		err = state.Cause
	case isEndedByOpener, s.HasStarted() && !hasExpired(ctx):
		return
	}
	n.record(ctx, s.Trail(), journal.Run{ID: s.ID(), Actor: c.Actor, Endpoint: c.Endpoint, Since: s.Trail().Began()}, err)
}

// RecordFailure records a call or message that has failed without a context of its own, unless ctx was canceled. actor
// may have only a name, and since may be zero.
func (n *Node) RecordFailure(ctx context.Context, actor identity.ActorID, endpoint string, since time.Time, err error) {
	if !n.LacksHistory && (ctx.Err() == nil || hasExpired(ctx)) {
		n.record(ctx, nil, journal.Run{ID: identity.New(), Actor: actor, Endpoint: endpoint, Since: since}, fault.Sane(err))
	}
}

// record completes call and reports it, unless it is internal or was only canceled. t may be nil.
func (n *Node) record(ctx context.Context, t *observe.Trail, call journal.Run, err error) {
	if n.IsClosed() || ctx.Value(calls.UnrecordedKey{}) != nil || calls.IsInternal(call.Actor.Name, call.Endpoint) {
		return
	}
	call.State = stateOf(ctx, err)
	if call.State == "" || call.Actor.UUID == ServiceID(call.Actor.Node, call.Actor.Name).UUID {
		return
	}
	call.Ended = time.Now()
	if !n.Observer.AdmitCall(&call, err) {
		return
	}
	call.Call, call.By = true, calls.By(n.Caller(ctx).Name)
	if call.Since.IsZero() || call.Since.After(call.Ended) {
		call.Since = call.Ended
	}
	// The history hides the errors of private pools only in the state failed, so a deadline must quote none.
	switch {
	case call.State != journal.RunDeadline:
		call.Reason, call.Actor = err.Error(), n.withNode(call.Actor, err)
	case t == nil:
		call.Reason = "its time was up before an actor took it"
	default:
		call.Reason = "not done before the deadline of its caller"
	}
	n.Observer.ReportCall(ctx, t, &call, err)
}

// stateOf returns the state of a call in ctx that has ended with err, or "" for a cancel.
func stateOf(ctx context.Context, err error) string {
	_, isCancel := fault.Told(err)
	_, isRemote := errors.AsType[*fault.RemoteError](err)
	switch {
	case hasExpired(ctx):
		return journal.RunDeadline
	case isCancel:
		return ""
	case isRemote: // The endpoint may return a loss or a deadline of its own calls.
		return journal.RunFailed
	case errors.As(err, new(*fault.LinkLost)), errors.Is(err, fault.ErrUnreachable):
		return journal.RunLost
	case errors.Is(err, context.DeadlineExceeded):
		return journal.RunDeadline
	}
	return journal.RunFailed
}

// hasExpired reports whether ctx has ended by its deadline. An endpoint learns of its caller's deadline by a cancel, which
// may arrive a little early.
func hasExpired(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	if !ok || ctx.Err() == nil || time.Until(deadline) > time.Second {
		return false
	}
	return errors.Is(ctx.Err(), context.DeadlineExceeded) || errors.Is(context.Cause(ctx), context.DeadlineExceeded)
}

// withNode adds the node on which err arose to an actor that has only a name. The history asks that node whether it may
// keep the text. The node stays unknown if no actor was reached.
func (n *Node) withNode(actor identity.ActorID, err error) identity.ActorID {
	if actor.Node != (identity.NodeID{}) {
		return actor
	}
	sender := n.ID
	if remote, ok := errors.AsType[*fault.RemoteError](err); ok && len(remote.Path) > 0 {
		sender = remote.Path[len(remote.Path)-1]
	} else if lost, ok := errors.AsType[*fault.LinkLost](err); ok {
		sender = identity.ActorID{Node: lost.Peer}
	}
	isRefusal := slices.ContainsFunc(refusalErrors, func(why error) bool { return errors.Is(err, why) })
	hasFailedToStart := actorname.IsEntity(actor.Name) && !isRefusal
	if sender.UUID != n.ID.UUID || hasFailedToStart {
		actor.Node = sender.Node
	}
	return actor
}
