// Package hints remembers on which nodes work was seen, so that a search by id need not ask all nodes. Hints come from
// events, which busy nodes leave out, so they may be missing or out of date.
package hints

import (
	"maps"
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/identity"
)

// An index keeps at least this many of the newest entries, and at most twice as many.
const (
	maxLocations = 32 << 10 // Ids; a context has up to two.
	maxOpeners   = 64
)

// An Index holds hints. Its zero value is empty. It is safe for concurrent use, and a nil Index has no hints.
type Index struct {
	mu        sync.Mutex // Guards what follows.
	locations recent[[2]identity.UUID]
	openers   recent[struct{}]
}

// Add records that the work with an id runs on one node, for an opener on another or the same.
func (x *Index) Add(id, node, opener identity.UUID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.locations.put(id, [2]identity.UUID{node, opener}, maxLocations)
	if opener != node {
		x.openers.put(opener, struct{}{}, maxOpeners)
	}
}

// Remove forgets an id.
func (x *Index) Remove(id identity.UUID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.locations.young, id)
	delete(x.locations.old, id)
}

// Nodes returns the two nodes of an id, or none.
func (x *Index) Nodes(id identity.UUID) []identity.UUID {
	if x == nil {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, m := range []map[identity.UUID][2]identity.UUID{x.locations.young, x.locations.old} {
		if nodes, ok := m[id]; ok {
			return nodes[:]
		}
	}
	return nil
}

// AddOpener records that a node starts work.
func (x *Index) AddOpener(node identity.UUID) {
	if x == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.openers.put(node, struct{}{}, maxOpeners)
}

// Openers returns nodes that have started work lately, such as gateways. Some may be listed twice.
func (x *Index) Openers() []identity.UUID {
	if x == nil {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Keys(x.openers.young)), maps.Keys(x.openers.old))
}

// A recent is a map that forgets its older half when it is full.
type recent[V any] struct{ young, old map[identity.UUID]V }

func (r *recent[V]) put(key identity.UUID, value V, limit int) {
	if _, ok := r.young[key]; !ok && len(r.young) >= limit || r.young == nil {
		r.young, r.old = make(map[identity.UUID]V), r.young
	}
	r.young[key] = value
}
