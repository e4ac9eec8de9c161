package daemon

import (
	"context"
	"fmt"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/machines"
	"github.com/tandem-actors/tandem/internal/runproto/owners"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/transport/broker"
)

// This file has what only the registrar of a server does: it knows machines.

// admitMachine authenticates a NATS client that lacks the shared key. A machine that joined with a key of its own gets
// the access of a node, but only to some topics of the API. Only servers know such keys, and only for the node role.
// Any other client gets refusal, the error from checking the shared key.
func (c *credentials) admitMachine(p *keys.Proof, refusal error) (*broker.Access, error) {
	if c.server == nil || p.Role != keys.Node {
		return nil, refusal
	}
	m := c.server.State.Roster().Identify(p)
	if m == nil {
		return nil, fmt.Errorf("%w, nor that of a machine; that may have been removed", refusal)
	}
	access := nodeAccess(p.Realm, p.UUID)
	// The label lets the registrar tell later which machine a connection belongs to.
	access.Label = machines.Login{Node: p.UUID, Machine: m.Hash}.Label()
	api := namespace.Of(p.Realm) + "api."
	access.Publish = slices.DeleteFunc(access.Publish, func(subject string) bool { return subject == api+"*" })
	for _, topic := range machines.Topics() {
		access.Publish = append(access.Publish, api+topic)
	}
	access.Publish = append(access.Publish, unnumberedQueueSubject(p.Realm))
	return access, nil
}

// A guardedBus is the connection on which a registrar answers the questions of nodes.
type guardedBus struct {
	*standbyBus
	guard *machines.Guard // It is nil unless the registrar is that of a server.
}

// Subscribe subscribes handle to subject. If machines can join this registrar with keys of their own, b has a guard.
// Requests then pass it first, and it limits what these machines may ask.
func (b *guardedBus) Subscribe(subject, queue string, handle machines.Handler) (unsubscribe func(), err error) {
	if b.guard != nil {
		handle = b.guard.Protect(subject, handle)
	}
	return b.standbyBus.Subscribe(subject, queue, handle)
}

// dialData opens r.data, the connection for events and requests. If machines can join with keys of their own
// (cfg.Server), it also starts the guard that limits what they may ask on that connection. The guard is needed only
// once such a machine has joined.
func (r *registrar) dialData(ctx context.Context, url, name string) error {
	// With a queue size of 0, publishing waits for the connection instead of dropping messages.
	bus, err := r.dial(ctx, url, name, 0)
	if err != nil {
		return err
	}
	r.data = &guardedBus{standbyBus: bus}
	if s := r.cfg.Server; s != nil {
		isNeeded := func() bool { return len(s.State.Roster().Machines) > 0 }
		r.data.guard, err = machines.StartGuard(bus, machines.GuardConfig{
			Realm: r.cfg.Realm, Broker: r.broker, IsNeeded: isNeeded, AccessOf: r.accessOfMachines, Logger: r.cfg.Logger,
			IsTokenOf: func(owner, origin string) bool { return grant.IsTokenOf(r.keys.apiTokens(), owner, origin) },
		})
	}
	if err != nil {
		return err
	}
	return machines.ServeNames(bus, r.cfg.Realm, r.data.guard)
}

// machinesForQueue returns what the dispatcher asks about joined machines, or nil for a plain registrar.
func (r *registrar) machinesForQueue() dispatch.Machines {
	if r.data.guard == nil {
		return nil
	}
	return r.data.guard
}

// accessOfMachines returns whether any node may work for owner. The nodes of a plain registrar all have the shared key.
func (r *registrar) accessOfMachines(owner string) owners.Access {
	if r.cfg.Server == nil {
		return owners.Open
	}
	return r.cfg.Server.State.AccessOfMachines(owner)
}

// recordMachines starts tracking the machines that joined this server. A plain registrar, without Config.Server, has no
// joined machines.
func (r *registrar) recordMachines() (err error) {
	if r.cfg.Server != nil {
		r.machines, err = machines.Start(machines.Config{
			Service: r.cfg.Server, Broker: r.broker, Registry: r.discovery, Store: r.history, Bus: r.data, Realm: r.cfg.Realm, Logger: r.cfg.Logger,
			HasLeft:   func(node identity.UUID) bool { return r.discovery.Internal(door.Key{}).HasLeft(node) },
			OnExpired: r.outcomes.Expire,
		})
	}
	return err
}

// isServerFunc returns a function that reports whether a node is the built-in node of one of the cluster's servers,
// judging by its name. It returns nil for a plain registrar, which is not part of a server.
func (r *registrar) isServerFunc() func(identity.NodeID) bool {
	if r.cfg.Server == nil {
		return nil
	}
	return func(node identity.NodeID) bool {
		// Others omits the server with the given name, so "" lists all servers.
		return slices.ContainsFunc(r.cfg.Server.Recent().Others(""), func(s enroll.Server) bool { return s.Node() == node.Name })
	}
}
