package discovery

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// Known returns the nodes that are up, and their actors.
func (r *Registrar) Known() (nodes []identity.NodeID, actors []identity.ActorID) {
	return r.match(func(identity.ActorID) bool { return true }, StateUp)
}

// Match returns the nodes that are up or suspect, since work may run on both. Of the actors that are up, it
// returns those for which is returns true, and copies no others. The registrar does nothing else while is runs.
func (r *Registrar) Match(is func(identity.ActorID) bool) (nodes []identity.NodeID, actors []identity.ActorID) {
	return r.match(is, StateUp, StateSuspect)
}

// match is Match for the nodes in those states.
func (r *Registrar) match(is func(identity.ActorID) bool, states ...State) (nodes []identity.NodeID, actors []identity.ActorID) {
	for _, n := range r.Nodes() {
		if slices.Contains(states, n.State) {
			nodes = append(nodes, n.Node)
		}
	}
	var runs []identity.UUID
	r.ask(func() { runs = r.core.runsFor(Query{}) })
	for len(runs) > 0 && r.done.Err() == nil {
		var some []identity.ActorID
		r.ask(func() { some, runs = r.core.matchSome(is, runs) })
		actors = append(actors, some...)
	}
	slices.SortFunc(actors, compareActors)
	return nodes, actors
}
