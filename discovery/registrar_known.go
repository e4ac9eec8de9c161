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

// Match returns the nodes on which work may run: those that are up, and those that have been silent for
// a short time. Of the actors that are up, it returns those for which is returns true, and copies no others.
// The registrar does nothing else while is runs.
func (r *Registrar) Match(is func(identity.ActorID) bool) (nodes []identity.NodeID, actors []identity.ActorID) {
	r.ask(func() { nodes = r.core.mayWork(time.Now()) })
	slices.SortFunc(nodes, compareNodes)
	return nodes, r.matchActors(is)
}

// matchActors returns the actors of [Registrar.Match].
func (r *Registrar) matchActors(is func(identity.ActorID) bool) (actors []identity.ActorID) {
	var runs []identity.UUID
	r.ask(func() { runs = r.core.runsFor(Query{}) })
	for len(runs) > 0 && r.done.Err() == nil {
		var some []identity.ActorID
		r.ask(func() { some, runs = r.core.matchSome(is, runs) })
		actors = append(actors, some...)
	}
	slices.SortFunc(actors, compareActors)
	return actors
}
