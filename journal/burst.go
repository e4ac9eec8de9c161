package journal

import (
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/actorname"
)

const (
	// Limit (history): Events about idle entities that their node ends: {} in {burstWindow} on each node, two for each
	// entity. Further ones may be left out, and then count as missed.
	maxBurst    = 1024
	burstWindow = 10 * time.Second
)

// An endBurst notices when a node ends very many entities, as in a drain. Every registrar would store their events, and
// they would evict all others from the node's ring, such as the one which says that a hook has failed.
type endBurst struct {
	mu    sync.Mutex // Guards what follows.
	began time.Time
	count int
}

// isExcess counts e if it is about such an end, and reports whether it exceeds the limit.
func (b *endBurst) isExcess(e *Event) bool {
	isIdleEnd := e.Kind == ActorCanceled && e.Count == 0 && e.Canceller.UUID == e.Actor.Node.UUID
	if !isIdleEnd && e.Kind != ActorGone || !actorname.IsEntity(e.Actor.Name) {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if e.Time.Sub(b.began) >= burstWindow {
		b.began, b.count = e.Time, 0
	}
	b.count++
	return b.count > maxBurst
}
