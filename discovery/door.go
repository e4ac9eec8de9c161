package discovery

import (
	"context"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/protocol/directory"
)

// Internal is the door for the other packages of Tandem. Programs cannot call it.
func Internal(door.Key) packageDoor { return packageDoor{} }

// A packageDoor has what internal packages need without a client or a registrar.
type packageDoor struct{}

// CheckPeers returns a [*release.MismatchError] if a registrar with cfg would meet only registrars of another protocol. It
// takes until all have answered or ctx is done, and they do not notice it. With triesPlain, those count, too, that
// do not encrypt their gossip.
func (packageDoor) CheckPeers(ctx context.Context, cfg RegistrarConfig, triesPlain bool) error {
	return checkPeers(ctx, cfg, triesPlain)
}

// Internal is the door for the other packages of Tandem. Programs cannot call it.
func (c *Client) Internal(door.Key) clientDoor { return clientDoor{c} }

// A clientDoor has what internal packages need of a client.
type clientDoor struct{ client *Client }

// Incarnation returns a number that grows when the node returns from an eviction.
func (d clientDoor) Incarnation() uint64 {
	d.client.mu.Lock()
	defer d.client.mu.Unlock()
	return uint64(d.client.head.Inc)
}

// AwaitAdmission returns an error if registrars refuse the node for its protocol, and none accepts it. It waits briefly
// for the answers to its first heartbeat.
func (d clientDoor) AwaitAdmission(ctx context.Context) error { return d.client.awaitAdmission(ctx) }

// RegisterSoon is [Client.Register] without the wait. Registrars refuse no entry of a log, and they fetch a lost one
// after the next heartbeat. So if there is no error now, there will be none.
func (d clientDoor) RegisterSoon(actor identity.ActorID, endpoints []string) error {
	_, _, err := d.client.beginRegister(actor, endpoints)
	return err
}

// FindAgain follows a lookup of name that has found nothing, although node holds that name. If node has registered an actor
// with it, FindAgain calls find until the registrars have that, too. It returns the last error of find, or one as [Client.Find] does.
func (d clientDoor) FindAgain(ctx context.Context, name string, node identity.UUID, find func() error) error {
	return d.client.findAgain(ctx, name, node, find)
}

// Internal is the door for the other packages of Tandem. Programs cannot call it.
func (r *Registrar) Internal(door.Key) registrarDoor { return registrarDoor{r} }

// A registrarDoor has what internal packages need of a registrar. The functions that its methods take block the
// registrar, so they must be fast.
type registrarDoor struct{ registrar *Registrar }

// Troubles returns Status.Degraded and Status.StateError as errors that carry their findings. Both may be nil.
func (d registrarDoor) Troubles() (degraded, unsaved error) {
	_, degraded, unsaved = d.registrar.status()
	return degraded, unsaved
}

// Refused returns why the registrar refuses each process of another protocol, by a description like "node a".
func (d registrarDoor) Refused() map[string]error { return d.registrar.refused() }

// RefusesServer reports whether the registrar has lately heard one of another protocol.
func (d registrarDoor) RefusesServer() bool { return d.registrar.refusals.hasServer(time.Now()) }

// RefusedNodes returns the instances of another protocol that the registrar hears, or has heard a few minutes ago.
func (d registrarDoor) RefusedNodes() map[identity.UUID]bool {
	return d.registrar.refusals.awaited(time.Now())
}

// EachNode calls f for each instance that the registrar lists, in no order.
func (d registrarDoor) EachNode(f func(node identity.NodeID, isEvicted bool)) {
	r := d.registrar
	r.onLoop(func() {
		for _, inst := range r.core.list {
			f(inst.head.Node, r.core.registry.state(inst) == StateEvicted)
		}
	})
}

// MatchNonEntities returns the live actors that are no entities, and for which is returns true.
func (d registrarDoor) MatchNonEntities(is func(identity.ActorID) bool) []identity.ActorID {
	return d.registrar.matchActors(Query{NoEntities: true}, is)
}

// MatchUUID is like [Registrar.Match] for the actors with one uuid. Its time does not grow with the number of actors.
func (d registrarDoor) MatchUUID(id identity.UUID) (nodes []identity.NodeID, actors []identity.ActorID) {
	r := d.registrar
	r.onLoop(func() { nodes, actors = r.core.mayWork(time.Now()), r.core.actorsWith(id) })
	slices.SortFunc(nodes, compareNodes)
	slices.SortFunc(actors, compareActors)
	return nodes, actors
}

// HeardAt returns when the registrar has last heard an instance, or zero. In a large cluster, an instance counts as
// heard while none of its heartbeats is due at that registrar.
func (d registrarDoor) HeardAt(node identity.UUID) (at time.Time) {
	r := d.registrar
	r.onLoop(func() {
		if inst := r.core.instances[node]; inst != nil {
			at = earlierOf(inst.silentSince(), time.Now())
		}
	})
	return at
}

// HasLeft reports whether an instance has lately announced its shutdown. An instance that was evicted has not.
func (d registrarDoor) HasLeft(node identity.UUID) (hasLeft bool) {
	r := d.registrar
	r.onLoop(func() { hasLeft = r.core.nodeItem(identity.NodeID{UUID: node}).State == directory.Left })
	return hasLeft
}

// Answers reports whether node answers a probe before ctx is done. Nobody is told of a failure.
func (d clientDoor) Answers(ctx context.Context, node identity.UUID) bool {
	c := d.client
	for node != c.cfg.Node.UUID {
		if _, err := c.requester.Probe(ctx, node, identity.UUID{}, probeTries); err == nil {
			break
		}
		if sleep.For(ctx, propagationWait) != nil {
			return false
		}
	}
	return true
}
