package discovery

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// List returns the actors that q selects, sorted by name, node and uuid. It returns none once the registrar is
// closed. The actors of each node are a consistent snapshot, but different nodes may be read at slightly
// different times.
func (r *Registrar) List(q Query) []Record {
	records := []Record{} // Not nil, so that an empty list is [] in JSON.
	var instances []identity.UUID
	r.onLoop(func() {
		// The index finds one name in a single turn of the loop. Other lists are copied in batches; see listBatch.
		if q.Name != "" {
			records = append(records, r.core.listByName(q)...)
			return
		}
		instances = r.core.instancesFor(q)
	})
	for len(instances) > 0 && r.done.Err() == nil {
		var some []Record
		r.onLoop(func() { some, instances = r.core.listSome(q, instances) })
		records = append(records, some...)
	}
	slices.SortFunc(records, func(a, b Record) int { return compareActors(a.Actor, b.Actor) })
	return records
}

// Nodes returns all instances of nodes, sorted by name and uuid, including those that are suspect or
// were evicted lately.
func (r *Registrar) Nodes() []NodeRecord {
	records := []NodeRecord{}
	r.onLoop(func() { records = r.core.nodes() })
	slices.SortFunc(records, func(a, b NodeRecord) int { return compareNodes(a.Node, b.Node) })
	return records
}

// Known returns the nodes that are up, and their actors.
func (r *Registrar) Known() (nodes []identity.NodeID, actors []identity.ActorID) {
	for _, n := range r.Nodes() {
		if n.State == StateUp {
			nodes = append(nodes, n.Node)
		}
	}
	return nodes, r.matchActors(Query{}, func(identity.ActorID) bool { return true })
}

// Match returns the nodes on which work may run: those that are up, and those that have been silent for a short
// time. It also returns the live actors for which is returns true, without copying the others. That function
// runs on the registrar's loop and blocks it, so it must be fast.
func (r *Registrar) Match(is func(identity.ActorID) bool) (nodes []identity.NodeID, actors []identity.ActorID) {
	r.onLoop(func() { nodes = r.core.mayWork(time.Now()) })
	slices.SortFunc(nodes, compareNodes)
	return nodes, r.matchActors(Query{}, is)
}

// matchActors returns the actors of q for which is returns true, sorted. It reads them in batches, between which the
// loop handles other inputs.
func (r *Registrar) matchActors(q Query, is func(identity.ActorID) bool) (actors []identity.ActorID) {
	var instances []identity.UUID
	r.onLoop(func() { instances = r.core.instancesFor(q) })
	for len(instances) > 0 && r.done.Err() == nil {
		var some []identity.ActorID
		r.onLoop(func() { some, instances = r.core.matchSome(q, is, instances) })
		actors = append(actors, some...)
	}
	slices.SortFunc(actors, compareActors)
	return actors
}
