package job

import (
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
)

// maxKnown limits how many endpoints a table remembers. At the limit it forgets all, which costs one more round trip
// for each.
const maxKnown = 4096

// knownEndpoints remembers what refusals have shown, which saves a round trip the next time. The endpoints of an actor
// never change. The zero value is ready for use.
type knownEndpoints struct {
	mu    sync.Mutex // Guards kinds.
	kinds map[endpoint]endpointKind
}

// An endpoint names an endpoint of one actor.
type endpoint struct {
	actor identity.UUID
	name  string
}

// An endpointKind is what is known of an endpoint. It is zero for a function, and for one that has not been tried.
type endpointKind int

const (
	knownTask endpointKind = iota + 1
	knownMissing
)

func (k *knownEndpoints) get(p *cluster.Portal, name string) endpointKind {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.kinds[endpoint{p.ID().UUID, name}]
}

// set remembers why the actor of p refused a request for the endpoint name: it is missing, or must be opened as a
// stream. A full cache is emptied, which costs only one more round trip per endpoint.
func (k *knownEndpoints) set(p *cluster.Portal, name string, kind endpointKind) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.kinds == nil || len(k.kinds) >= maxKnown {
		k.kinds = make(map[endpoint]endpointKind)
	}
	k.kinds[endpoint{p.ID().UUID, name}] = kind
}
