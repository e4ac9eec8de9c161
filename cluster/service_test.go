package cluster_test

import (
	"context"
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

func TestOffer_aServiceBelongsToItsNode(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		const ask = cluster.Func[int, int]("ask")
		a := c.Start(cluster.Config{Name: "a", MaxTasks: 1})
		b := c.Node("b")
		ctx := t.Context()
		p := b.Internal(door.Key{}).Service(a.ID().Node, "desk")
		if _, err := ask.Call(ctx, p, 1); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("before it is offered: %v", err)
		}
		if err := a.Internal(door.Key{}).Offer("desk", ask.Serve(func(_ context.Context, n int) (int, error) { return n + 1, nil })); err != nil {
			t.Fatal(err)
		}
		if err := a.Internal(door.Key{}).Offer("desk"); !errors.Is(err, cluster.ErrMisuse) {
			t.Errorf("offered twice: %v", err)
		}
		if _, err := b.Find(ctx, "desk"); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("Find: %v", err)
		}
		if err := p.Cancel(ctx, nil); err == nil {
			t.Error("it was canceled")
		}
		filler, err := a.Spawn(ctx, "filler", ask.Serve(func(ctx context.Context, n int) (int, error) { return ask.Call(ctx, p, n) }))
		if err == nil {
			_, err = ask.Call(ctx, filler, 1)
		}
		if err != nil {
			t.Errorf("while its node is full: %v", err)
		}
		if err := a.Drain(ctx); err != nil {
			t.Fatal(err)
		}
		if n, err := ask.Call(ctx, p, 1); n != 2 || err != nil {
			t.Errorf("while its node drains: %d, %v", n, err)
		}
	})
}

// A call within a node begins on the fast path, which has no sides until somebody looks.
func TestOffer_aLocalCallOfAServiceIsNoJob(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		const ask = cluster.Func[int, int]("ask")
		n, ctx := c.Node("n"), t.Context()
		var running map[string]int
		look := ask.Serve(func(context.Context, int) (int, error) {
			running = n.RunningJobs()
			return 0, nil
		})
		if err := n.Internal(door.Key{}).Offer("desk", look); err != nil {
			t.Fatal(err)
		}
		actor, err := n.Spawn(ctx, "actor", ask.Serve(func(ctx context.Context, i int) (int, error) {
			return ask.Call(ctx, n.Internal(door.Key{}).Service(n.ID().Node, "desk"), i)
		}))
		if err == nil {
			_, err = ask.Call(ctx, actor, 1)
		}
		if err != nil || len(running) != 1 || running["actor"] != 1 {
			t.Errorf("the node reports %v, %v; want one job of the actor", running, err)
		}
	})
}
