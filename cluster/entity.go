package cluster

import (
	"context"

	"github.com/tandem-actors/tandem/cluster/internal/driver"
	"github.com/tandem-actors/tandem/cluster/internal/entity"
	"github.com/tandem-actors/tandem/cluster/internal/nurseries"
	"github.com/tandem-actors/tandem/identity"
)

// Named returns a portal that follows a name, such as that of an actor in a [Node.Singleton]. Each call or context
// waits until an actor has the name, as [Node.WaitFor] does. If that actor has ended or its node drains, so that it
// refuses the work, the portal goes on to its successor, until ctx is done. Work that may have begun is never repeated:
// its [*LinkLost] or [*Canceled] goes to the caller.
//
// The ID of the portal has only the name. Cancel affects the actor that has the name at the time.
func (n *Node) Named(name string) *Portal { return n.follower(&entity.Route{Name: name}) }

// Entity returns a portal to the one actor in the cluster that has this kind and key. The key may be any string. The
// portal is like that of [Node.Named], but a call or a context starts the actor if there is none. It does so on one of
// the nodes that have the kind in their Config and allow the caller; if there is none, the error is [ErrNotFound]. If
// the start fails, the callers that wait for it get the error, and the next call starts the actor afresh.
//
// An entity runs under a lease, like a [Node.Singleton]; see [Key] and [Fence]. It ends when it is idle (see [Kind]),
// when it fails, panics or is canceled, and when its node drains or loses the lease. Its state is then lost.
//
// The actor's name is "entity:KIND:KEY", with both parts escaped as in a URL. docs/actors.md has the details.
func (n *Node) Entity(kind, key string) *Portal { return n.follower(entity.To(kind, key)) }

// Key returns the key of the entity in which ctx runs, or "" outside of entities. See [Node.Entity].
func Key(ctx context.Context) string { return entity.Key(ctx) }

// WithArg returns a portal to the same entity. If a call through it starts the actor, that gets arg; see [Arg]. An
// actor that runs already keeps its argument. Unless p is from [Node.Entity], WithArg has no effect.
func (p *Portal) WithArg(arg any) *Portal {
	if p.route == nil || !p.route.IsEntity {
		return p
	}
	other, route := *p, *p.route
	route.Arg, route.Err = encodeArg(route.Kind, arg)
	other.route = &route
	return &other
}

func (n *Node) follower(r *entity.Route) *Portal {
	return &Portal{node: n, id: identity.ActorID{Name: r.Name}, route: r}
}

// follow calls do with a portal to the current actor of p, and again with its successor if the actor has run nothing.
func (p *Portal) follow(ctx context.Context, do func(p *Portal) error) error {
	return p.node.router.Follow(ctx, p.route, func(id identity.ActorID) (hasMoved bool, err error) {
		fixed := *p
		fixed.id, fixed.route = id, nil
		refused, err := (&attempt{follows: true}).run(&fixed, do)
		return refused && (fixed.Refused(err, ErrNotFound) || fixed.Refused(err, ErrDraining)), err
	})
}

// followFor is [Portal.follow] for a function with a result.
func followFor[Ret any](ctx context.Context, p *Portal, do func(p *Portal) (Ret, error)) (ret Ret, err error) {
	err = p.follow(ctx, func(p *Portal) (err error) { ret, err = do(p); return err })
	return ret, err
}

// current returns the actor that p leads to now, without starting one.
func (p *Portal) current(ctx context.Context) (identity.ActorID, error) {
	if err := p.check(); err != nil {
		return identity.ActorID{}, err
	}
	if p.route == nil {
		return p.id, nil
	}
	return p.node.engine.Registry.Find(ctx, p.route.Name)
}

// newEntityHost returns the host of the entities of n.cfg.Kinds.
func (n *Node) newEntityHost() *entity.Host {
	kinds := make(map[string]entity.Kind, len(n.cfg.Kinds))
	for _, kind := range n.cfg.Kinds {
		kinds[kind.Name] = entity.Kind{Idle: kind.Idle, Allow: kind.Allow, Serve: func(ctx context.Context, own *nurseries.Scope, arg []byte) ([]driver.Endpoint, error) {
			endpoints, err := kind.withEncoded(arg).serve(ctx, &Nursery{scope: own, node: n})
			return plain(endpoints), err
		}}
	}
	return entity.NewHost(n.engine, kinds)
}
