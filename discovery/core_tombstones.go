package discovery

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// archiveBlockSize is the number of tombstones that are archived together.
const archiveBlockSize = 1024

// An archive keeps tombstones that are too old to be gossiped or saved, in a tenth of the memory. It records only
// which instances are dead, which is enough for rule 5. The oldest block is first.
type archive []archiveBlock

// An archiveBlock is a batch of tombstones that expire together.
type archiveBlock struct {
	since      time.Time        // when the newest of them was stored
	tombstones []shortTombstone // sorted by instance
}

// A shortTombstone is a tombstone without its name, reason and time.
type shortTombstone struct {
	instance identity.UUID
	inc      uint64
}

// add appends a block. It sorts and keeps the slice. The tombstones must be newer than all in the archive. since is
// when the newest of them was stored.
func (a *archive) add(since time.Time, tombstones []shortTombstone) {
	if len(tombstones) > 0 {
		slices.SortFunc(tombstones, func(a, b shortTombstone) int { return compareUUIDs(a.instance, b.instance) })
		*a = append(*a, archiveBlock{since, tombstones})
	}
}

// find returns the newest tombstone of an instance. The archive keeps neither its reason nor its time, so the result
// has a general reason and the time of its block.
func (a archive) find(node identity.NodeID) (tombstone, bool) {
	for _, b := range slices.Backward(a) {
		i, ok := slices.BinarySearchFunc(b.tombstones, node.UUID, func(ts shortTombstone, id identity.UUID) int { return compareUUIDs(ts.instance, id) })
		if ok {
			return tombstone{Node: node, Inc: b.tombstones[i].inc, Reason: "it left or was evicted earlier", At: b.since.UnixNano()}, true
		}
	}
	return tombstone{}, false
}

// sweep drops the oldest blocks while they are expired or the archive is too large.
func (a *archive) sweep(now time.Time) {
	for len(*a) > maxTombstones/archiveBlockSize || len(*a) > 0 && now.Sub((*a)[0].since) >= tombstoneTTL {
		*a = slices.Delete(*a, 0, 1)
	}
}

// archived returns the archived tombstone of an instance that has neither a replica nor a current tombstone.
func (r *registry) archived(node identity.NodeID) (tombstone, bool) {
	if r.instances[node.UUID] != nil || r.hasTombstone(node.UUID) {
		return tombstone{}, false
	}
	return r.archive.find(node)
}

// sweepTombstones drops expired tombstones. Of the rest, it keeps at least the newest maxSavedTombstones, and moves
// older ones to the archive in whole blocks. One call handles at most sweepBatch, so that it does not block the loop.
func (r *registry) sweepTombstones(now time.Time) {
	room := sweepBatch
	for ; room > 0 && len(r.tombstoneAges) > 0 && now.Sub(r.tombstoneAges[0].since) >= tombstoneTTL; room-- {
		r.popOldestTombstone(now)
	}
	for ; room >= archiveBlockSize && len(r.tombstones) >= maxSavedTombstones+archiveBlockSize; room -= archiveBlockSize {
		since, tombstones := r.tombstoneAges[archiveBlockSize-1].since, make([]shortTombstone, 0, archiveBlockSize)
		for range archiveBlockSize {
			if ts, ok := r.popOldestTombstone(now); ok {
				tombstones = append(tombstones, ts)
			}
		}
		r.archive.add(since, tombstones)
	}
	r.archive.sweep(now)
	r.tombstones = shrink(r.tombstones, &r.peakTombstones)
	if len(r.tombstoneAges) == 0 {
		r.tombstoneAges = nil
	}
}

// popOldestTombstone removes and returns the oldest tombstone. It returns false if the oldest entry of
// tombstoneAges is obsolete, or if the instance still has a replica. Such a replica would count as alive without
// its tombstone, so the entry goes to the back of the queue.
func (r *registry) popOldestTombstone(now time.Time) (shortTombstone, bool) {
	g := r.tombstoneAges[0]
	r.tombstoneAges = r.tombstoneAges[1:]
	if ts, ok := r.tombstones[g.instance]; !ok || ts.Inc != g.inc {
		return shortTombstone{}, false
	}
	if r.instances[g.instance] != nil {
		r.tombstoneAges = append(r.tombstoneAges, tombstoneAge{g.instance, g.inc, now})
		return shortTombstone{}, false
	}
	r.deleteTombstone(g.instance)
	return shortTombstone{g.instance, g.inc}, true
}

// putTombstone stores ts without the checks and events of addTombstone. Its lifetime counts from now. The entry in
// tombstoneAges of a tombstone that it replaces is not searched for, but skipped later.
func (r *registry) putTombstone(now time.Time, ts tombstone) {
	r.tombstones[ts.Node.UUID] = ts
	r.tombstoneAges = append(r.tombstoneAges, tombstoneAge{ts.Node.UUID, ts.Inc, now})
	r.tombstoneVersion++
}

// deleteTombstone removes the tombstone of an instance. Its entry in tombstoneAges stays, and is skipped later.
func (r *registry) deleteTombstone(id identity.UUID) {
	delete(r.tombstones, id)
	r.tombstoneVersion++
}

// newestTombstones returns up to limit tombstones, the newest first.
func (r *registry) newestTombstones(limit int) []tombstone {
	all := make([]tombstone, 0, min(limit, len(r.tombstones)))
	for i := len(r.tombstoneAges) - 1; i >= 0 && len(all) < limit; i-- {
		g := r.tombstoneAges[i]
		// Skip the entries of tombstones that were refuted or replaced.
		if ts, ok := r.tombstones[g.instance]; ok && ts.Inc == g.inc {
			all = append(all, ts)
		}
	}
	return all
}

// isExpired reports whether ts is older than tombstoneTTL and concerns an instance without a replica here. If there
// is a replica, even an old tombstone matters, because the replica would count as alive without it.
func (r *registry) isExpired(now time.Time, ts tombstone) bool {
	return r.instances[ts.Node.UUID] == nil && now.Sub(time.Unix(0, ts.At)) >= tombstoneTTL
}
