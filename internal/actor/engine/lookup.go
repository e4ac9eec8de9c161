package engine

import (
	"context"
	"errors"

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
	holding, _ := n.Leases.Ask(ctx, name) // While no voter answers, no entity starts.
	if ctx.Err() != nil {
		return found, context.Cause(ctx)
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
