package discovery

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Known returns the nodes that are up, and their actors.
func (r *Registrar) Known() (nodes []identity.NodeID, actors []identity.ActorID) {
	for _, n := range r.Nodes() {
		if n.State == StateUp {
			nodes = append(nodes, n.Node)
		}
	}
	return nodes, r.matchActors(func(identity.ActorID) bool { return true })
}

// Match returns the nodes on which work may run: those that are up, and those that have been silent for a short
// time. It also returns the live actors for which is returns true, without copying the others. That function
// runs on the registrar's loop and blocks it, so it must be fast.
func (r *Registrar) Match(is func(identity.ActorID) bool) (nodes []identity.NodeID, actors []identity.ActorID) {
	r.onLoop(func() { nodes = r.core.mayWork(time.Now()) })
	slices.SortFunc(nodes, compareNodes)
	return nodes, r.matchActors(is)
}

// matchActors returns the actors of [Registrar.Match].
func (r *Registrar) matchActors(is func(identity.ActorID) bool) (actors []identity.ActorID) {
	var instances []identity.UUID
	r.onLoop(func() { instances = r.core.instancesFor(Query{}) })
	for len(instances) > 0 && r.done.Err() == nil {
		var some []identity.ActorID
		r.onLoop(func() { some, instances = r.core.matchSome(is, instances) })
		actors = append(actors, some...)
	}
	slices.SortFunc(actors, compareActors)
	return actors
}
