package daemon

import (
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/actor/lease"
)

// startVoter lets the registrar vote on leases. An actor of which only one instance may run holds its name by a lease
// from a majority of registrars. The callback supplies the current members and the expected size of the cluster, both
// of which can change.
func (r *registrar) startVoter() (err error) {
	// Fresh says that the cluster is new, so the voter need not wait for earlier leases to expire. Joins says that it
	// was told of other registrars, so it is not alone even if none answers.
	r.voter, err = lease.Serve(lease.ServerConfig{
		Bus: r.bus, Realm: r.cfg.Realm, Name: r.cfg.Name, MaxLease: r.cfg.MaxLease, Fresh: r.cfg.Fresh,
		Voters: r.servers().Size, Joins: r.hasSeeds(),
		Others: func() lease.Others {
			others := othersOf(r.discovery.Status(), r.discovery.GossipAddr())
			others.List = r.servers()
			return others
		},
	})
	return err
}

// Votes tells for which majorities a running registrar counts. It holds functions instead of the registrar, so that
// packages that use a [Config] do not compile the generic types of the NATS server.
type Votes struct {
	// OnStore reports whether the registrar has copied the store, or needs no copy.
	OnStore func() bool
	// OnNames reports whether the registrar grants new names, which entities need to start.
	OnNames func() bool
}

func (r *registrar) votes() Votes {
	return Votes{
		OnStore: func() bool { return r.cfg.Database != nil || !r.history.Replication().Of(r.cfg.Name).IsJoining },
		OnNames: func() bool { return !r.voter.IsStarting() },
	}
}

// othersOf returns the names of the other registrars in s: those that are alive, and those that vanished without
// announcing it. A member at this registrar's own address, addr, is left out. It is a dead predecessor, which gossip
// still lists as alive.
func othersOf(s discovery.Status, addr string) (o lease.Others) {
	for _, m := range s.Members {
		if m.ID != s.ID && m.Addr != addr {
			o.Alive = append(o.Alive, m.Name)
		}
	}
	for _, m := range s.Missing {
		o.Lost = append(o.Lost, m.Name)
	}
	return o
}
