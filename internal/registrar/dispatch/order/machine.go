// Package order decides which queued run begins next. It is pure: it has no goroutine, clock, lock or I/O.
//
// A [Machine] knows all runs that wait or work. Runs that differ only in their ids share a lane, so a waiting run costs
// little more than its id. Each endpoint of a subqueue has a heap of the lanes whose first run could begin now. So no
// step depends on how many runs wait.
//
// A [Health] decides how many runs a node gets whose runs keep failing. [Alarms] has the times for which runs wait.
//
// # Rules
//
// The name of each rule's test has its number.
//
//	O1  Of the runs of a subqueue that could begin, the one with the highest priority
//	    is first, and then the one with the lowest key: its SortID, or else its id.
//	O2  One run of a group works at a time. They begin in the order of their arrival.
//	O3  A run with Replace replaces all runs of its group and Reach that have arrived earlier.
//	O4  No run begins whose batch is paused or at its limit, that is on hold, or
//	    that is not due.
//	O5  A node gets few of an owner's runs while these fail there and go well on
//	    another node. Those few come from other positions in the subqueue.
package order

import (
	"container/heap"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
)

// A Run is what the machine needs to know about a run.
type Run struct {
	ID     identity.UUID
	SortID identity.UUID // Unless it is zero, it gives the run its position and its age.
	Kind
	Group   string // Each owner has groups of their own.
	Order   int64  // Its position in the group.
	Replace bool
	Reach   actorname.Set // The actors whose runs it replaces.
	AtOnce  int           // The limit of its batch, unless that has a Setting. Zero changes nothing.
}

// A Kind is what the runs of a lane have in common.
type Kind struct {
	Actor, Endpoint, By string
	Batch               identity.UUID
	Priority            int
	IsOnHold            bool
	IsNotDue            bool          // It waits for a time or for other runs, and keeps its position in its group.
	Needs               Needs         // Take and Ready know its endpoint by a longer name; see [Split].
	Due                 identity.UUID // Unless it is zero, the run is as old as this id.
	WasOnHold           bool          // An operator has released it.
	CanWaitAtNode       bool          // Its own options do not rule out a prefetch.
}

// Owner returns the owner of the runs: alice for alice/bob.
func (k *Kind) Owner() string {
	owner, _, _ := strings.Cut(k.By, "/")
	return owner
}

// A Subqueue is the runs of one owner that wait for actors with one name.
type Subqueue struct{ Actor, Owner string }

// A Machine holds the runs that wait or work. Use [New] to make one.
type Machine struct {
	sortKeys
	lanes         map[Kind]*lane
	subqueues     map[Subqueue]map[string]*laneHeap // By endpoint. It has only heaps with lanes.
	batches       map[BatchKey]*batch
	batchesWithID map[identity.UUID]int // How many batches have each id.
	settings      map[BatchKey]Setting
	groups        map[groupKey]*group
	grouped       map[identity.UUID]*group // The groups of waiting runs.
	working       map[identity.UUID]runningRun
	waiting       map[string]int // By actor.

	changed     map[Subqueue]bool // Subqueues of which more runs may be able to begin.
	replacing   map[*group]bool   // Groups in which a run may have others to replace.
	memoryBytes int
	isLoading   bool
	now         time.Time // Zero until the first Advance, since nobody knows when loaded runs became ready.
}

// A runningRun is a run that a node has.
type runningRun struct {
	kind     Kind
	batch    *batch // Nil without one.
	group    *group // Likewise.
	isExempt bool   // From the limit of its batch.
}

// Roughly how many bytes of memory the parts of a machine take.
const (
	runCost    = 24
	laneCost   = 768
	memberCost = 512
)

// New returns an empty Machine, which decides the order in which queued runs start. It is in its loading phase, in
// which runs can be added cheaply in any order. Call [Machine.Loaded] before any other use.
func New() *Machine {
	return &Machine{
		lanes: make(map[Kind]*lane), subqueues: make(map[Subqueue]map[string]*laneHeap), batches: make(map[BatchKey]*batch),
		settings: make(map[BatchKey]Setting), groups: make(map[groupKey]*group), grouped: make(map[identity.UUID]*group),
		working: make(map[identity.UUID]runningRun), waiting: make(map[string]int), changed: make(map[Subqueue]bool),
		replacing: make(map[*group]bool), batchesWithID: make(map[identity.UUID]int), isLoading: true, sortKeys: newSortKeys(),
	}
}

// Loaded ends the loading phase. It sorts the runs, which were added in any order, and determines which can start.
func (m *Machine) Loaded() {
	m.isLoading = false
	// A lane has the runs that differ only in their ids. Its parked runs wait for their turn in a group.
	for _, l := range m.lanes {
		slices.SortFunc(l.ready, compare)
		slices.SortFunc(l.parked, compare)
		m.reindexLane(l)
	}
	for _, g := range m.groups {
		slices.SortFunc(g.members, compareMembers)
		m.unblockFirstInGroup(g)
	}
}

// Advance tells the time of the changes that follow. Only [Machine.Counts] depends on it.
func (m *Machine) Advance(now time.Time) { m.now = now }

// Size returns roughly how many bytes of memory the waiting runs take.
func (m *Machine) Size() int { return m.memoryBytes + sortIDCost*len(m.keys) }

// Waiting returns how many runs wait for actors with that name.
func (m *Machine) Waiting(actor string) int { return m.waiting[actor] }

// Has reports whether r waits.
func (m *Machine) Has(r *Run) bool {
	l := m.lanes[r.Kind]
	return l != nil && l.has(m.keyOf(r.ID))
}

// Add queues a run that the machine does not have. AtOnce, if set, limits how many runs of the batch work at a time,
// and the newest run's value wins. The runs of a group take turns, so such a run is parked until it is first in line.
// Reindexing updates which runs can start.
func (m *Machine) Add(r *Run) {
	// A lane has the runs that differ only in their ids. While loading, ids are appended, and sorted later.
	l, key := m.laneOf(r.Kind), m.addKey(r)
	if r.AtOnce > 0 && l.batch != nil && compare(key, l.batch.newest) > 0 {
		l.batch.atOnce, l.batch.newest = r.AtOnce, key
		m.reindexBatch(l.batch)
	}
	m.waiting[r.Actor]++
	m.memoryBytes += runCost
	if r.Group != "" {
		l.parked.add(key, m.isLoading)
		m.joinGroup(r, l)
		return
	}
	l.ready.add(key, m.isLoading)
	m.reindexLane(l)
}

// Remove removes r if it waits.
func (m *Machine) Remove(r *Run) {
	if m.Has(r) {
		m.remove(m.lanes[r.Kind], r.ID)
	}
}

// RemoveAll removes the waiting runs among ids, which must be sorted. Runs without a group go in one pass over all
// lists of waiting runs. Members of groups go one by one, because each removal may let the next member start.
func (m *Machine) RemoveAll(ids []identity.UUID) {
	if len(ids) == 0 {
		return
	}
	gone := idList(ids)
	for _, l := range m.lanes {
		before := len(l.ready)
		l.ready = slices.DeleteFunc(l.ready, func(key identity.UUID) bool { return gone.has(m.idOf(key)) && m.grouped[m.idOf(key)] == nil })
		if len(l.ready) < before {
			m.noteRemoved(l, before-len(l.ready))
		}
	}
	for _, id := range ids {
		if g := m.grouped[id]; g != nil {
			m.remove(g.members[g.indexOf(id)].lane, id)
		}
		m.removeKey(id)
	}
}

// remove removes the waiting run id from its lane l, and from its group if it has one. The run is either ready, or
// parked until its turn in the group.
func (m *Machine) remove(l *lane, id identity.UUID) {
	if key := m.keyOf(id); !l.ready.remove(key) {
		l.parked.remove(key)
	}
	m.removeKey(id)
	m.noteRemoved(l, 1)
	if g := m.grouped[id]; g != nil {
		m.leaveGroup(g, id)
	}
}

// noteRemoved updates the counts after n runs were removed from l, a list of similar waiting runs, and then the place
// of l in the dispatch order.
func (m *Machine) noteRemoved(l *lane, n int) {
	m.memoryBytes -= n * runCost
	if m.waiting[l.Actor] -= n; m.waiting[l.Actor] == 0 {
		delete(m.waiting, l.Actor)
	}
	m.reindexLane(l)
}

// Take removes the next startable run of one owner and actor name (subqueue) for one of the endpoints, and marks it as
// running. ok is false if there is none.
func (m *Machine) Take(subqueue Subqueue, endpoints []string) (id identity.UUID, ok bool) {
	// This is the list of similar runs that begins with the next one, by priority and then by age.
	first := m.firstLane(subqueue, endpoints)
	if first == nil {
		return id, false
	}
	id = m.idOf(first.ready[0])
	// This comes first, or the removal would let the group's next run start, and forget an empty batch.
	m.markRunning(id, runningRun{kind: first.Kind, batch: first.batch, group: m.grouped[id]})
	m.remove(first, id)
	return id, true
}

// Next returns up to n runs that Take will probably return soon, for prefetching. It looks only at the list of similar
// runs whose first has the highest priority and then the greatest age, although runs of other lists may come in
// between.
func (m *Machine) Next(subqueue Subqueue, endpoints []string, n int) []identity.UUID {
	first := m.firstLane(subqueue, endpoints)
	if first == nil {
		return nil
	}
	return m.appendIDs(nil, first.ready[:min(n, len(first.ready))])
}

// firstLane returns the lane (list of similar runs) with the next run to start for any of endpoints, or nil. Each
// endpoint with startable runs has a non-empty heap of lanes, so only the tops are compared.
func (m *Machine) firstLane(subqueue Subqueue, endpoints []string) (first *lane) {
	for _, endpoint := range endpoints {
		if s := m.subqueues[subqueue][endpoint]; s != nil && (first == nil || s.lanes[0].before(first)) {
			first = s.lanes[0]
		}
	}
	return first
}

// TakeRun marks the waiting run id as running, even if it is not next. It returns false unless the run could start now,
// and has the owner and actor name in subqueue and one of the endpoints.
func (m *Machine) TakeRun(subqueue Subqueue, endpoints []string, id identity.UUID) bool {
	for _, endpoint := range endpoints {
		// This heap has the lanes (lists of similar runs) that can start a run. It is nil if there are none.
		s := m.subqueues[subqueue][endpoint]
		if s == nil {
			continue
		}
		for _, l := range s.lanes {
			if l.ready.has(m.keyOf(id)) {
				// This comes first, or the removal would let the group's next run start, and forget an empty batch.
				m.markRunning(id, runningRun{kind: l.Kind, batch: l.batch, group: m.grouped[id]})
				m.remove(l, id)
				return true
			}
		}
	}
	return false
}

// Work adds a run that is already on a node, so that it counts against the concurrency limit of its batch, and keeps
// the other runs of its group waiting.
func (m *Machine) Work(r *Run) {
	w := runningRun{kind: r.Kind, batch: m.batchOf(r.Kind)}
	if r.Group != "" {
		w.group = m.groupOf(r)
	}
	m.markRunning(r.ID, w)
}

// markRunning marks a run as running. It then counts against the limit of its batch, and blocks its group.
func (m *Machine) markRunning(id identity.UUID, w runningRun) {
	m.working[id] = w
	if w.batch != nil {
		w.batch.working++
		m.reindexBatch(w.batch)
	}
	if g := w.group; g != nil {
		m.blockFirstInGroup(g)
		g.working = append(g.working, id)
	}
}

// End removes a running run, and frees its place in its batch and its group. It ignores an unknown id.
func (m *Machine) End(id identity.UUID) {
	// A run on a long-silent node may be exempt from its batch's limit, and must leave that count too.
	m.Exempt(id, false)
	w := m.working[id]
	delete(m.working, id)
	if w.batch != nil {
		w.batch.working--
		m.reindexBatch(w.batch)
	}
	if g := w.group; g != nil {
		g.working = slices.DeleteFunc(g.working, func(other identity.UUID) bool { return other == id })
		m.unblockFirstInGroup(g)
	}
}

// List returns the ids of the waiting runs of the kinds that selects accepts. That includes parked runs, which wait for
// their turn in a group.
func (m *Machine) List(selects func(*Kind) bool) (all []identity.UUID) {
	for _, l := range m.lanes {
		if selects(&l.Kind) {
			all = m.appendIDs(all, l.ready, l.parked)
		}
	}
	return all
}

// Extract removes the waiting runs of the kinds that selects accepts, and returns their ids. That includes parked runs,
// which wait for their turn in a group.
func (m *Machine) Extract(selects func(*Kind) bool) (all []identity.UUID) {
	for _, l := range m.lanes {
		if !selects(&l.Kind) {
			continue
		}
		// The loop below ranges over the copied ids, because remove changes the lane's lists.
		first := len(all)
		all = m.appendIDs(all, l.ready, l.parked)
		for _, id := range all[first:] {
			m.remove(l, id)
		}
	}
	return all
}

// IsReady reports whether any run could begin now.
func (m *Machine) IsReady() bool { return len(m.subqueues) > 0 }

// HasReady reports whether a run of the subqueue could begin now.
func (m *Machine) HasReady(subqueue Subqueue) bool { return m.subqueues[subqueue] != nil }

// Ready returns roughly how many of one owner's runs for one actor name could begin now, for each endpoint that has
// some.
func (m *Machine) Ready(subqueue Subqueue) map[string]int {
	// A lane is a list of similar runs, of which at least one can start. Counting this many is enough to keep the
	// workers of a node busy.
	const lanes = 64
	ready := make(map[string]int)
	for endpoint, s := range m.subqueues[subqueue] {
		for _, l := range s.lanes[:min(len(s.lanes), lanes)] {
			ready[endpoint] += l.startable()
		}
	}
	return ready
}

// Subqueues returns the subqueues of which a run could begin now. With onlyChanged, it returns those that may have got
// more such runs since the last call. A subqueue has the runs of one owner for one actor name, and is in m.subqueues
// only while one of them can start.
func (m *Machine) Subqueues(onlyChanged bool) (subqueues []Subqueue) {
	if onlyChanged {
		for subqueue := range m.changed {
			if m.subqueues[subqueue] != nil {
				subqueues = append(subqueues, subqueue)
			}
		}
	} else {
		for subqueue := range m.subqueues {
			subqueues = append(subqueues, subqueue)
		}
	}
	clear(m.changed)
	return subqueues
}

// laneOf returns the lane of k, the list of the waiting runs of that kind. A missing lane is created, and registered
// with its batch if it has one.
func (m *Machine) laneOf(k Kind) *lane {
	l := m.lanes[k]
	if l == nil {
		l = &lane{Kind: k, batch: m.batchOf(k)}
		if k.WasOnHold {
			l.released = m.now
		}
		m.lanes[k] = l
		m.memoryBytes += l.cost()
		if l.batch != nil {
			l.batch.lanes[l] = true
		}
	}
	return l
}

// reindexLane must follow each change to l, a list of waiting runs that differ only in their ids. It keeps l in the
// heap for its endpoint and requirements (Wanted) exactly while one of its runs can start. It then also flags the
// owner's queue for that actor, so that nodes are told of the runs. Empty heaps and lists are deleted. While loading,
// the lists are unsorted and it does nothing.
func (m *Machine) reindexLane(l *lane) {
	if m.isLoading {
		return
	}
	subqueue := Subqueue{l.Actor, l.Owner()}
	switch isReady := l.startable() > 0; {
	case isReady && l.heap != nil:
		heap.Fix(l.heap, l.index)
		m.changed[subqueue] = true
	case isReady:
		l.heap = m.heapOf(subqueue, l.Wanted())
		heap.Push(l.heap, l)
		m.changed[subqueue] = true
	case l.heap != nil:
		heap.Remove(l.heap, l.index)
		if l.heap.Len() == 0 {
			delete(m.subqueues[subqueue], l.Wanted())
		}
		l.heap = nil
		if len(m.subqueues[subqueue]) == 0 {
			delete(m.subqueues, subqueue)
		}
	}
	// The second test keeps a list from being deleted twice.
	if l.len() == 0 && m.lanes[l.Kind] == l {
		delete(m.lanes, l.Kind)
		m.memoryBytes -= l.cost()
		if l.batch != nil {
			delete(l.batch.lanes, l)
			m.reindexBatch(l.batch)
		}
	}
}

// heapOf returns the heap that orders the startable runs of one owner and actor name (subqueue) for an endpoint. It
// adds the heap if necessary.
func (m *Machine) heapOf(subqueue Subqueue, endpoint string) *laneHeap {
	if m.subqueues[subqueue] == nil {
		m.subqueues[subqueue] = make(map[string]*laneHeap)
	}
	if m.subqueues[subqueue][endpoint] == nil {
		m.subqueues[subqueue][endpoint] = new(laneHeap)
	}
	return m.subqueues[subqueue][endpoint]
}
