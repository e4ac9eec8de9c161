package manager

import (
	"cmp"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// An actorCatalog knows the endpoints of the actors that do runs, and the settings of those that are pools of this
// node. It is safe for concurrent use.
type actorCatalog struct {
	node       *cluster.Node
	pool       func(actor identity.UUID) *pool.Pool // Returns nil unless the actor is a pool of this node.
	enforcer   func(actor identity.UUID) enforcer   // The same as an interface, which tests replace.
	isSpawning func(name string) bool               // Reports whether a pool is still starting. It may be nil.
	lostAfter  time.Duration                        // The machine's default lease.
	endpoints  endpointCache
}

// findEnforcer returns the means to end the work of actor at its deadlines, or nil unless actor is a pool of this node.
func (c *actorCatalog) findEnforcer(actor identity.UUID) enforcer {
	if p := c.pool(actor); p != nil {
		return poolEnforcer{p}
	}
	return nil
}

// enforcement tells the dispatcher which leases and timeouts this node enforces for these endpoints of an actor. It
// promises nothing unless a shim can kill the work of every endpoint, because the dispatcher relies on the promise to
// declare a run lost. A shim is the helper process that supervises a worker, and a lease is how long a run may work
// without contact to the registrars.
func (c *actorCatalog) enforcement(actor identity.UUID, endpoints []string) *queue.Enforcement {
	local := c.enforcer(actor)
	// The actor is not a pool of this node. An empty Enforcement promises nothing.
	if local == nil {
		return new(queue.Enforcement)
	}
	// The default lease of a run is that of its endpoint, else the pool's or the machine's (LostAfter), else
	// InGroup if it is in a group, whose runs execute one at a time.
	e := &queue.Enforcement{Leases: true, Timeouts: true, LostAfter: c.lostAfter, InGroup: runopt.DefaultLostAfter, ByEndpoint: make(map[string]time.Duration)}
	for _, endpoint := range endpoints {
		policy := local.RunPolicy(endpoint)
		if !policy.IsEnforced {
			return new(queue.Enforcement)
		}
		// Ladder is the longest time from a timeout to the kill.
		e.Ladder = max(e.Ladder, policy.Grace)
		if policy.LostAfter != 0 {
			e.ByEndpoint[endpoint] = policy.LostAfter
		}
		e.LostAfter = cmp.Or(policy.PoolLostAfter, c.lostAfter)
	}
	return e
}

// defaults returns the retries and timeouts that these endpoints of an actor declare. The dispatcher applies them to
// runs that set none.
func (c *actorCatalog) defaults(actor identity.UUID, endpoints []string) map[string]runopt.Policy {
	// local is nil unless the actor is a pool of this node. All policies are then empty.
	local := c.enforcer(actor)
	all := make(map[string]runopt.Policy)
	for _, endpoint := range endpoints {
		if p := policyOf(local, endpoint); p != (runopt.Policy{}) {
			all[endpoint] = p
		}
	}
	return all
}

// isPrivate reports whether actor is a pool of this node that keeps arguments, results and output out of the history.
func (c *actorCatalog) isPrivate(actor identity.ActorID) bool {
	p := c.pool(actor.UUID)
	return p != nil && !p.KeepsHistory()
}
