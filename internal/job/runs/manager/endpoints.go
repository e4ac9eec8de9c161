package manager

import (
	"context"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

// maxDeclared is how many actors a declared remembers. At the limit, it forgets all of them.
const maxDeclared = 1024

// A declared knows the endpoints of actors, so that a queued run for a wrong one is refused at once, and not when its
// turn comes. The zero value is ready for use.
type declared struct {
	mu      sync.Mutex // Guards byActor.
	byActor map[identity.UUID]runs.Endpoints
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
