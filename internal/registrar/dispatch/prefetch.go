package dispatch

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Workers are idle while their node waits for a round. So one read also gets the next runs of the subqueues that move
// fast.

// Limits of reading ahead.
const (
	maxPrefetchRuns  = 32                     // In one read.
	maxPrefetchBytes = 2 << 20                // Of all that was read within prefetchLifetime. Beyond that, runs are read in their turn.
	prefetchLifetime = 250 * time.Millisecond // After this, the next round drops the entries.
)

// A prefetchCache has the entries of waiting runs that are new, or were read before their turn. No node has ever had
// these runs, so only this term changes them.
type prefetchCache struct {
	since   time.Time
	entries map[identity.UUID]*store.Entry
	bytes   int
	taken   map[order.Subqueue]int // How many runs each subqueue has given to nodes. No more than that are read ahead.
}

// expire drops all that a has, if that is old.
func (a *prefetchCache) expire(now time.Time) {
	if now.Sub(a.since) >= prefetchLifetime {
		*a = prefetchCache{since: now, entries: make(map[identity.UUID]*store.Entry), taken: make(map[order.Subqueue]int)}
	}
}

func (a *prefetchCache) has(id identity.UUID) bool { return a.entries[id] != nil }

// keepNew adds a run that was just written, if its subqueue moves fast. Behind a backlog, its turn comes too late, so
// half of the room is left to the runs that are read ahead.
func (a *prefetchCache) keepNew(e *store.Entry) {
	if a.taken[order.Subqueue(subqueueOf(&e.Record.Run))] > 0 && a.bytes < maxPrefetchBytes/2 && isCacheable(e) {
		a.entries[e.ID()] = e
		a.bytes += e.Size()
	}
}

// readTaken loads the runs that were picked for nodes into rd.entries. The same read fetches others, the runs that a
// request is about to change in bulk. Picked runs come from the prefetch cache if possible.
//
// On a miss, the read also prefetches the next runs of one subqueue (one owner's runs for one actor name), if the cache
// has room. It prefetches no more runs than that subqueue recently handed out, so slow subqueues cost nothing extra. A
// run is cached only if the copy stays valid: no node can change it, and it has no uncommitted write.
func (rd *round) readTaken(ctx context.Context, o *order.Machine, taken map[identity.UUID]pick, others []identity.UUID) error {
	cache := &rd.ahead
	var toPrefetch []identity.UUID
	for id, picked := range taken {
		// w is the item in the node's request for runs that this run was picked for.
		w := &picked.exchange.Wants[picked.want]
		subqueue := order.Subqueue(w.Subqueue)
		if _, isRead := rd.entries[id]; isRead {
			continue
		}
		switch {
		case cache.has(id):
			rd.entries[id] = cache.entries[id]
		case len(toPrefetch) == 0 && cache.bytes < maxPrefetchBytes:
			toPrefetch = slices.DeleteFunc(o.Next(subqueue, w.Endpoints, min(cache.taken[subqueue], maxPrefetchRuns)), cache.has)
		}
	}
	for _, picked := range taken {
		cache.taken[order.Subqueue(picked.exchange.Wants[picked.want].Subqueue)]++
	}
	if err := rd.read(ctx, slices.Concat(slices.Collect(maps.Keys(taken)), others, toPrefetch)); err != nil {
		return err
	}
	for _, id := range toPrefetch {
		if e := rd.runAt(id); e != nil && isCacheable(e) && rd.writes[id] == nil {
			cache.entries[id] = e
			cache.bytes += e.Size()
		}
	}
	return nil
}

// isCacheable reports whether only the dispatcher can change the run e, so that a copy stays valid. A node that has had
// the run may report to the store directly. That is ruled out only for the first version of a run that no backup has
// restored.
func isCacheable(e *store.Entry) bool {
	return e.IsWaiting() && e.Record.Run.Moves == 0 && !e.Restored
}
