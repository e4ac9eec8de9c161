package grant

import (
	"context"
	"slices"

	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// A job that works for the owner of its pool passes the same checks as that owner's token. Its reach, the actors in Calls,
// narrows them: code that selects or checks work by its owner also applies the reach of its ctx.

// HintOwner says how a job gets more rights than those to the work that it has started.
const HintOwner = "name the job's caller as the owner of its app: App(owner=NAME), or the setting owner of a pool"

// reachKey is the context key for an [actorname.Set].
type reachKey struct{}

// reach returns the actors at which g has the rights of its owner.
func (g *Grant) reach() actorname.Set {
	names := slices.Clone(g.Calls)
	for _, name := range g.Calls {
		if kind, key, ok := actorname.Parse(name); ok { // If each owner has keys of their own, records have this name.
			names = append(names, actorname.Address(kind, spread.OwnerOf(g.Caller)+"/"+key))
		}
	}
	return actorname.SetOf(names...)
}

// ReachOf returns the actors to whose work the request of ctx is limited. It is zero, which means all, unless the request
// has a grant with IsOwner.
func ReachOf(ctx context.Context) actorname.Set {
	reach, _ := ctx.Value(reachKey{}).(actorname.Set)
	return reach
}

// Everywhere returns ctx without a limit on its reach, for lookups whose records the client does not get.
func Everywhere(ctx context.Context) context.Context {
	return context.WithValue(ctx, reachKey{}, actorname.Set(""))
}

// CheckReach returns [queue.ErrOutOfReach] unless the request of ctx may use the work of actor.
func CheckReach(ctx context.Context, actor string) error {
	if !ReachOf(ctx).Has(actor) {
		return queue.ErrOutOfReach
	}
	return nil
}

// Narrow returns the grant of ctx if its job may use only the work that it has started, and otherwise nil.
func Narrow(ctx context.Context) *Grant {
	if g := Of(ctx); g != nil && !g.IsOwner {
		return g
	}
	return nil
}
