package manager

import (
	"context"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// maxCached is how many actors an endpointCache remembers, and how many functions. At the limit, it forgets all of
// them.
const maxCached = 1024

// An endpointCache knows the endpoints of actors, so that a queued run for a wrong one is refused at once, and not when
// its turn comes. The zero value is ready for use.
type endpointCache struct {
	mu        sync.Mutex // Guards what follows.
	byActor   map[identity.UUID]runs.Endpoints
	described map[identity.UUID]goworker.Description
	functions map[function]bool
}

// A function is an endpoint that a run has called. The endpoints of an actor never change.
type function struct {
	actor identity.UUID
	name  string
}

// expect returns whether to try f first as a function or as a streaming task. An endpoint that is known to be a
// function is called directly, which saves a refused attempt.
func (c *endpointCache) expect(f function) job.Expect {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.functions[f] {
		return job.CallFirst
	}
	return job.OpenFirst
}

// addFunction remembers that f is a function, and not a task. A full cache is emptied first, to bound its memory.
func (c *endpointCache) addFunction(f function) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.functions == nil || len(c.functions) >= maxCached {
		c.functions = make(map[function]bool)
	}
	c.functions[f] = true
}

// description returns what an actor declares for runs, if that is known.
func (c *endpointCache) description(actor identity.UUID) (d goworker.Description, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	d, ok = c.described[actor]
	return d, ok
}

// addDescription remembers what an actor declares for runs. A full cache is emptied first.
func (c *endpointCache) addDescription(actor identity.UUID, d goworker.Description) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.described == nil || len(c.described) >= maxCached {
		c.described = make(map[identity.UUID]goworker.Description)
	}
	c.described[actor] = d
}

// check returns an error that matches [cluster.ErrNoEndpoint] if the actor of p lacks the endpoint. It asks each actor
// once, because its endpoints never change. An actor that does not answer passes the check.
func (c *endpointCache) check(ctx context.Context, p *cluster.Portal, endpoint string) error {
	c.mu.Lock()
	names, ok := c.byActor[p.ID().UUID]
	c.mu.Unlock()
	if !ok {
		if names, ok = runs.Probe(ctx, p); !ok {
			return nil
		}
		c.mu.Lock()
		// A full cache is emptied, to bound its memory.
		if c.byActor == nil || len(c.byActor) >= maxCached {
			c.byActor = make(map[identity.UUID]runs.Endpoints)
		}
		c.byActor[p.ID().UUID] = names
		c.mu.Unlock()
	}
	return names.Check(p.ID().Name, endpoint)
}

// mayAwait reports whether a run may wait for a deploy to bring an endpoint that check has missed at actor.
func (c *endpointCache) mayAwait(actor identity.ActorID, endpoint string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return queue.MayAwait(actor.Name, endpoint, c.byActor[actor.UUID])
}

// hasAnswered reports whether check has learned the endpoints of actor.
func (c *endpointCache) hasAnswered(actor identity.UUID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.byActor[actor]
	return ok
}
