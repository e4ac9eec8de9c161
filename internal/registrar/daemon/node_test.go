package daemon

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

func TestSharedNode_staysOnlyWhileItIsUsed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &sharedNode{log: slog.New(slog.DiscardHandler), start: func(ctx context.Context) (*cluster.Node, error) {
			return cluster.Start(ctx, cluster.Config{Name: dashboardName})
		}}
		defer s.close()
		use := func(linger, took time.Duration) (used *cluster.Node) {
			err := s.use(t.Context(), linger, func(n *cluster.Node) error {
				time.Sleep(took)
				used = n
				return n.Err()
			})
			if err != nil {
				t.Fatal(err)
			}
			return used
		}
		if use(0, 0).Err() == nil {
			t.Error("the node stays after a cancel by the API")
		}
		first := use(pageLinger, 0)
		if use(0, 0) != first || use(pageLinger, 2*pageLinger) != first || first.Err() != nil {
			t.Error("the node is not shared")
		}
		time.Sleep(pageLinger + time.Minute)
		if first.Err() == nil {
			t.Error("the node stays without use")
		}
		if broken := use(pageLinger, 0); broken.Close() != nil || use(pageLinger, 0) == broken {
			t.Error("a node that has closed is not replaced")
		}
		s.close()
		if s.use(t.Context(), 0, nil) == nil {
			t.Error("a node starts after the stop")
		}
	})
}
