package dispatch

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Workers are idle while their node waits for a round. So the next runs of the subqueues that move fast are read
// between two rounds, while the nodes work.

// Limits of reading ahead.
const (
	maxPrefetchRuns  = roundRuns              // In one read.
	maxPrefetchBytes = 2 << 20                // Of the cache. Beyond that, runs are read in their turn.
	prefetchLifetime = 250 * time.Millisecond // An entry is dropped after one to two times as long.
)

// A prefetchCache has the entries of waiting runs that are new, or were read before their turn. Only this term
// changes them (W4).
type prefetchCache struct {
	order   *order.Machine
	entries map[identity.UUID]prefetched
	bytes   int

	since time.Time              // When the following were cleared.
	taken map[order.Subqueue]int // How many runs each subqueue has given to nodes. Fewer than that are read ahead.
	unfit map[identity.UUID]bool // The runs that were read in vain.
}

// A prefetched is an entry of the cache.
type prefetched struct {
	*store.Entry
	at time.Time
}

func newPrefetchCache(o *order.Machine) prefetchCache {
	return prefetchCache{
		order: o, entries: make(map[identity.UUID]prefetched), taken: make(map[order.Subqueue]int), unfit: make(map[identity.UUID]bool),
	}
}

// expire drops what is old.
func (a *prefetchCache) expire(now time.Time) {
	if now.Sub(a.since) < prefetchLifetime {
		return
	}
	a.since = now
	clear(a.taken)
	clear(a.unfit)
	for id, e := range a.entries {
		if now.Sub(e.at) >= prefetchLifetime {
			a.remove(id)
		}
	}
}

func (a *prefetchCache) put(e *store.Entry) {
	a.remove(e.ID())
	a.entries[e.ID()] = prefetched{e, time.Now()}
	a.bytes += e.Size()
}

func (a *prefetchCache) remove(id identity.UUID) {
	if e, ok := a.entries[id]; ok {
		a.bytes -= e.Size()
		delete(a.entries, id)
	}
}

// wasRead reports whether another read of the run id would add nothing to a.
func (a *prefetchCache) wasRead(id identity.UUID) bool {
	return a.entries[id].Entry != nil || a.unfit[id]
}

// keepNew adds a run that was just written, if it is the next of its subqueue or that moves fast. Behind a backlog, its
// turn comes too late, so half of the room is left to the runs that are read ahead.
func (a *prefetchCache) keepNew(e *store.Entry) {
	subqueue := order.Subqueue(subqueueOf(&e.Record.Run))
	beginsSoon := a.taken[subqueue] > 0 || !a.order.HasReady(subqueue)
	if beginsSoon && a.bytes < maxPrefetchBytes/2 {
		a.put(e)
	}
}

// useCached spares the round a read of the run id, if the cache has it.
func (rd *round) useCached(id identity.UUID) {
	cached, isCached := rd.ahead.entries[id]
	if _, isRead := rd.entries[id]; isCached && !isRead {
		rd.entries[id] = cached.Entry
	}
}

// readTaken loads the runs that were picked for nodes into rd.entries, from the cache if possible. The same read
// fetches others, the runs that a request is about to change in bulk.
func (rd *round) readTaken(ctx context.Context, taken map[identity.UUID]pick, others []identity.UUID) error {
	for id := range taken {
		rd.useCached(id)
	}
	return rd.read(ctx, append(slices.Collect(maps.Keys(taken)), others...))
}

// readAhead fills the cache after the commit of a round that has picked the runs taken. It reads for the subqueues that
// could not serve another such round from the cache. It reads fewer runs than these have lately given to nodes, so slow
// subqueues cost nothing extra.
func (s *queueState) readAhead(ctx context.Context, taken map[identity.UUID]pick) error {
	cache := &s.round.ahead
	counts := make(map[*queue.Want]int)
	for _, picked := range taken {
		w := &picked.exchange.Wants[picked.want]
		counts[w]++
		cache.taken[order.Subqueue(w.Subqueue)]++
	}
	wanted, room := make(map[identity.UUID]bool), maxPrefetchBytes-cache.bytes
	for asked, n := range counts {
		w := new(*asked)
		s.addNeeds(w) // Most runs wait under a longer name than that of their endpoint.
		subqueue, weight := order.Subqueue(w.Subqueue), s.usage.weightIn(w.Subqueue)
		if len(slices.DeleteFunc(s.order.Next(subqueue, w.Endpoints, n), cache.wasRead)) == 0 {
			continue
		}
		for _, id := range s.order.Next(subqueue, w.Endpoints, min(cache.taken[subqueue]-1, maxPrefetchRuns)) {
			hasRoom := room >= weight && len(wanted) < maxPrefetchRuns
			if hasRoom && !wanted[id] && !cache.wasRead(id) {
				wanted[id] = true
				room -= weight
			}
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	ids := slices.Collect(maps.Keys(wanted))
	found, err := s.round.store.Get(ctx, ids, true /* with bodies */)
	for i, e := range found {
		if e != nil && e.IsWaiting() {
			cache.put(e)
		} else {
			cache.unfit[ids[i]] = true
		}
	}
	return err
}
