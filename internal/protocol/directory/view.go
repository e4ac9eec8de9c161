package directory

import (
	"maps"
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// reasonMissed is the reason of an actor whose end a watch has not seen, and whose node lives.
const reasonMissed = "it ended while the watch was behind"

// A view has what a watch has reported as up or suspect, and decides what it reports next. It does no I/O.
type view struct {
	hasActors bool                                     // Otherwise it has nodes.
	byNode    map[identity.UUID]map[identity.UUID]Item // By node, and then by actor. No inner map is empty.
}

func newView(f Filter) *view {
	return &view{hasActors: f.Actors, byNode: make(map[identity.UUID]map[identity.UUID]Item)}
}

// apply records changes, and returns what is new in them.
func (v *view) apply(changes []Item) (news []Item) {
	for _, change := range changes {
		for _, item := range v.expand(change) {
			if item, isNew := v.put(item); isNew {
				news = append(news, item)
			}
		}
	}
	return news
}

// expand turns the change of a node into those of its actors, if the view has actors.
func (v *view) expand(change Item) []Item {
	if !v.hasActors || !change.isNode() {
		return []Item{change}
	}
	actors := sortByName(slices.Collect(maps.Values(v.byNode[change.Node.UUID])))
	for i := range actors {
		actors[i].State, actors[i].Reason = change.State, change.Reason
	}
	return actors
}

// put records item, and returns it as it is reported. Another reason for the same state is not new.
func (v *view) put(item Item) (_ Item, isNew bool) {
	node := item.Node.UUID
	old, isKnown := v.byNode[node][item.Actor]
	item.Draining = item.Draining || old.Draining // A drain never ends, but registrars forget it when the node leaves.
	if item.isGone() {
		delete(v.byNode[node], item.Actor)
		if len(v.byNode[node]) == 0 {
			delete(v.byNode, node)
		}
		return item, isKnown
	}
	if v.byNode[node] == nil {
		v.byNode[node] = make(map[identity.UUID]Item)
	}
	v.byNode[node][item.Actor] = item
	return item, item.State != old.State || item.Draining != old.Draining
}

// missingFrom returns the items that list lacks, and their nodes.
func (v *view) missingFrom(list []Item) (missing []Item, nodes []identity.NodeID) {
	isListed := make(map[[2]identity.UUID]bool, len(list))
	for _, item := range list {
		isListed[[2]identity.UUID{item.Node.UUID, item.Actor}] = true
	}
	for node, items := range v.byNode {
		before := len(missing)
		for actor, item := range items {
			if !isListed[[2]identity.UUID{node, actor}] {
				missing = append(missing, item)
			}
		}
		if len(missing) > before {
			nodes = append(nodes, missing[before].Node)
		}
	}
	return sortByName(missing), nodes
}

// explain returns an item that a list lacks, with the state that follows from that of its node.
func explain(missing, node Item) Item {
	if missing.isNode() || node.isGone() {
		missing.State, missing.Reason = node.State, node.Reason
	} else {
		missing.State, missing.Reason = Left, reasonMissed
	}
	return missing
}
