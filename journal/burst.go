package journal

import "github.com/tandem-actors/tandem/internal/base/actorname"

// Limit (history): Unpublished events of a node: {}. Further ones about idle entities that the node ends may be left
// out, and then count as missed.
const maxBacklog = nodeSize - maxBatch

// isExcess reports whether e is about an idle entity that its node ends, and the ring is about to lose unpublished events.
// A large drain would otherwise evict all others, such as the one which says that a hook has failed.
func (n *Node) isExcess(e *Event) bool {
	if e.Kind != ActorCanceled && e.Kind != ActorGone || !actorname.IsEntity(e.Actor.Name) {
		return false
	}
	who, _ := e.Asked()
	isMinor := e.Kind == ActorGone || e.Count == 0 && who.UUID == n.id.UUID
	return isMinor && n.ring.importantAfter(n.published.Load()) >= maxBacklog
}
