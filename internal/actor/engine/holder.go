package engine

import (
	"context"
	"fmt"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/observe"
)

// What holds a name need not be in the registry: an entity may still start, and a singleton needs no actor. The
// registrars know its node, and the monitor of that node knows the id of its term, which a Kill can name.

// Holder returns the identity under which a node holds name. The error matches [fault.ErrNotFound] if none is known to.
func (n *Node) Holder(ctx context.Context, name string) (id identity.ActorID, err error) {
	if t := n.terms.named(name); t != nil {
		return *t.id, nil
	}
	holding, err := n.Leases.Ask(ctx, name)
	if err != nil {
		return id, fmt.Errorf("%w: no actor is called %q, but %s", fault.ErrUnreachable, name, err.Error())
	}
	id = identity.ActorID{Name: name, Node: holding.Holder}
	if id.Node == (identity.NodeID{}) {
		return id, fault.ErrNotFound
	}
	uuid, _, err := n.Call(ctx, &Call{Actor: id, Endpoint: observe.HolderEndpoint, Arg: []byte(name)})
	switch {
	case err != nil:
		return id, fmt.Errorf("ask node %v, which holds the name %q: %w", id.Node, name, err)
	case len(uuid) != len(id.UUID):
		return id, fault.ErrNotFound
	}
	id.UUID = identity.UUID(uuid)
	return id, nil
}

// serveHolder is the endpoint [observe.HolderEndpoint].
func (tt *termTable) serveHolder(_ context.Context, _ driver.Peer, name []byte) ([]byte, error) {
	if t := tt.named(string(name)); t != nil {
		return t.id.UUID[:], nil
	}
	return []byte{0}, nil
}

// dismiss cancels all that runs in t with c. It returns errEnded if t was canceled before.
func (t *Term) dismiss(c *fault.Canceled) error {
	t.mu.Lock()
	owner, isFirst := t.owner, !t.isDismissed && t.ctx.Err() == nil
	t.isDismissed = t.isDismissed || isFirst
	t.mu.Unlock()
	if !isFirst {
		return errEnded
	}
	c.Source, c.Path = *t.id, nil
	t.node.Observer.RecordActor(*t.id, c, 0)
	if owner != nil {
		owner.Ended(c)
		return nil
	}
	t.stop(c)
	t.cancel(c)
	return nil
}
