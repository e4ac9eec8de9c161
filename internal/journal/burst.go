package journal

import "github.com/tandem-actors/tandem/internal/base/actorname"

// Limit (history): Unpublished events of a node: {}. Further ones about entities that had no work, and lose their lease
// or fail at their end, may be left out. They then count as missed.
const maxBacklog = nodeSize - maxBatch

// isExcess reports whether e is about an idle entity that its node ends, and the ring is about to lose unpublished events.
// Only a failed end has such events, but all entities of a node fail together if it loses its leases, or their database is
// down in a drain. They would evict all others, such as the one which tells "tandem drain" of the failure.
func (n *Node) isExcess(e *Event) bool {
	if e.Kind != ActorCanceled && e.Kind != ActorGone || !actorname.IsEntity(e.Actor.Name) {
		return false
	}
	who, _ := e.Asked()
	isMinor := e.Kind == ActorGone || e.Count == 0 && who.UUID == n.id.UUID
	return isMinor && n.ring.importantAfter(n.published.Load()) >= maxBacklog
}
