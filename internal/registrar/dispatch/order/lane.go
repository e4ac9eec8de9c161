package order

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A lane holds the keys of the waiting runs of one kind.
type lane struct {
	Kind
	ready  idList
	parked idList // These wait for other runs of their groups.
	batch  *batch // Nil without one.

	released time.Time // With WasOnHold, when it got its first run.

	heap  *laneHeap // Nil unless its first run could begin now.
	index int
}

func (l *lane) len() int { return len(l.ready) + len(l.parked) }

func (l *lane) has(key identity.UUID) bool { return l.ready.has(key) || l.parked.has(key) }

func (l *lane) cost() int { return laneCost + len(l.Actor) + len(l.Endpoint) + len(l.By) }

// startable returns how many runs of l could start now: no more than their batch allows.
func (l *lane) startable() int {
	switch {
	case l.IsOnHold || l.IsNotDue:
		return 0
	case l.batch != nil:
		return min(len(l.ready), l.batch.room())
	}
	return len(l.ready)
}

// oldest returns the lowest key in l, which must not be empty. Both of its lists are sorted, so only their heads are
// compared.
func (l *lane) oldest() identity.UUID {
	if len(l.ready) == 0 || len(l.parked) > 0 && compare(l.parked[0], l.ready[0]) < 0 {
		return l.parked[0]
	}
	return l.ready[0]
}

// waitingSince returns an id with the time since which the oldest run of l has waited.
func (l *lane) waitingSince() identity.UUID { return cmp.Or(l.Due, l.oldest()) }

// before reports whether the first run of l begins before that of other. The higher priority wins, and then the lower
// key, which is the older run. Both lanes must have a ready run.
func (l *lane) before(other *lane) bool {
	if l.Priority != other.Priority {
		return l.Priority > other.Priority
	}
	return compare(l.ready[0], other.ready[0]) < 0
}

// A laneHeap implements heap.Interface.
type laneHeap struct{ lanes []*lane }

func (h *laneHeap) Len() int           { return len(h.lanes) }
func (h *laneHeap) Less(i, j int) bool { return h.lanes[i].before(h.lanes[j]) }

func (h *laneHeap) Swap(i, j int) {
	h.lanes[i], h.lanes[j] = h.lanes[j], h.lanes[i]
	h.lanes[i].index, h.lanes[j].index = i, j
}

func (h *laneHeap) Push(x any) {
	l, _ := x.(*lane)
	l.index = len(h.lanes)
	h.lanes = append(h.lanes, l)
}

func (h *laneHeap) Pop() any {
	last := len(h.lanes) - 1
	l := h.lanes[last]
	h.lanes[last], h.lanes = nil, h.lanes[:last]
	return l
}

// An idList is sorted, except while the machine loads.
type idList []identity.UUID

func compare(a, b identity.UUID) int { return bytes.Compare(a[:], b[:]) }

func (l *idList) has(id identity.UUID) bool {
	_, ok := slices.BinarySearchFunc(*l, id, compare)
	return ok
}

// add inserts id, or appends it if the list will be sorted later.
func (l *idList) add(id identity.UUID, isSortedLater bool) {
	i := len(*l)
	if !isSortedLater {
		i, _ = slices.BinarySearchFunc(*l, id, compare)
	}
	*l = slices.Insert(*l, i, id)
}

// remove removes id, and reports whether it was there.
func (l *idList) remove(id identity.UUID) bool {
	i, ok := slices.BinarySearchFunc(*l, id, compare)
	if ok {
		*l = without(*l, i)
	}
	return ok
}

// without removes element i of s. The first ones leave most often, so it moves the shorter side.
func without[T any](s []T, i int) []T {
	if i > len(s)/2 {
		return slices.Delete(s, i, i+1)
	}
	copy(s[1:], s[:i])
	// The unused slot must not keep a pointer alive.
	clear(s[:1])
	return s[1:]
}
