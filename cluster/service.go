package cluster

import (
	"fmt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/engine"
)

// Offer adds a service to this node: endpoints that belong to the node itself, such as those that
// report on its work. Unlike an actor, a service is not registered, so gateways and commands cannot
// call it by its name. It cannot be canceled, and it still answers while the node drains or is full.
// It ends when the node closes. A node has at most one service of a name.
func (d nodeDoor) Offer(name string, endpoints ...Endpoint) error {
	if err := d.node.engine.Provide(name, plain(endpoints)); err != nil {
		return fmt.Errorf("offer %q: %w", name, err)
	}
	return nil
}

// Service returns a handle on the service of that name on a node, see [nodeDoor.Offer]. If the node has
// no such service, calls fail with [ErrNotFound].
func (d nodeDoor) Service(node identity.NodeID, name string) *Portal {
	return d.node.Portal(engine.ServiceID(node, name))
}
