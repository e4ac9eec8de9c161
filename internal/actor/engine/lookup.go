package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/door"
)

// LookUp returns the result of find, which asks the registry of n for name. An entity takes calls before the registrars
// have it. So before LookUp says that there is none, it asks the voters which node holds the name, and then that node.
func LookUp[T any](ctx context.Context, n *Node, name string, find func(context.Context, string) (T, error)) (T, error) {
	found, err := find(ctx, name)
	if !errors.Is(err, fault.ErrNotFound) || !actorname.IsEntity(name) {
		return found, err
	}
	holding, unanswered := n.Leases.Ask(ctx, name)
	if ctx.Err() != nil {
		return found, context.Cause(ctx)
	}
	if unanswered != nil {
		if found, err = find(ctx, name); errors.Is(err, fault.ErrNotFound) { // The registration may have arrived meanwhile.
			err = fmt.Errorf("%w: no actor is called %q, but %s", fault.ErrUnreachable, name, unanswered.Error())
		}
		return found, err
	}
	if holding.Holder == (identity.NodeID{}) {
		return found, err
	}
	err = n.Registry.Internal(door.Key{}).FindAgain(ctx, name, holding.Holder.UUID, func() (err error) {
		found, err = find(ctx, name)
		return err
	})
	return found, err
}

// liveEntity returns the entity of n with that id, or zero. With it, a search by id does not depend on the registration.
func (n *Node) liveEntity(id identity.UUID) identity.ActorID {
	if a := n.Actor(id); a != nil && a.isEntity() && !a.IsEnding() {
		return a.ID
	}
	return identity.ActorID{}
}
