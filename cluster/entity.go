package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/entity"
	"github.com/tandem-actors/tandem/internal/actor/nurseries"
	"github.com/tandem-actors/tandem/internal/actor/refusals"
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
// the start fails, the callers that wait for it get the error, and the next call starts the actor afresh. If Serve
// returns [ErrBusy] or [ErrDraining], the other nodes are tried first.
//
// An entity runs under a lease, like a [Node.Singleton]; see [Key] and [Fence]. It ends when it is idle (see [Kind]),
// when it fails, panics or is canceled, when it moves, and when its node drains or loses the lease. Its state is then
// lost. The calls of one caller keep their order meanwhile.
//
// A panic in an endpoint ends the entity, with or without a [Mailbox]. If Serve calls an entity whose answer needs this
// one, that call fails after about a second with [ErrMisuse]. A call that a full mailbox refuses is not repeated.
//
// A hash of the key chooses the node. With [Kind.Rebalance], a node that has run for 30 seconds gets its share of the
// idle entities from the others, within about two minutes. A node that drains starts entities only for its own work. If
// it is the last with the kind, calls from other nodes fail after 30 seconds. An entity has no goroutine of its own.
//
// If the nodes differ in their endpoints, as during an update, an entity starts on one that has the endpoint of its
// first call. To find that, Serve may run on several nodes, one after the other. A running entity stays where it is.
//
// The actor's name is "entity:KIND:KEY". In both parts, each byte other than a letter or digit of ASCII and "-._~" is
// written as %XX. A name of more than 255 bytes is cut, and ends with a hash; lookups also take the uncut form.
func (n *Node) Entity(kind, key string) *Portal { return n.follower(entity.To(kind, key)) }

// Key returns the key of the entity in which ctx runs, or "" outside of entities. See [Node.Entity].
func Key(ctx context.Context) string { return entity.Key(ctx) }

// EndAfterTurn ends the entity in which ctx runs when its running calls have returned, so their callers get their
// answers. No further call or tick begins: those that wait go to the next actor of the key, in their order. Open contexts
// get CancelGrace. Outside of an entity, EndAfterTurn does nothing.
func EndAfterTurn(ctx context.Context) { entity.EndAfterTurn(ctx) }

// KeepAlive says that the entity or singleton in which ctx runs has work of its own, until done is called. That work
// counts as a running call: an entity is not idle and does not move, and a drain waits. A cancel or the loss of the
// lease still ends it. Elsewhere, KeepAlive does nothing.
//
// Endless work must call done when [Draining] is closed. A loop over [Topic.Subscribe] ends by itself then.
func KeepAlive(ctx context.Context) (done func()) { return engine.TermOf(ctx).KeepAlive(ctx) }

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
// A new entity starts where it has the endpoint, which may be empty.
func (p *Portal) follow(ctx context.Context, endpoint string, do func(p *Portal) error) (err error) {
	if p.node.engine.Observer.Follows(ctx) { // Otherwise the series would only slow the call down.
		var end func(error)
		ctx, end = refusals.Begin(ctx)
		defer func() { end(err) }()
	}
	var last *attempt
	isPending := ctx.Err() == nil // The call has begun, and no actor has taken it.
	err = p.node.router.Follow(ctx, p.route, endpoint, func(id identity.ActorID, sent func()) (hasMoved bool, err error) {
		fixed := *p
		fixed.id, fixed.route = id, nil
		last = &attempt{follows: true, sent: sent}
		refused, err := last.run(ctx, &fixed, do)
		isPending = refused
		return refused && (fixed.Refused(err, ErrNotFound) || fixed.Refused(err, ErrDraining)), err
	})
	if err == nil || !isPending {
		return err
	}
	if endpoint != "" || !errors.As(err, new(entity.NoHost)) { // Otherwise Spread looks for an ordinary actor.
		p.recordFailure(ctx, cmp.Or(endpoint, last.lastEndpoint()), err)
	}
	return err
}

// followFor calls do with a portal to the current actor of p, and again with its successor if the actor has run
// nothing. It returns the last result.
func followFor[Ret any](ctx context.Context, p *Portal, endpoint string, do func(p *Portal) (Ret, error)) (ret Ret, err error) {
	err = p.follow(ctx, endpoint, func(p *Portal) (err error) { ret, err = do(p); return err })
	return ret, err
}

// current returns the actor that p leads to now, without starting one. The caller has checked p.
func (p *Portal) current(ctx context.Context, find finder[identity.ActorID]) (identity.ActorID, error) {
	if p.route == nil {
		return p.id, nil
	}
	return find(ctx, p.node.router.Own(ctx, p.route).Name)
}

// FindHolder returns a live actor of that name, for a cancel. If no actor has the name, it returns what holds it, such
// as an entity that still starts, or a singleton without an actor. That portal takes no calls. The name of an entity
// stands for that of the caller's owner, if each owner has its own keys.
func (d nodeDoor) FindHolder(ctx context.Context, name string) (*Portal, error) {
	n := d.node
	p, err := n.findWith(ctx, name, n.engine.Registry.Find)
	if errors.Is(err, ErrNotFound) {
		return n.unlisted(ctx, name, err)
	}
	return p, err
}

// unlisted returns what holds a name for which the registry has failed with missing. That includes an entity whose
// registration is late.
func (n *Node) unlisted(ctx context.Context, name string, missing error) (*Portal, error) {
	names := []string{name}
	if r := entity.Parse(name); r != nil {
		names = slices.Compact([]string{r.Name, n.router.Own(ctx, r).Name})
	} else if other, ok := entity.OtherName(name, missing); ok {
		names = append(names, other)
	}
	for _, name := range names {
		switch id, err := n.engine.Holder(ctx, name); {
		case err == nil:
			return n.Portal(id), nil
		case !errors.Is(err, ErrNotFound):
			return nil, err
		}
	}
	return nil, missing
}

// AddKind lets the node run entities of a kind, as if that were in [Config.Kinds]; other nodes cannot start it in their
// nurseries. remove starts no more of them, and ends each when its calls have finished. It waits for that until ctx is
// done. A kind of the same name may be added as soon as remove has been called.
func (d nodeDoor) AddKind(ctx context.Context, kind Kind) (remove func(ctx context.Context) error, err error) {
	if err := checkKinds([]Kind{kind}); err != nil {
		return nil, err
	}
	kind.isUniform = true // It is that of a pool, whose workers all run the same command.
	return d.node.addKind(ctx, kind, nil)
}

// addKind lets the node run entities of a kind until remove is called, and gives their host the further endpoints in
// more.
func (n *Node) addKind(ctx context.Context, kind Kind, more []Endpoint) (remove func(ctx context.Context) error, err error) {
	remove, err = n.router.Host.Add(ctx, entity.Kind{
		Name: kind.Name, Idle: kind.Idle, Max: kind.Max, PerOwner: kind.PerOwner, Allow: kind.Allow, Admit: kind.Admit,
		Rebalance: kind.Rebalance, MaxEnding: kind.MaxEnding, IsUniform: kind.isUniform,
		Serve: func(ctx context.Context, own *nurseries.Scope, arg []byte) ([]driver.Endpoint, error) {
			endpoints, err := kind.withEncoded(arg).serve(ctx, &Nursery{scope: own, node: n})
			return n.served(endpoints), err
		},
	}, plain(more))
	if err != nil {
		return nil, fmt.Errorf("kind %q: %w", kind.Name, err)
	}
	n.beginRebalancing.Do(func() { n.engine.Go(n.router.MoveAll) })
	return remove, nil
}
