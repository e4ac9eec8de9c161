package discovery

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/directory"
)

// This file reads the registry for package directory. Its functions run on the loop, but the core never calls them.

// nodeItem returns the state of any node, as other nodes are told.
func (r *registry) nodeItem(node identity.NodeID) directory.Item {
	inst := r.instances[node.UUID]
	item := directory.Item{Node: node, State: directory.Up, Draining: inst != nil && inst.head.Draining}
	ts, isDead := r.tombstones[node.UUID]
	if !isDead {
		ts, isDead = r.archived(node)
	}
	switch {
	case isDead && ts.IsFinal():
		item.State, item.Reason = directory.Left, ts.Reason
	case isDead:
		item.State, item.Reason = directory.Evicted, ts.Reason
	case inst == nil:
		item.State, item.Reason = directory.Unknown, "the registrar no longer knows it"
	case inst.isSuspect():
		item.State, item.Reason = directory.Suspect, inst.reason
	}
	item.Reason = strings.ToValidUTF8(item.Reason, "?") // It may be an operator's text, and decoders refuse other bytes.
	return item
}

// actorItem returns an actor in the state of its node.
func actorItem(node directory.Item, actor identity.UUID, name string) directory.Item {
	return directory.Item{Node: node.Node, Actor: actor, Name: name, State: node.State, Reason: node.Reason}
}

// changeOf returns the state of the node or actor that an event of the last step is about.
func (r *registry) changeOf(e Event) directory.Item {
	item := r.nodeItem(e.Node)
	if e.Actor == nil {
		return item
	}
	item = actorItem(item, e.Actor.UUID, e.Actor.Name)
	if e.Type != EventActorRegistered {
		item.State, item.Reason = directory.Left, e.Reason
	}
	if e.Canceller != "" {
		item.Reason = strings.TrimSuffix("canceled by "+e.Canceller+": "+e.Reason, ": ")
	}
	return item
}

// actorItems returns a page and one more of the actors of a node that f selects: those whose uuids are next above after.
// It never sorts more than two pages, because a node may have hundreds.
func (r *registry) actorItems(id identity.NodeID, f directory.Filter, after identity.UUID) (items []directory.Item) {
	const limit = directory.PageItems + 1
	inst := r.instances[id.UUID]
	if inst == nil {
		return nil
	}
	var found []*slot
	var cutOff *slot // The first that has not fit.
	trim := func() {
		slices.SortFunc(found, func(a, b *slot) int { return compareUUIDs(a.actor, b.actor) })
		if len(found) > limit {
			found, cutOff = found[:limit], found[limit]
		}
	}
	for actor, s := range r.slotsNamed(inst, f.Name) {
		mayFit := cutOff == nil || compareUUIDs(actor, cutOff.actor) < 0
		if mayFit && compareUUIDs(actor, after) > 0 && f.HasName(s.name) {
			found = append(found, s)
		}
		if len(found) == 2*limit {
			trim()
		}
	}
	trim()
	node := r.nodeItem(id)
	for _, s := range found {
		items = append(items, actorItem(node, s.actor, s.name))
	}
	return items
}

// slotsNamed returns the actors of inst with that name, or all if it is empty.
func (r *registry) slotsNamed(inst *instance, name string) iter.Seq2[identity.UUID, *slot] {
	if name == "" {
		return maps.All(inst.log.slots)
	}
	return func(yield func(identity.UUID, *slot) bool) {
		for s := r.index.names[name]; s != nil; s = s.next {
			if s.instance == inst && !yield(s.actor, s) {
				return
			}
		}
	}
}
