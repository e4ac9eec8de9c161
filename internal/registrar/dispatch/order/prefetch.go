package order

import "github.com/tandem-actors/tandem/identity"

// MayPrefetch reports whether runs of kind k may wait at a node. They may not while their batch is paused or limited, a
// run of the subqueue with a higher priority could begin, or fewer than spare runs of that kind are left for other nodes.
func (m *Machine) MayPrefetch(k *Kind, spare int) bool {
	owner := k.Owner()
	if b := m.batches[BatchKey{k.Batch, owner}]; b != nil && (b.setting.Paused || b.limit() > 0) {
		return false
	}
	for _, h := range m.subqueues[Subqueue{k.Actor, owner}] {
		if h.lanes[0].Priority > k.Priority {
			return false
		}
	}
	l := m.lanes[*k]
	return spare == 0 || l != nil && len(l.ready) >= spare
}

// TakeIf takes the next run of the subqueue for one of the endpoints, if accepts returns true for its kind. It never
// skips a run.
func (m *Machine) TakeIf(subqueue Subqueue, endpoints []string, accepts func(*Kind) bool) (id identity.UUID, k Kind, ok bool) {
	first := m.firstLane(subqueue, endpoints)
	if first == nil || !accepts(&first.Kind) {
		return id, k, false
	}
	id, ok = m.Take(subqueue, endpoints)
	return id, first.Kind, ok
}
