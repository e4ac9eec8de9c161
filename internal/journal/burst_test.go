package journal

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func TestNode_endsOfManyEntitiesEvictNoOtherEvent(t *testing.T) {
	t.Parallel()
	id, now := identity.NodeID{Name: "n", UUID: identity.New()}, time.Now()
	n, self := NewNode(id), identity.ActorID{UUID: id.UUID, Node: id}
	room := identity.ActorID{Name: "entity:room:a", Node: id}
	drain := func() {
		for range nodeSize {
			n.Add(&Event{Time: now, Kind: ActorCanceled, Actor: room, Canceller: self})
			n.Add(&Event{Time: now, Kind: ActorGone, Actor: room})
		}
	}
	missing := map[string]Event{
		"busy":       {Actor: room, Canceller: self, Count: 1},
		"by another": {Actor: room, Canceller: identity.ActorID{UUID: identity.New()}},
		"passed on":  {Actor: room, Canceller: self, Origin: identity.ActorID{Name: "eve", UUID: identity.New()}},
		"no entity":  {Actor: identity.ActorID{Name: "bob", Node: id}, Canceller: self},
	}
	drain()
	for reason, e := range missing {
		e.Kind, e.Time = ActorCanceled, now
		e.Reason = reason
		n.Add(&e)
	}
	drain()
	for _, e := range n.Events() {
		delete(missing, e.Reason)
	}
	if len(missing) > 0 {
		t.Errorf("the node has lost %v", missing)
	}
	n.published.Store(1 + maxBatch)
	if n.isExcess(&Event{Kind: ActorCanceled, Actor: room, Canceller: self}) {
		t.Error("an end is left out although the ring has room again")
	}
}
