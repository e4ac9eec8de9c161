package daemon

import (
	"context"
	"runtime"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const double = cluster.Func[int, int]("double")

var doubler = cluster.Kind{Name: "doubler", Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
	return []cluster.Endpoint{double.Serve(func(_ context.Context, n int) (int, error) { return 2 * n, nil })}, nil
}}

// In a cluster with keys, a node's peer and the actors that it starts in processes of
// their own join with its keys; others do not join.
func TestKeys_comeWithTheNode(t *testing.T) {
	// It starts a process, so it is not parallel; see fixed.
	if runtime.GOOS != "linux" {
		t.Skip("actors in processes are tested on Linux")
	}
	dir := newKeys(t)
	r, _ := start(t, Config{Keys: dir})
	n := node(t, cluster.Config{Join: r.NATSURL, Keys: dir, LinkTimeout: testkit.Timeout, OpenTimeout: testkit.Timeout})
	peer := node(t, cluster.Config{Peer: n})
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	err := n.Nursery(ctx, func(ctx context.Context, nursery *cluster.Nursery) error {
		got, err := double.Once(ctx, nursery, "once", doubler, cluster.Place{Process: true}, 21)
		if err == nil && got != 42 {
			t.Errorf("the process answers %d", got)
		}
		return err
	})
	if err != nil {
		t.Errorf("an actor in a process: %v", err)
	}
	if _, err := cluster.Start(ctx, cluster.Config{Join: r.NATSURL}); err == nil || !strings.Contains(err.Error(), "refuses this process") {
		t.Errorf("without keys: %v", err)
	}
	if _, err := cluster.Start(ctx, cluster.Config{Keys: dir}); err == nil || !strings.Contains(err.Error(), "no Join") {
		t.Errorf("keys in memory: %v", err)
	}
	for _, n := range []*cluster.Node{peer, n} {
		if err := n.Close(); err != nil {
			t.Errorf("close %v: %v", n.ID(), err)
		}
	}
}
