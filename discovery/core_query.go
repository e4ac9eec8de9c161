package discovery

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A State says what a registrar knows about the life of a node, and so of its actors.
type State string

// The states of nodes and actors.
const (
	StateUp      State = "up"
	StateSuspect State = "suspect" // does not answer; hidden, not yet evicted
	StateEvicted State = "evicted" // kept for a while, in case the node comes back
)

// A Query selects actors that match all of its fields.
type Query struct {
	Name string // exact name; empty: any
	Node string // name or uuid of the node; empty: any
	All  bool   // also those that are not up
}

// A Record is an actor as a registrar sees it.
type Record struct {
	Entry
	State        State     `json:"state"`
	NodeLastSeen time.Time `json:"node_last_seen,omitzero"` // zero: known through gossip only
}

// A NodeRecord is one run of a node as a registrar sees it.
type NodeRecord struct {
	Node     identity.NodeID `json:"node"`
	State    State           `json:"state"`
	Actors   int             `json:"actors"`
	LastSeen time.Time       `json:"last_seen,omitzero"` // zero: known through gossip only
	Epoch    uint64          `json:"epoch"`              // rises with each run of a name
	Reason   string          `json:"reason,omitempty"`   // why it is suspect or evicted
	Behind   bool            `json:"behind"`             // it has registered something that this registrar does not have yet

	// Draining is set if the node has said that it takes no more work. That does not change its
	// State. Nodes and registrars of older releases never set it.
	Draining bool `json:"draining,omitempty"`
}

func (r *registry) state(o *run) State {
	switch {
	case o.isBuried || r.hasObit(o.head.Node.UUID):
		return StateEvicted
	case o.isSuspect():
		return StateSuspect
	default:
		return StateUp
	}
}

// maxAnswer is how many bytes of actors fit into an answer, unless the bus takes less. It has the newest
// ones.
const maxAnswer = 256 << 10

// find returns the live actors of exactly that name in the order of rule 8, as many as fit into an
// answer.
func (r *registry) find(name string) []found { return r.findOn(StateUp, name) }

// findOn is find for actors on runs in that state.
func (r *registry) findOn(state State, name string) []found {
	var slots []*slot
	for s := r.index.names[name]; s != nil; s = s.next {
		if r.state(s.run) == state {
			slots = append(slots, s)
		}
	}
	slices.SortFunc(slots, compareSlots)
	answer := make([]found, 0, len(slots))
	room := r.room
	for _, s := range slots {
		if room -= 96 + len(s.name) + len(s.run.head.Node.Name); room < 0 { // Rather more than it takes.
			break
		}
		answer = append(answer, found{s.id(), s.registered})
	}
	return answer
}

// ofName returns the actors selected by q, which has a name. They are not sorted: the caller does
// that, outside of the loop.
func (r *registry) ofName(q Query) (records []Record) {
	for s := r.index.names[q.Name]; s != nil; s = s.next {
		if r.selects(s.run, q) {
			records = append(records, Record{s.entry(), r.state(s.run), s.run.heard})
		}
	}
	return records
}

// selects reports whether q selects actors of o, apart from their names.
func (r *registry) selects(o *run, q Query) bool {
	node := o.head.Node
	return !o.isBuried && (q.All || r.state(o) == StateUp) && (q.Node == "" || q.Node == node.Name || q.Node == node.UUID.String())
}

// runsFor returns the runs whose actors q may select.
func (r *registry) runsFor(q Query) (runs []identity.UUID) {
	for _, o := range r.list {
		if r.selects(o, q) {
			runs = append(runs, o.head.Node.UUID)
		}
	}
	return runs
}

// maxPart is about how many actors are copied at a time, so that a long list does not delay
// heartbeats. A run is copied as a whole.
const maxPart = 4096

// listSome returns the selected actors of the first runs, unsorted, and the runs that are left for
// next time.
func (r *registry) listSome(q Query, runs []identity.UUID) (records []Record, rest []identity.UUID) {
	n, actors := 0, 0
	for n < len(runs) && actors < maxPart {
		if o := r.runs[runs[n]]; o != nil {
			actors += len(o.log.slots)
		}
		n++
	}
	records = make([]Record, 0, actors)
	for _, id := range runs[:n] {
		o := r.runs[id]
		if o == nil || !r.selects(o, q) { // It has changed since runsFor.
			continue
		}
		state := r.state(o)
		for _, s := range o.log.slots {
			records = append(records, Record{s.entry(), state, o.heard})
		}
	}
	return records, runs[n:]
}

// matchSome returns those actors of the first runs for which is returns true, unsorted, and the runs that
// are left for next time.
func (r *registry) matchSome(is func(identity.ActorID) bool, runs []identity.UUID) (actors []identity.ActorID, rest []identity.UUID) {
	for seen := 0; len(runs) > 0 && seen < maxPart; runs = runs[1:] {
		o := r.runs[runs[0]]
		if o == nil || !r.selects(o, Query{}) { // It has changed since runsFor.
			continue
		}
		seen += len(o.log.slots)
		for _, s := range o.log.slots {
			if id := s.id(); is(id) {
				actors = append(actors, id)
			}
		}
	}
	return actors, runs
}

// nodes returns all runs, unsorted.
func (r *registry) nodes() []NodeRecord {
	records := []NodeRecord{}
	for _, o := range r.list {
		records = append(records, NodeRecord{
			o.head.Node, r.state(o), len(o.log.slots), o.heard, o.head.Epoch, r.reason(o), o.isBehind(), o.head.Draining,
		})
	}
	return records
}

// A node that was evicted after a silence of stallTime beyond its heartbeat may only have stalled: a crash is
// noticed sooner. For stalledFor after that, its work may still run.
const (
	stallTime  = 2 * time.Second
	stalledFor = time.Minute
)

// mayWork returns the nodes on which work may run, unsorted: those that are up or suspect, or have stalled.
func (r *registry) mayWork(now time.Time) (nodes []identity.NodeID) {
	for _, o := range r.list {
		ob, isEvicted := r.obits[o.head.Node.UUID]
		at := time.Unix(0, ob.At)
		hasStalled := isEvicted && !ob.isFinal() && !o.heard.IsZero() && at.Sub(o.heard) >= r.beat+stallTime && now.Sub(at) < stalledFor
		if hasStalled || r.state(o) != StateEvicted {
			nodes = append(nodes, o.head.Node)
		}
	}
	return nodes
}

// living returns the runs that are not dead, sorted; if there are very many, some of them.
func (r *registry) living() (runs []identity.NodeID) {
	for _, o := range r.list {
		if !r.hasObit(o.head.Node.UUID) && len(runs) < savedRuns {
			runs = append(runs, o.head.Node)
		}
	}
	slices.SortFunc(runs, compareNodes)
	return runs
}

// reason returns why a run is not up.
func (r *registry) reason(o *run) string {
	if ob, isDead := r.obits[o.head.Node.UUID]; isDead {
		return ob.Reason
	}
	return o.reason
}

func compareNodes(a, b identity.NodeID) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), compareUUIDs(a.UUID, b.UUID))
}

// compareActors sorts for people: by name, node and uuid.
func compareActors(a, b identity.ActorID) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Node.Name, b.Node.Name), compareUUIDs(a.UUID, b.UUID))
}

// report fills in the part of s that the core knows.
func (c *core) report(now time.Time, s *Status) {
	s.BusError, s.Draining, s.Degraded = c.busError, c.draining, c.degraded(now)
	s.Known, _ = c.roster.count()
	s.Missing = c.roster.dead()
	s.Malformed += c.malformed
	for _, o := range c.list {
		switch c.registry.state(o) {
		case StateUp:
			s.Nodes++
			s.Actors += len(o.log.slots)
			if o.isBehind() {
				s.Behind++
			}
		case StateSuspect:
			s.Suspects++
		case StateEvicted:
			s.Evicted++
		}
	}
}
