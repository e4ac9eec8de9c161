package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/lazy"
)

// refuseOpening answers the opening msg from the node to with the error err.
func (n *Node) refuseOpening(to identity.UUID, msg *actorcontext.Message, err error) {
	n.Links.SendControl(to, &actorcontext.Message{
		Kind: actorcontext.Error, From: actorcontext.Child, Context: msg.Context, Payload: n.refusal(msg, err),
	})
}

// refusal encodes err as the reply of the actor that msg tried to open.
func (n *Node) refusal(msg *actorcontext.Message, err error) []byte {
	// If the actor is not here, its name is unknown and the node's is used.
	me := identity.ActorID{Name: n.ID.Name, UUID: msg.Target, Node: n.ID.Node}
	n.mu.RLock()
	if a := n.actors[msg.Target]; a != nil {
		me = a.ID
	}
	n.mu.RUnlock()
	return n.Marshal(err, me)
}

// actorNotFound returns the refusal for an actor that is not on this node. nodeRefusal matches its text.
func actorNotFound(actor identity.UUID) error {
	return fmt.Errorf("%w: %v is not, or not any more, on this node", fault.ErrNotFound, actor)
}

// nodeRefusal matches the texts with which a node says that an actor or an endpoint is not there, or that a call
// would wait for itself. An endpoint that has run may return the same error values in the name of the same actor.
// Nothing else tells the two apart, so these texts are part of the protocol.
var nodeRefusal = lazy.Regexp(`(?s)^(` +
	`no such actor: [-0-9a-f]{36} is not, or not any more, on this node|` +
	`no such endpoint: actor ".*" declares (none|".*"), not ".*"|` +
	`misuse: deadlock: the call would wait for itself: .*|` +
	`wrong kind of endpoint: ".*" is (called, not opened|opened, not called))$`)

// refusalErrors are the error values that can say that an actor has run nothing.
var refusalErrors = []error{fault.ErrBusy, fault.ErrDraining, fault.ErrNotFound, fault.ErrNoEndpoint, fault.ErrWrongKind}

// IsRefusal reports whether err proves that nothing has run on actor, for the reason why. See Portal.Refused of
// package cluster.
func IsRefusal(err, why error, actor identity.ActorID) bool {
	// A ranError and a cancel may wrap the refusal of another context, while this endpoint has run.
	if !errors.Is(err, why) || errors.As(err, new(ranError)) || errors.As(err, new(*fault.Canceled)) {
		return false
	}
	if remote, ok := errors.AsType[*fault.RemoteError](err); ok {
		return isRefusalOf(actor, remote, why)
	}
	if u, ok := errors.AsType[unsentError](err); ok {
		return u.actor == actor.UUID // An opening that was meant for another actor proves nothing about this one.
	}
	// err is neither remote nor unsent, so the caller has wrapped a refusal in an error of its own.
	return slices.ContainsFunc(refusalErrors, func(known error) bool { return errors.Is(why, known) })
}

// IsAnyRefusal reports whether err proves that nothing has run on actor, for whatever reason.
func IsAnyRefusal(err error, actor identity.ActorID) bool {
	isRefusal := func(why error) bool { return IsRefusal(err, why, actor) }
	return slices.ContainsFunc(refusalErrors, isRefusal) || isRefusal(fault.ErrMisuse)
}

// isRefusalOf reports whether the remote error e proves that nothing has run on actor, for the reason why. It is a
// refusal only if actor itself made it, before its task had started.
func isRefusalOf(actor identity.ActorID, e *fault.RemoteError, why error) bool {
	// Path begins with the source. If actor appears again, it has passed on the refusal of a call to itself, so one of
	// its endpoints has run.
	hasRelayed := len(e.Path) > 1 && slices.ContainsFunc(e.Path[1:], actor.Equal)
	isOwn := e.Source.Equal(actor) && !hasRelayed
	switch {
	case !isOwn || e.AfterStart || !errors.Is(e, why):
		return false
	// Endpoints may refuse with ErrBusy or ErrDraining. Only the node may refuse with the others.
	case !errors.Is(why, fault.ErrBusy) && !errors.Is(why, fault.ErrDraining):
		return nodeRefusal().MatchString(e.Message)
	}
	// A joined error may match why through a member that another actor made. One must be actor's own refusal.
	return len(e.Members) == 0 || slices.ContainsFunc(e.Members, func(member error) bool {
		own, ok := member.(*fault.RemoteError) //nolint:errorlint // A wrapped member is not the actor's own.
		return ok && isRefusalOf(actor, own, why)
	})
}

// An unsentError reports that this node failed before it sent an opening to the actor.
type unsentError struct {
	error
	actor identity.UUID
}

// Unwrap returns the reason.
func (e unsentError) Unwrap() error { return e.error }

// unsent wraps err, which kept the opening of c from being sent. If ctx is done, err is returned unchanged, so
// that the cause of ctx keeps its identity.
func unsent(ctx context.Context, c *Call, err error) error {
	if ctx.Err() != nil {
		return err
	}
	return unsentError{err, c.Actor.UUID}
}

// A ranError is an error that looks like a refusal, from a context whose endpoint may have run.
type ranError struct{ error }

// Unwrap returns the error that looks like a refusal.
func (e ranError) Unwrap() error { return e.error }

// outcome returns err, the error of a context that was opened in ctx, in a form that cannot be mistaken for a
// refusal. Callers retry refused work elsewhere, so that mistake would run the work twice.
//
// err may be the refusal of another context in two cases. If the endpoint has started, the opener's own code may have
// returned it. If ctx is done, it may be the cause of ctx. outcome wraps such an error in a ranError, which IsRefusal
// rejects. hasStarted says whether the child has sent Started; it is false for a call.
func outcome(ctx context.Context, err error, hasStarted bool) error {
	if err == nil {
		return nil
	}
	if !hasStarted && (ctx.Err() == nil || !errors.Is(err, context.Cause(ctx))) {
		return err
	}
	// Wrap err only if it would pass as the refusal of some actor. Any other error keeps its identity.
	var actor identity.ActorID
	if remote, ok := errors.AsType[*fault.RemoteError](err); ok {
		actor = remote.Source
	}
	if errors.As(err, new(unsentError)) || IsAnyRefusal(err, actor) {
		return ranError{err}
	}
	return err
}

// asNode turns a [fault.ErrBusy] of this node into a remote error whose source is the node. Otherwise, an endpoint
// that returned the error would seem to refuse its own work, although it has run.
func (n *Node) asNode(err error) error {
	if !errors.Is(err, fault.ErrBusy) {
		return err
	}
	return n.AsNode(err)
}
