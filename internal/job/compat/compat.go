// Package compat lets a node or a command recognize our own processes of a release before [release.Previous]. It needs
// proof: a process that is silent or slow is never taken for an old one.
package compat

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/weblink"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

const (
	// askTimeout is how long one question may take. It is short, because work waits for the answer.
	askTimeout = 300 * time.Millisecond
	// settleTime is enough for NATS servers that have just met to exchange their subscriptions.
	settleTime = 200 * time.Millisecond
	// maxCallers limits the nodes that a [Callers] remembers. Then it forgets all.
	maxCallers = 4096
)

// HasOldRegistrars reports whether all registrars are too old. Such a registrar lists actors, and does not listen to
// requests about the queue. A registrar in a user's program does neither.
func HasOldRegistrars(ctx context.Context, bus release.Bus, realm string) bool {
	ask := func(subject string, data []byte) error {
		ctx, stop := context.WithTimeout(ctx, askTimeout)
		defer stop()
		_, err := bus.Request(ctx, subject, data)
		return err
	}
	lacksQueue := func() bool {
		return errors.Is(ask(queue.Subject(realm), queue.Marshal(queue.Request{})), fault.ErrUnreachable)
	}
	lists := func() bool {
		return ask(namespace.Of(cmp.Or(realm, identity.DefaultRealm))+"api.list", []byte(`{"name": "nobody"}`)) == nil
	}
	// A registrar that has just started leaves requests about the queue without an answer, but has a dashboard.
	if ask(weblink.Subject(realm), nil) == nil {
		return false
	}
	// The second round rules out a registrar that starts or stops.
	return lacksQueue() && lists() && sleep.For(ctx, settleTime) == nil && lacksQueue() && lists()
}

// Callers checks the callers of endpoints that only our own nodes and commands use. It must not guard others, because
// the programs of users may be of any release. It is safe for concurrent use, and must not be copied.
type Callers struct {
	Bus   release.Bus
	Realm string

	mu      sync.Mutex             // Guards allowed.
	allowed map[identity.UUID]bool // The nodes that have reported a version.
}

// Check returns an error if node says that it is too old.
func (c *Callers) Check(ctx context.Context, node identity.NodeID) error {
	c.mu.Lock()
	isAllowed := c.allowed[node.UUID]
	c.mu.Unlock()
	if isAllowed {
		return nil
	}
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	version, err := release.OfNode(ctx, c.Bus, c.Realm, node.UUID)
	if err == nil && version == "" {
		return release.TooOld("the command or gateway " + node.Name)
	}
	if err == nil {
		c.allow(node.UUID)
	}
	return nil
}

// allow remembers that node is new enough, so that Check does not ask it again.
func (c *Callers) allow(node identity.UUID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.allowed == nil || len(c.allowed) >= maxCallers {
		c.allowed = make(map[identity.UUID]bool)
	}
	c.allowed[node] = true
}
