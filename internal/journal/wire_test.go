package journal

import (
	"encoding/json"
	"math"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Events are shown as JSON, so values that JSON cannot represent are rejected. Otherwise one event of one
// node would break the list, the explanations and the dashboard for all users.
func TestBatch_whatPassesIsShown(t *testing.T) {
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	now := time.Now()
	for _, tt := range []struct {
		event Event
		want  bool
	}{
		{Event{Time: now, TookMS: 1.5}, true},
		{Event{Time: now, TookMS: math.NaN()}, false},
		{Event{Time: now, TookMS: math.Inf(1)}, false},
		{Event{Time: time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)}, false},
		{Event{Time: time.Date(-1, 1, 1, 0, 0, 0, 0, time.UTC)}, false},
	} {
		tt.event.Seq = 1
		tt.event.Kind = ContextEnded
		tt.event.Actor = identity.ActorID{Name: "a", UUID: identity.New(), Node: node}
		data, err := encoder.Marshal(batch{Version: wireVersion, Node: node, To: 1, Events: []Event{tt.event}})
		if err != nil {
			t.Fatal(err)
		}
		var b batch
		if err = decoder.Unmarshal(data, &b); err == nil {
			err = b.check(node.UUID.String())
		}
		if (err == nil) != tt.want {
			t.Errorf("%v, %v ms: %v", tt.event.Time, tt.event.TookMS, err)
		}
		if _, unfit := json.Marshal(b.Events); err == nil && unfit != nil {
			t.Errorf("it passes, and then: %v", unfit)
		}
	}
}

// The dashboard draws a square for each worker, and a negative count would stop it from drawing.
func TestBatch_poolCountsAreNotNegative(t *testing.T) {
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	for count, want := range map[int]bool{0: true, 1: true, -1: false} {
		b := batch{Version: wireVersion, Node: node, Pools: []Pool{{Actor: identity.ActorID{Name: "p", UUID: identity.New(), Node: node}, Workers: 1, Busy: count}}}
		if err := b.check(node.UUID.String()); (err == nil) != want {
			t.Errorf("%d busy workers: %v", count, err)
		}
	}
}

// Readers expect every event to have an actor.
func TestBatch_eventsHaveAnActor(t *testing.T) {
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	b := batch{Version: wireVersion, Node: node, To: 1, Events: []Event{{Seq: 1, Kind: ContextOpened, Actor: identity.ActorID{Name: "a", Node: node}}}}
	if err := b.check(node.UUID.String()); err == nil {
		t.Error("an event of an actor without a uuid passes")
	}
}
