package manager

import (
	"context"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

// maxDeclared is how many actors a declared remembers, and how many functions. At the limit, it forgets all of them.
const maxDeclared = 1024

// A declared knows the endpoints of actors, so that a queued run for a wrong one is refused at once, and not when its
// turn comes. The zero value is ready for use.
type declared struct {
	mu        sync.Mutex // Guards what follows.
	byActor   map[identity.UUID]runs.Endpoints
	functions map[function]bool
}

// A function is an endpoint that a run has called. The endpoints of an actor never change.
type function struct {
	actor identity.UUID
	name  string
}

// expect returns how a run asks for f. Only the first one needs a refusal to learn that f is no task.
func (d *declared) expect(f function) job.Expect {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.functions[f] {
		return job.CallFirst
	}
	return job.OpenFirst
}

// addFunction remembers f.
func (d *declared) addFunction(f function) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.functions == nil || len(d.functions) >= maxDeclared {
		d.functions = make(map[function]bool)
	}
	d.functions[f] = true
}

// check returns an error that matches [cluster.ErrNoEndpoint] if the actor of p is known to lack the endpoint.
func (d *declared) check(ctx context.Context, p *cluster.Portal, endpoint string) error {
	d.mu.Lock()
	names, ok := d.byActor[p.ID().UUID]
	d.mu.Unlock()
	if !ok {
		if names, ok = runs.Probe(ctx, p); !ok {
			return nil
		}
		d.mu.Lock()
		if d.byActor == nil || len(d.byActor) >= maxDeclared {
			d.byActor = make(map[identity.UUID]runs.Endpoints)
		}
		d.byActor[p.ID().UUID] = names
		d.mu.Unlock()
	}
	return names.Check(p.ID().Name, endpoint)
}
