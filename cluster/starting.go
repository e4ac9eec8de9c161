package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/entity"
)

// ErrStarting says that a node is about to start an actor of the name that was asked for, such as a pool whose
// workers load a model. Nothing has run, and the caller should try again soon.
var ErrStarting = errors.New("it is still starting")

// Starting tells the cluster that this node is about to spawn an actor of that name, until done is
// called. It is for actors that need time before they can be spawned, such as a pool whose workers load
// a model. Meanwhile the registry has an entry with the name "starting:NAME", and errors of [Node.Spread]
// match [ErrStarting].
func (d nodeDoor) Starting(ctx context.Context, name string) (done func(), err error) {
	n := d.node
	id := identity.ActorID{Name: startingName(name), UUID: identity.New(), Node: n.ID().Node}
	if err := n.engine.Registry.Register(ctx, id, nil); err != nil {
		return nil, fmt.Errorf("say that %q starts: %w", name, err)
	}
	return func() { n.engine.Registry.Deregister(id.UUID, discovery.Why{Reason: "its start is over"}) }, nil
}

// Expects reports whether an actor of that name has gone with its node within the last minute, and so may be restarting.
// For the name of an entity, it is about the nodes that have its kind.
func (d nodeDoor) Expects(ctx context.Context, name string) (bool, error) {
	if route := entity.Parse(name); route != nil {
		name = entity.HostName(route.Kind)
	}
	return d.node.engine.Registry.Expects(ctx, name)
}

// startingName returns the name of the entry for [nodeDoor.Starting]. A very long name is cut.
func startingName(name string) string {
	full := []rune("starting:" + name)
	for len(string(full)) > identity.MaxName {
		full = full[:len(full)-1]
	}
	return string(full)
}

// isStarting reports whether a node has called [nodeDoor.Starting] for that name.
func (n *Node) isStarting(ctx context.Context, name string) bool {
	_, err := n.engine.Registry.Query(ctx, startingName(name))
	return err == nil
}

// A startingError is an error about a name or an endpoint that may be there soon.
type startingError struct {
	name string
	err  error
}

func (e startingError) Error() string {
	if errors.Is(e.err, ErrNoEndpoint) {
		return fmt.Sprintf("%v; another %q is still starting", e.err, e.name)
	}
	return fmt.Sprintf("%q is still starting", e.name)
}

// Unwrap returns [ErrStarting] and what Spread would return otherwise.
func (e startingError) Unwrap() []error { return []error{ErrStarting, e.err} }
