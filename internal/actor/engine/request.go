package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// A request is work that this node does for a client that is not an actor. Other nodes can cancel it by its ID,
// even while it has no context open.
type request struct {
	id   identity.ActorID // The identity under which the work opens contexts.
	ctx  context.Context  // The ctx in which the work runs.
	stop context.CancelCauseFunc
}

// cancelRequest cancels the ctx of r with c. It returns ErrEnding if that was done before.
func (n *Node) cancelRequest(r *request, c *fault.Canceled) error {
	c.Source, c.Path = r.id, nil // The request is what c cancels, and c has not been relayed from here yet.
	// A ctx keeps its first cause, so the cause shows whether this cancel was the first.
	r.stop(c)
	if !errors.Is(context.Cause(r.ctx), c) {
		return ErrEnding
	}
	n.Observer.RecordRequest(r.id, c)
	return nil
}

// BeginRequest registers a request until end is called. Code in the returned ctx acts under name and uuid, and a cancel
// of uuid cancels that ctx. So does end.
func (n *Node) BeginRequest(ctx context.Context, name string, uuid identity.UUID) (_ context.Context, end func(), err error) {
	r := &request{id: identity.ActorID{Name: name, UUID: uuid, Node: n.ID.Node}}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.requests[uuid] != nil || n.actors[uuid] != nil { // A Kill names its target by the UUID alone.
		return nil, nil, fmt.Errorf("%w: the id %v is in use", fault.ErrMisuse, uuid)
	}
	r.ctx, r.stop = context.WithCancelCause(n.As(ctx, name, uuid))
	n.requests[uuid] = r
	return r.ctx, func() {
		n.mu.Lock()
		if n.requests[uuid] == r { // If end is called twice, uuid may belong to a newer request.
			delete(n.requests, uuid)
		}
		n.mu.Unlock()
		r.stop(nil)
	}, nil
}

// runningRequests returns an event for each request that can be canceled on this node, with the context that it has
// open, if any. It implements [journal.Node].Requests.
func (n *Node) runningRequests() []journal.Event {
	n.mu.RLock()
	hasRequests := len(n.requests) > 0
	n.mu.RUnlock()
	if !hasRequests { // Most nodes have none, and need not walk their contexts.
		return nil
	}
	opened := make(map[identity.UUID]*driver.Parent) // By opener.
	for _, s := range n.Links.allParents() {
		if !s.Trail().IsQuiet() {
			opened[s.Me().UUID] = s
		}
	}
	n.mu.RLock()
	defer n.mu.RUnlock()
	all := make([]journal.Event, 0, len(n.requests))
	for id, r := range n.requests {
		// Peer names the opener, which is the request itself. If the request has a context open, Opener is set and Peer
		// names the actor that does the work instead.
		e := journal.Event{Kind: journal.ContextOpened, Actor: r.id, Peer: r.id}
		if s := opened[id]; s != nil {
			e.Opener = true
			e.Peer = s.Peer()
			e.Endpoint = s.Endpoint()
		}
		all = append(all, e)
	}
	return all
}

// isUnlisted implements [journal.Node].IsService. Lists of work leave out the services of this node, and a request for
// which they show a context that has another opener.
func (n *Node) isUnlisted(a identity.ActorID) bool {
	if a.UUID == ServiceID(n.ID.Node, a.Name).UUID {
		return true
	}
	n.mu.RLock()
	r := n.requests[a.UUID]
	n.mu.RUnlock()
	if r == nil {
		return false
	}
	job := work.RequestOf(r.ctx)
	return job != nil && job.IsAssigned.Load()
}

// callees implements [journal.Node].Callees.
func (n *Node) callees(id identity.UUID) []identity.UUID {
	nodes := make(map[identity.UUID]bool)
	for _, s := range n.Links.allParents() {
		if s.ID() == id || s.Me().UUID == id {
			nodes[s.Peer().Node.UUID] = true
		}
	}
	return slices.Collect(maps.Keys(nodes))
}
