package runner

import (
	"log/slog"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/compat"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A later release drains the old nodes that say that they are ours.
func TestDeclareOwn_leavesOutTheProgramOfAUser(t *testing.T) {
	t.Parallel()
	for program, want := range map[*cluster.Config]bool{nil: true, new(cluster.Config): false} {
		node, err := cluster.Start(testkit.Soon(t), cluster.Config{Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = node.Close() })
		n := &Node{cluster: node}
		n.cfg.Program = program
		if err := n.declareOwn(); err != nil {
			t.Fatal(err)
		}
		asker := queue.ClientOf(node.Internal(door.Key{}).Journal())
		if got, err := compat.IsOwn(testkit.Soon(t), asker.Bus, asker.Realm, node.ID().Node.UUID); got != want || err != nil {
			t.Errorf("got %t, %v; want %t", got, err, want)
		}
	}
}
