package discovery

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
)

// A replica is a registrar's copy of the log of one instance. It keeps the result of the operations, not
// the operations.
type replica struct {
	progress
	slots map[identity.UUID]*slot
	peak  int // largest size that slots has had; see shrink

	// nonEntities has the slots that are no entities, because a visit to a million slots blocks the loop for a second. It
	// is nil until the first entity comes.
	nonEntities map[identity.UUID]*slot
}

// classify keeps nonEntities current. s is about to be added to the slots.
func (c *replica) classify(s *slot) {
	switch isEntity := actorname.IsEntity(s.name); {
	case isEntity && c.nonEntities == nil:
		c.nonEntities = maps.Clone(c.slots)
	case !isEntity && c.nonEntities != nil:
		c.nonEntities[s.actor] = s
	}
}

// slotsFor returns the slots that match q.NoEntities.
func (c *replica) slotsFor(q Query) map[identity.UUID]*slot {
	if q.NoEntities && c.nonEntities != nil {
		return c.nonEntities
	}
	return c.slots
}

// shrink returns a smaller copy of m if m has lost most of its entries, and otherwise m. A Go map never releases
// memory by itself. *peak tracks the largest size that m has had.
func shrink[K comparable, V any](m map[K]V, peak *int) map[K]V {
	// A copy pays off only if the map once had small entries or more, and has at most 1/part of them left.
	const small, part = 1024, 8
	if *peak = max(*peak, len(m)); *peak < small || len(m) > *peak/part {
		return m
	}
	*peak = len(m)
	smaller := make(map[K]V, len(m))
	maps.Copy(smaller, m)
	return smaller
}

// snapshot returns the replica as the parts of a snapshot. There is at least one part. h is the instance's head. Its
// Seq and Hash are replaced, because the replica may be behind it.
func (c *replica) snapshot(h head) []update {
	return snapshotParts(c.Stamp(h), c.slots, (*slot).op, partSize)
}

// A slot is one actor in a replica. A registrar may hold a million slots, so they share their names and endpoint
// lists to save memory.
type slot struct {
	instance   *instance
	actor      identity.UUID
	name       string
	endpoints  *endpointList
	seq        uint64
	registered int64 // Unix nanoseconds
	next, prev *slot // list of the slots with the same name
}

func (s *slot) id() identity.ActorID {
	return identity.ActorID{Name: s.name, UUID: s.actor, Node: s.instance.head.Node}
}

// entry returns s as an Entry. The Entry shares the endpoint list, which must not be modified.
func (s *slot) entry() Entry {
	return Entry{Actor: s.id(), Endpoints: s.endpoints.names, Seq: s.seq, Registered: time.Unix(0, s.registered).UTC()}
}

// op returns the operation that registers s, for a snapshot.
func (s *slot) op() op {
	return op{Seq: s.seq, Actor: s.actor, Name: s.name, Endpoints: s.endpoints.names, Registered: s.registered}
}

// compareSlots sorts the newest first (rule 8).
func compareSlots(a, b *slot) int {
	return cmp.Or(cmp.Compare(b.registered, a.registered), compareUUIDs(b.actor, a.actor))
}

// replicaHead returns the head of what the replica holds, which may be older than inst.head.
func (inst *instance) replicaHead() head { return inst.log.Stamp(inst.head) }

// isBehind reports whether the replica is incomplete or wrong, and so needs a snapshot.
func (inst *instance) isBehind() bool { return inst.diverged || inst.log.Seq < inst.head.Seq }

// isLarge reports whether inst has so many actors that their changes come in bursts, and a snapshot is expensive.
func (inst *instance) isLarge() bool { return len(inst.log.slots) > maxBulkEvents }

// hasApplied reports whether u has operations, and the replica equals the log after them.
func (inst *instance) hasApplied(u *update) bool {
	return len(u.Ops) > 0 && !inst.diverged && inst.log.progress == progress{u.Head.Seq, u.Head.Hash}
}

// sorted returns the entries of an instance by name and uuid. The order keeps events independent of map order.
func (inst *instance) sorted() []*slot {
	return slices.SortedFunc(maps.Values(inst.log.slots), func(a, b *slot) int {
		return cmp.Or(cmp.Compare(a.name, b.name), compareUUIDs(a.actor, b.actor))
	})
}

// An index finds slots by name, and keeps the strings and lists that they share.
type index struct {
	names map[string]*slot         // first slot of each name; the lists are unsorted
	peak  int                      // largest size that names has had; see shrink
	lists map[string]*endpointList // by the joined endpoint names
}

// An endpointList is shared by all actors with the same endpoints.
type endpointList struct {
	names []string
	users int // reference count
}

func newIndex() index {
	return index{names: make(map[string]*slot), lists: make(map[string]*endpointList)}
}

// endpointSeparator joins endpoint names to a key of index.lists. No valid name contains it.
const endpointSeparator = "\x00"

// add puts s at the front of the list for its name, and makes it share that name and its endpoints.
func (x *index) add(s *slot, endpoints []string) {
	key := strings.Join(endpoints, endpointSeparator)
	list := x.lists[key]
	if list == nil {
		list = &endpointList{names: endpoints}
		x.lists[key] = list
	}
	list.users++
	s.endpoints = list
	if first := x.names[s.name]; first != nil {
		s.name = first.name
		s.next = first
		first.prev = s
	}
	x.names[s.name] = s
	s.instance.log.classify(s)
}

// remove unlinks s, and frees its endpoint list if no other slot uses it.
func (x *index) remove(s *slot) {
	delete(s.instance.log.nonEntities, s.actor)
	if s.endpoints.users--; s.endpoints.users == 0 {
		delete(x.lists, strings.Join(s.endpoints.names, endpointSeparator))
	}
	if s.next != nil {
		s.next.prev = s.prev
	}
	switch {
	case s.prev != nil:
		s.prev.next = s.next
	case s.next != nil:
		x.names[s.name] = s.next
	default:
		delete(x.names, s.name)
	}
	s.next, s.prev = nil, nil
}
