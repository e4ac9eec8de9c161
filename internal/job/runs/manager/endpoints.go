package manager

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/attempts"
)

// probe is an endpoint that no actor has. Lookups do not say which endpoints an actor has, but the refusal of a missing
// one does, in a text that all releases share.
const probe = cluster.Func[cluster.None, cluster.None]("runs:probe")

// maxDeclared is how many actors a declared remembers. At the limit, it forgets all of them.
const maxDeclared = 1024

// A declared knows the endpoints of actors, so that a queued run for a wrong one is refused at once, and not when its
// turn comes. The zero value is ready for use.
type declared struct {
	mu      sync.Mutex               // Guards byActor.
	byActor map[identity.UUID]string // Each name is in quotes.
}

// check returns an error that matches [cluster.ErrNoEndpoint] if the actor of p is known to lack the endpoint.
func (d *declared) check(ctx context.Context, p *cluster.Portal, endpoint string) error {
	d.mu.Lock()
	names, ok := d.byActor[p.ID().UUID]
	d.mu.Unlock()
	if !ok {
		probing, end := attempts.Probing(ctx)
		_, err := probe.Call(probing, p, cluster.None{})
		end()
		if !p.Refused(err, cluster.ErrNoEndpoint) {
			return nil
		}
		_, names, _ = strings.Cut(err.Error(), fmt.Sprintf("actor %q declares ", p.ID().Name))
		names, _, _ = strings.Cut(names, fmt.Sprintf(", not %q", probe))
		d.mu.Lock()
		if d.byActor == nil || len(d.byActor) >= maxDeclared {
			d.byActor = make(map[identity.UUID]string)
		}
		d.byActor[p.ID().UUID] = names
		d.mu.Unlock()
	}
	if strings.Contains(names, `"`+endpoint+`"`) {
		return nil
	}
	// This text differs from the actor's own refusal, which would say that the manager lacks its endpoint.
	return fmt.Errorf("%w: actor %q declares %s, but not %q", cluster.ErrNoEndpoint, p.ID().Name, names, endpoint)
}
