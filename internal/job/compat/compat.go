// Package compat lets a node or a command recognize our own processes of a release before [release.Previous]. It needs
// proof: a process that is silent or slow is never taken for an old one.
package compat

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/owners"
)

const (
	// askTimeout is how long one question may take. It is short, because work waits for the answer.
	askTimeout = 300 * time.Millisecond
	// settleTime is enough for NATS servers that have just met to exchange their subscriptions.
	settleTime = 200 * time.Millisecond
	// maxCallers limits the nodes that a [Callers] remembers. Then it forgets all.
	maxCallers = 4096
)

// HasOldRegistrars reports whether all registrars are too old. Registrars do not tell nodes their version, so it is
// deduced from the requests that they serve. In a current cluster, that takes one round trip. self is the node that asks.
func HasOldRegistrars(ctx context.Context, bus journal.Bus, realm string, self identity.UUID) bool {
	// Registrars serve questions about owners since 0.6.0, and the answer does not matter. The lack of a listener proves
	// nothing yet, because a registrar may still be starting, or be part of a user's program.
	limited, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	if _, err := owners.Ask(limited, bus, realm, self, ""); !errors.Is(err, fault.ErrUnreachable) {
		return false
	}
	r := registrars{bus, cmp.Or(realm, identity.DefaultRealm), self}
	// The second look rules out a registrar that is starting or stopping.
	return r.lookOld(ctx) && sleep.For(ctx, settleTime) == nil && r.lookOld(ctx)
}

// registrars sends requests that any registrar of a realm may answer.
type registrars struct {
	bus   release.Bus
	realm string
	self  identity.UUID
}

func (r registrars) ask(ctx context.Context, subject string, data []byte) error {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	_, err := r.bus.Request(ctx, subject, data)
	return err
}

// lookOld pings the queue, and reports whether the result is that of an old release. Those do not listen there, but unlike
// a registrar in a user's program, they list actors.
func (r registrars) lookOld(ctx context.Context) bool {
	err := r.ask(ctx, queue.Subject(r.realm, r.self), queue.EncodeRequest(queue.Ping{}, time.Time{}))
	// ErrUnreachable means that nobody listens. Any reply proves that actors are listed, so the name does not matter.
	return errors.Is(err, fault.ErrUnreachable) && r.ask(ctx, namespace.Of(r.realm)+"api.list", []byte(`{"name": "nobody"}`)) == nil
}

// Callers checks the callers of the endpoints that start runs. It refuses only releases without services, in which no
// program of a user calls these. It must not guard other endpoints, because such programs may be of any release. It is
// safe for concurrent use, and must not be copied.
type Callers struct {
	Bus   release.Bus
	Realm string

	mu      sync.Mutex             // Guards allowed.
	allowed map[identity.UUID]bool // The nodes that have reported a recent enough version.
}

// Check asks node for its version, and returns an error if that release has no services. Any other version is
// cached. A node that does not answer is allowed, because silence proves nothing, and is asked again next time.
func (c *Callers) Check(ctx context.Context, node identity.NodeID) error {
	c.mu.Lock()
	isAllowed := c.allowed[node.UUID]
	c.mu.Unlock()
	if isAllowed {
		return nil
	}
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	version, err := discovery.Internal(door.Key{}).ReleaseOf(ctx, c.Bus, c.Realm, node.UUID)
	if err == nil && !release.HasServices(version) {
		return release.TooOld("the command or gateway " + node.Name)
	}
	if err == nil {
		c.allow(node.UUID)
	}
	return nil
}

// allow remembers that node is new enough, so that Check does not ask it again. A full cache is emptied.
func (c *Callers) allow(node identity.UUID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.allowed == nil || len(c.allowed) >= maxCallers {
		c.allowed = make(map[identity.UUID]bool)
	}
	c.allowed[node] = true
}
