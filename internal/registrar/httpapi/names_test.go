package httpapi

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestTotalsByName_sumsThePoolsOfSeveralNodes(t *testing.T) {
	var nodes [3]identity.NodeID
	for i := range nodes {
		nodes[i].UUID = identity.New()
	}
	pool := func(name string, node, busy, waiting int) journal.Pool {
		return journal.Pool{
			Actor: identity.ActorID{Name: name, UUID: identity.New(), Node: nodes[node]}, Workers: 4, Busy: busy, Idle: 4 - busy, Waiting: waiting,
		}
	}
	got := totalsByName([]journal.Pool{
		pool("z", 0, 4, 18), pool("z", 1, 4, 18), pool("z", 2, 4, 18),
		pool("mixed", 0, 4, 1), pool("mixed", 1, 4, 1), pool("mixed", 2, 3, 2),
		pool("alone", 0, 1, 0), pool("idle", 0, 0, 0), pool("idle", 1, 0, 0),
		{Actor: identity.ActorID{Name: "idle", Node: nodes[2]}, Workers: 4, Down: true},
	})
	want := []PoolName{{"idle", 3, 12, 0, 8, 0, 1}, {"mixed", 3, 12, 11, 1, 4, 0}, {"z", 3, 12, 12, 0, 54, 0}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
