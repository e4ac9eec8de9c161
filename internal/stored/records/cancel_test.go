package records

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/telemetry"
)

func TestKeptCancel_isReadWithAllItsStoredKeys(t *testing.T) {
	t.Parallel()
	c := queue.Cancel{
		ID: identity.New(), Run: identity.New(), Batch: identity.New(), Owner: "alice", By: identity.ActorID{Name: "bob", UUID: identity.New()},
		Reason: "why", Kill: true, Wave: identity.New(), Replaces: true, Span: telemetry.Carrier{1},
	}
	want := KeptCancel{Cancel: c, Node: identity.NodeID{Name: "a", UUID: identity.New()}}
	stored := map[int]any{1: c.ID, 2: want.Node, 3: c.Run, 4: c.Batch, 5: c.Owner, 6: c.By, 7: c.Reason, 8: true, 9: c.Wave, 10: true, 40: [25]byte{1}}
	var got KeptCancel
	if err := queue.Unmarshal(queue.Marshal(stored), &got); err != nil || got != want {
		t.Errorf("it is read as %+v, %v; want %+v", got, err, want)
	}
}
