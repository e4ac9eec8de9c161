package daemon

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/discovery"
)

const (
	// Limit (cluster): Nodes that NATS searches in a second for the probes of one registrar: {}, from {limitedFrom}
	// nodes on. Further probes rely on the node's answer, on whether its subject has a subscriber, and on the ring.
	searchedPerSecond = 1000
	// limitedFrom is the number of nodes from which that limit applies.
	limitedFrom = 128
	// searchBurst is how far searches may be ahead of that rate.
	searchBurst = 10 * time.Second
)

// A limitedOracle limits the questions whether a node still subscribes. For each, every broker visits all of its
// connections. When many nodes of a large cluster are late, that work would make further ones late.
type limitedOracle struct {
	next  discovery.Oracle
	nodes *atomic.Int64 // The size of the cluster.

	mu     sync.Mutex // Guards paidAt.
	paidAt time.Time  // When the searches so far would have ended at searchedPerSecond.
}

// Holds implements [discovery.Oracle]. Beyond the limit, the result is unknown, as if the brokers had not answered.
func (o *limitedOracle) Holds(ctx context.Context, subject string) (holds, known bool) {
	if o.nodes.Load() >= limitedFrom && !o.allow(time.Now()) {
		return false, false
	}
	return o.next.Holds(ctx, subject)
}

func (o *limitedOracle) allow(now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	ahead := max(0, o.paidAt.Sub(now))
	if ahead >= searchBurst {
		return false
	}
	o.paidAt = now.Add(ahead + time.Duration(o.nodes.Load())*time.Second/searchedPerSecond)
	return true
}
