package manager

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/schedules"
)

// Declare tells the queue about a pool of this node that is starting or has changed, together with the node's limits
// for queued runs. With the default setting, only the registrars' space limits their number, so MaxQueued stays unset.
// Declare does not wait.
func (m *Manager) Declare(p queue.Pool) {
	p.OwnerBytes = m.limits.OwnerArgs
	if m.limits.Queued != Defaults.Queued {
		p.MaxQueued = m.limits.Queued
	}
	m.declarer.set(p)
}

// A declarer tells the queue which pools this node has, so that the queue can check and accept runs for them while no
// node is up. It is safe for concurrent use.
type declarer struct {
	node       *cluster.Node
	dispatcher *queue.Client
	changed    chan struct{} // Signals that the pools must be sent.

	mu    sync.Mutex            // Guards pools.
	pools map[string]queue.Pool // By name.
}

func newDeclarer(n *cluster.Node, dispatcher *queue.Client) *declarer {
	return &declarer{node: n, dispatcher: dispatcher, changed: make(chan struct{}, 1), pools: make(map[string]queue.Pool)}
}

// set adds or replaces the settings of a pool of this node. They are sent to the queue's dispatcher in the background.
func (d *declarer) set(p queue.Pool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pools[p.Name] = p
	chans.Signal(d.changed)
}

// find returns the settings that this node reports to the queue for the named pool, or nil if it has no such pool.
func (d *declarer) find(name string) *queue.Pool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if p, ok := d.pools[name]; ok {
		return &p
	}
	return nil
}

// run sends all pools to the dispatcher whenever one changes, until ctx is done. It also repeats their schedules
// regularly, because a new dispatcher does not know which nodes declare them.
func (d *declarer) run(ctx context.Context) {
	var again <-chan time.Time
	for {
		isRepeat := false
		select {
		case <-d.changed:
		case <-again:
			isRepeat = true
		case <-ctx.Done():
			return
		}
		d.mu.Lock()
		pools := slices.Collect(maps.Values(d.pools))
		d.mu.Unlock()
		r := queue.Declare{Schedules: schedules.Client{Node: d.node}.Declared(pools)}
		// The dispatcher saves the pools in its store, so they need no repeating.
		if !isRepeat {
			r.Pools = pools
		}
		_, err := d.dispatcher.Ask(ctx, r)
		// A failed change is sent again after a pause. A failed repeat just waits for the next one.
		if err != nil && !isRepeat {
			_ = sleep.For(ctx, retryPause) // The next round notices the stop.
			chans.Signal(d.changed)
		}
		if !slices.ContainsFunc(pools, func(p queue.Pool) bool { return len(p.Schedules) > 0 }) {
			continue
		}
		again = time.After(queue.RedeclareEvery)
	}
}
