package engine

import (
	"errors"
	"fmt"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
)

// errRepeated says that a context with this ID has been opened before.
var errRepeated = errors.New("opened before")

// handleOpening starts the endpoint for an Open or Call from another node, or sends a refusal. It retries if
// the link is retired meanwhile.
func (n *Node) handleOpening(from identity.UUID, msg *actorcontext.Message) {
	err := checkCaller(from, msg.Caller)
	for err == nil {
		l := n.Links.Link(msg.Caller.Node)
		l.recordFrame()
		if err = n.accept(l, msg); !errors.Is(err, errStale) {
			break
		}
		err = nil // Try again with a new link.
	}
	switch {
	case errors.Is(err, errRepeated): // The context that was opened first goes on.
		n.Count.Late.Add(1)
	case err != nil:
		n.refuseOpening(from, msg, err)
	}
}

// accept starts the endpoint for an opening from another node, or returns a typed error that says why it is
// refused. It does not block.
func (n *Node) accept(l *Link, msg *actorcontext.Message) error {
	a, s, e, err := n.prepare(l, msg, nil)
	if err != nil {
		return err
	}
	// The opener of a late opening may have given up; see late.go. Born is the time of arrival.
	if l.clock.isLate(s.Trail().Born, msg, n.lateAfter) {
		e = n.Links.withConfirmation(l, s, e)
	}
	return n.launch(l, a, s, e, mailbox.FromWire(msg.Turns), msg.Payload)
}

// prepare finds the endpoint that msg opens and creates the child's side. localPeer is the opener's side if
// that is on this node, and otherwise nil.
func (n *Node) prepare(l *Link, msg *actorcontext.Message, localPeer *driver.Parent) (*Actor, *driver.Child, *driver.Endpoint, error) {
	a, e, err := n.target(msg)
	// Local openers are exempt, because running work may go on during a drain. ErrDraining replaces any error of
	// target, so that the opener tries another actor.
	if localPeer == nil && n.refuses(l, msg, a) {
		err = fault.ErrDraining
	}
	if err != nil {
		return nil, nil, e, err
	}
	s, err := driver.NewChild(n.Host, l, a, a.series, e, msg, localPeer)
	s.Trail().IsService = a.isService
	return a, s, e, err
}

// launch enters the child's side s into the tables and starts the endpoint e with arg. It fails if the node is full or
// closed, if l does not take s, or if the actor a has ended. It then releases s, and the caller must tell
// the opener or try again. chain holds the turns that wait for the opener, and may be nil.
func (n *Node) launch(l *Link, a *Actor, s *driver.Child, e *driver.Endpoint, chain *mailbox.Turn, arg []byte) error {
	var err error
	// The slot is taken before the check, so that concurrent openings cannot all get the last one.
	if tasks := n.acquireSlot(a, s); tasks > int64(n.Cfg.MaxTasks) && !n.hasReserve(s.Me(), tasks) {
		err = fmt.Errorf("%w: node %v runs %d tasks", fault.ErrBusy, n.ID, tasks-1)
	} else {
		err = n.Links.add(l, &s.Side, nil)
	}
	if err == nil && !s.Begin() { // The actor was canceled after prepare found it.
		l.remove(&s.Side)
		err = actorNotFound(s.Me().UUID)
	}
	if err != nil {
		s.Refuse(err)
		return err
	}
	n.Observer.Meter.Running(s.Trail())
	j := job{e, s, mailbox.New(e.Mailbox, chain, a, &s.Trail().About.Peer, e.Name), arg}
	if slot := n.Slots.claim(a, s); slot != nil {
		slot.run(j)
	} else if !a.term.holdBack(j, s, chain) {
		n.workers.run(j)
	}
	return nil
}

// refuses reports whether msg, from another node, may not open anything on a: because this node
// drains or closes, or because a is reserved for its owner. a may be nil.
func (n *Node) refuses(l *Link, msg *actorcontext.Message, a *Actor) bool {
	if a != nil && a.servesDuringDrain() && !n.closed.Load() {
		return false
	}
	if !n.isLeaving() {
		if a == nil { // The caller reports that the actor is not found.
			return false
		}
		if only := a.only.Load(); only == nil || *only == l.id.UUID {
			return false
		}
	}
	// If the side exists, msg is a duplicate. A refusal would end the context that was opened first.
	return l.find(sideKey{msg.Context, actorcontext.Child}) == nil
}

// servesDuringDrain reports whether other nodes may open a while its node drains. They may need a service to end work.
// For an actor of a term, the gate of that term decides, unless the actor is reserved for its owner.
func (a *Actor) servesDuringDrain() bool {
	return a.isService || a.term != nil && a.only.Load() == nil
}

// target returns the actor and the endpoint that msg opens. Openers recognize its errors by their texts, which must not
// change; see nodeRefusal. If only the endpoint is missing or of the wrong kind, a is nil, too.
func (n *Node) target(msg *actorcontext.Message) (a *Actor, e *driver.Endpoint, err error) {
	if msg.Endpoint == batchEndpoint && msg.Kind == actorcontext.Call {
		return n.batchTarget(msg)
	}
	if e = n.monitor.actor.endpoint(msg.Endpoint); e != nil && (e.Func != nil) == (msg.Kind == actorcontext.Call) {
		return n.monitor.actor, e, nil
	}
	if a = n.Actor(msg.Target); a == nil {
		if name := n.Topics.entryName(msg.Target); name != "" { // It stays listed, so a job would try it again and again.
			return nil, e, n.NewActor(name, "").lacks(msg.Endpoint)
		}
		return nil, e, actorNotFound(msg.Target)
	}
	e = a.endpoint(msg.Endpoint)
	switch {
	case e == nil:
		return nil, e, a.lacks(msg.Endpoint)
	case e.Task == nil && msg.Kind == actorcontext.Open:
		return nil, e, fmt.Errorf("%w: %q is called, not opened", fault.ErrWrongKind, msg.Endpoint)
	case e.Func == nil && msg.Kind == actorcontext.Call:
		return nil, e, fmt.Errorf("%w: %q is opened, not called", fault.ErrWrongKind, msg.Endpoint)
	}
	return a, e, nil
}

// lacks returns the refusal of an endpoint that a does not have.
func (a *Actor) lacks(endpoint string) error {
	return fmt.Errorf("%w: actor %q declares %s, not %q", fault.ErrNoEndpoint, a.ID.Name, a.names(), endpoint)
}

// checkCaller refuses a caller that is not an actor of the node that sent the message
// (scenario B-23), or whose names are not valid ones.
func checkCaller(from identity.UUID, caller identity.ActorID) error {
	switch {
	case caller.IsZero() || caller.Node.UUID != from:
		return fmt.Errorf("%w: the caller is not of the node that asks", fault.ErrMisuse)
	case caller.UUID == from: // The caller is the node itself, not one of its actors.
		return identity.CheckName(caller.Name)
	}
	return shutdown.Join(identity.CheckName(caller.Name), identity.CheckName(caller.Node.Name))
}
