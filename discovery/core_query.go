package discovery

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
)

// A State says whether a registrar considers a node, and with it the node's actors, alive.
type State string

// The states of nodes and actors.
const (
	StateUp      State = "up"
	StateSuspect State = "suspect" // does not answer; hidden, not yet evicted
	StateEvicted State = "evicted" // kept for a while, in case the node comes back
)

// A Query selects actors that match all of its fields.
type Query struct {
	Name string // exact name; empty matches all
	Node string // name or uuid of the node; empty matches all
	All  bool   // include actors that are not up

	NoEntities bool // leave out entities, of which a node may have a million
}

// admits reports whether s matches q.NoEntities.
func (q Query) admits(s *slot) bool { return !q.NoEntities || !actorname.IsEntity(s.name) }

// A Record is an actor as a registrar sees it.
type Record struct {
	Entry
	State        State     `json:"state"`
	NodeLastSeen time.Time `json:"node_last_seen,omitzero"` // zero if known only by gossip
}

// A NodeRecord is one instance of a node as a registrar sees it.
type NodeRecord struct {
	Node     identity.NodeID `json:"node"`
	State    State           `json:"state"`
	Actors   int             `json:"actors"`
	LastSeen time.Time       `json:"last_seen,omitzero"` // zero if known only by gossip
	Epoch    uint64          `json:"epoch"`              // increases with each start of a node with this name
	Reason   string          `json:"reason,omitempty"`   // why it is suspect or evicted
	Behind   bool            `json:"behind"`             // the registrar lacks some of the node's registrations

	// Draining is set if the node has said that it takes no more work. That does not change its
	// State.
	Draining bool `json:"draining,omitempty"`
	// GuestAddr is where the node answers pings of the ring, if that had no room for it. Otherwise it is empty.
	GuestAddr string `json:"-"`
	// Version is the version of Tandem that the node runs.
	Version string `json:"version,omitempty"`
}

// state returns the state of inst and its actors. A forgotten instance counts as evicted, because its actors stay in
// the index until purgeDropped reaches them.
func (r *registry) state(inst *instance) State {
	switch {
	case inst.isDropped || r.hasTombstone(inst.head.Node.UUID):
		return StateEvicted
	case inst.isSuspect():
		return StateSuspect
	default:
		return StateUp
	}
}

// slotsOn returns the actors of exactly that name whose instances are in the given state, unsorted.
func (r *registry) slotsOn(state State, name string) (slots []*slot) {
	for s := r.index.names[name]; s != nil; s = s.next {
		if r.state(s.instance) == state {
			slots = append(slots, s)
		}
	}
	return slots
}

// newest sorts slots in the order of rule 8, and returns as many as fit into an answer.
func (r *registry) newest(slots []*slot) []foundActor {
	slices.SortFunc(slots, compareSlots)
	var answer []foundActor
	room := r.answerLimit
	for _, s := range slots {
		if room -= s.answerSize(); room < 0 {
			break
		}
		answer = append(answer, foundActor{Actor: s.id(), Registered: s.registered})
	}
	return answer
}

// listByName returns the actors that q selects. q.Name must be set. The caller sorts the result, so that sorting
// does not block the loop.
func (r *registry) listByName(q Query) (records []Record) {
	for s := r.index.names[q.Name]; s != nil; s = s.next {
		if r.selects(s.instance, q) && q.admits(s) {
			records = append(records, Record{s.entry(), r.state(s.instance), s.instance.lastHeard})
		}
	}
	return records
}

// selects reports whether inst matches q.Node and q.All. It ignores q.Name.
func (r *registry) selects(inst *instance, q Query) bool {
	if inst.isDropped || !q.All && r.state(inst) != StateUp {
		return false
	}
	node := inst.head.Node
	return q.Node == "" || q.Node == node.Name || q.Node == node.UUID.String()
}

// instancesFor returns the instances whose actors q may select.
func (r *registry) instancesFor(q Query) (instances []identity.UUID) {
	for _, inst := range r.list {
		if r.selects(inst, q) {
			instances = append(instances, inst.head.Node.UUID)
		}
	}
	return instances
}

// listBatch is roughly how many actors are copied in one turn of the loop, so that a long list does not delay
// heartbeats. An instance is never split between batches.
const listBatch = 4096

// listSome returns one batch of the actors that q selects, unsorted, and the instances that remain for the next call.
// instances comes from instancesFor. q.Name is ignored; see listByName.
func (r *registry) listSome(q Query, instances []identity.UUID) (records []Record, rest []identity.UUID) {
	n, actors := 0, 0 // Count first, so that records is allocated once.
	for n < len(instances) && actors < listBatch {
		if inst := r.instances[instances[n]]; inst != nil {
			actors += len(inst.log.slotsFor(q))
		}
		n++
	}
	records = make([]Record, 0, actors)
	for _, id := range instances[:n] {
		inst := r.instances[id]
		if inst == nil || !r.selects(inst, q) { // It has changed since instancesFor.
			continue
		}
		state := r.state(inst)
		for _, s := range inst.log.slotsFor(q) {
			records = append(records, Record{s.entry(), state, inst.lastHeard})
		}
	}
	return records, instances[n:]
}

// matchSome returns one batch of the actors of q for which match returns true, and the instances that remain.
func (r *registry) matchSome(q Query, match func(identity.ActorID) bool, instances []identity.UUID) (actors []identity.ActorID, rest []identity.UUID) {
	for seen := 0; len(instances) > 0 && seen < listBatch; instances = instances[1:] {
		inst := r.instances[instances[0]]
		if inst == nil || !r.selects(inst, q) { // It has changed since instancesFor.
			continue
		}
		seen += len(inst.log.slotsFor(q))
		for _, s := range inst.log.slotsFor(q) {
			if id := s.id(); match(id) {
				actors = append(actors, id)
			}
		}
	}
	return actors, instances
}

// actorsWith returns the live actors with that uuid, unsorted. It visits each instance, but none of their other actors.
func (r *registry) actorsWith(id identity.UUID) (actors []identity.ActorID) {
	for _, inst := range r.list {
		if s := inst.log.slots[id]; s != nil && r.state(inst) == StateUp {
			actors = append(actors, s.id())
		}
	}
	return actors
}

// nodes returns all instances, unsorted.
func (r *registry) nodes() []NodeRecord {
	records := []NodeRecord{}
	for _, inst := range r.list {
		records = append(records, NodeRecord{
			inst.head.Node, r.state(inst), len(inst.log.slots), inst.lastHeard, inst.head.Epoch, r.reason(inst), inst.isBehind(), inst.head.Draining,
			inst.guestAddr, inst.head.Release,
		})
	}
	return records
}

// Limits for telling a stalled node from one that crashed.
const (
	// An evicted node may only have stalled if it had been silent for a heartbeat plus stallTime, because a crash
	// is noticed sooner.
	stallTime = 2 * time.Second
	// stalledFor is how long after such an eviction the node's work is assumed to be still running.
	stalledFor = time.Minute
)

// mayWork returns the nodes on which work may run, unsorted: those that are up or suspect, or have stalled. A stalled
// node was evicted, but may only be paused, so its work may still go on; see stallTime. So may that of a node that has
// been heard since its eviction.
func (r *registry) mayWork(now time.Time) (nodes []identity.NodeID) {
	for _, inst := range r.list {
		ts, isEvicted := r.tombstones[inst.head.Node.UUID]
		at := time.Unix(0, ts.At)
		mayReturn := isEvicted && !ts.IsFinal() && now.Sub(at) < stalledFor
		hasStalled := mayReturn && r.mayHaveStalled(inst, at)
		// A node that goes on is heard before it learns of its eviction and refutes it.
		isBack := isEvicted && inst.lastHeard.After(inst.since) && now.Sub(inst.lastHeard) < stalledFor
		if hasStalled || isBack || r.state(inst) != StateEvicted {
			nodes = append(nodes, inst.head.Node)
		}
	}
	return nodes
}

// mayHaveStalled reports whether an instance that was evicted at that time may only be paused. A crash is noticed
// sooner than a pause. An instance whose eviction waited for a mass failure or a proxy has had its time to return.
func (r *registry) mayHaveStalled(inst *instance, evicted time.Time) bool {
	silence := evicted.Sub(inst.silentSince())
	if !inst.reportedSilent.IsZero() { // Another registrar's turn may have come sooner (rule 22).
		silence = max(silence, evicted.Sub(laterOf(inst.lastHeard, inst.reportedSilent)))
	}
	return silence >= r.beat+stallTime && silence < massFailureHold && !inst.isReconnecting()
}

// living returns up to maxSavedInstances instances without a tombstone, sorted. They are sorted so that saveLoop can
// compare two results.
func (r *registry) living() (instances []identity.NodeID) {
	for _, inst := range r.list {
		if !r.hasTombstone(inst.head.Node.UUID) && len(instances) < maxSavedInstances {
			instances = append(instances, inst.head.Node)
		}
	}
	slices.SortFunc(instances, compareNodes)
	return instances
}

// reason returns why an instance is not up.
func (r *registry) reason(inst *instance) string {
	if ts, isDead := r.tombstones[inst.head.Node.UUID]; isDead {
		return ts.Reason
	}
	return inst.reason
}

// compareNodes orders instances for display: by name and uuid.
func compareNodes(a, b identity.NodeID) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), compareUUIDs(a.UUID, b.UUID))
}

// compareActors orders actors for display: by name, node name and uuid.
func compareActors(a, b identity.ActorID) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Node.Name, b.Node.Name), compareUUIDs(a.UUID, b.UUID))
}

// report fills in the part of s that the core knows, except Degraded.
func (c *core) report(s *Status) {
	s.BusError = c.busError
	s.Draining = c.draining
	s.Known, _ = c.registrars.count()
	s.Missing = c.registrars.dead()
	s.Malformed += c.malformed // s already counts the messages that could not be decoded.
	for _, inst := range c.list {
		switch c.registry.state(inst) {
		case StateUp:
			s.Nodes++
			s.Actors += len(inst.log.slots)
			if inst.isBehind() {
				s.Behind++
			}
		case StateSuspect:
			s.Suspects++
		case StateEvicted:
			s.Evicted++
		}
	}
}
