package cluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

type testCluster = simcluster.Cluster

// clusterTest runs test in a cluster that can be broken, with the helpers of a world.
func clusterTest(t *testing.T, test func(w *world, c *testCluster)) {
	t.Helper()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *testCluster) { test(&world{T: t, isBubble: true}, c) })
}

func awaitEnd(w *world, p *cluster.Portal) <-chan error {
	return inBackground(func() error { return p.Wait(w.Context()) })
}

func TestWait_namesTheCancellerAndTheReason(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a := w.node("a")
		b := w.node("b")
		boss := w.node("boss")
		near := w.spawn(a, "actor")
		far := b.Portal(near.ID())
		ends, ctx := make(chan error, 4), w.ctx()
		go func() { ends <- near.Wait(ctx) }()
		go func() { ends <- far.Wait(ctx) }()
		w.eventually(func() error {
			if a.Stats().Contexts == 0 {
				return errors.New("the other node does not wait")
			}
			return nil
		})
		if err := boss.Portal(near.ID()).Cancel(ctx, errors.New("enough")); err != nil {
			w.Fatal(err)
		}
		for i := range 4 {
			if i == 2 { // The actor has ended by now.
				ends <- near.Wait(ctx)
				ends <- far.Wait(ctx)
			}
			err := within(w, "the end", ends)
			if c, ok := errors.AsType[*cluster.Canceled](err); !ok || !c.Canceller.Equal(boss.ID()) || c.Reason() != "enough" || !c.Source.Equal(near.ID()) || c.Flaw != "" {
				w.Errorf("wait %d: %#v", i, err)
			}
		}
	})
}

func TestWait_followsTheCleanupAndForgets(t *testing.T) {
	t.Parallel()
	withCallers(t, func(w *world, host, caller *cluster.Node) {
		isClean := make(chan bool, 1)
		kind := cluster.Kind{Name: "k", Serve: func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
			own.Go(func(context.Context) error { <-time.After(time.Second); return errors.New("disk full") })
			own.Go(func(ctx context.Context) error { <-ctx.Done(); <-time.After(time.Second); isClean <- true; return nil })
			return nil, nil
		}}
		var p *cluster.Portal
		err := host.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) (err error) {
			if p, err = nursery.Start(ctx, "actor", kind, cluster.Place{}); err == nil {
				p = caller.Portal(p.ID())
				w.wantText(p.Wait(w.ctx()), "canceled by actor@a", "disk full")
				if len(isClean) == 0 {
					w.Error("Wait returns before the actor has cleaned up")
				}
			}
			return err
		})
		w.wantText(err, "disk full")
		<-time.After(50 * time.Second)
		w.wantText(p.Wait(w.ctx()), "disk full")
		<-time.After(20 * time.Second)
		if err := p.Wait(w.ctx()); !errors.Is(err, cluster.ErrNotFound) {
			w.Errorf("long after the end: %v", err)
		}
	})
}

func TestWait_isNoWork(t *testing.T) {
	t.Parallel()
	clusterTest(t, func(w *world, c *testCluster) {
		host, watcher := c.Start(cluster.Config{Name: "a", MaxTasks: 1}), c.Node("b")
		near := w.spawn(host, "actor", serveDouble())
		far := watcher.Portal(near.ID())
		ends := []<-chan error{awaitEnd(w, near), awaitEnd(w, far)}
		if _, err := double.Call(w.ctx(), far, 1); err != nil {
			w.Errorf("a waiter takes the place of a call: %v", err)
		}
		if err := far.Wait(w.ctx()); !errors.Is(err, cluster.ErrBusy) {
			w.Errorf("a waiter beyond the limit: %v", err)
		}
		if err := errors.Join(host.Internal(door.Key{}).DrainActor(w.ctx(), near.ID()), watcher.Drain(w.ctx()), host.Drain(w.ctx()), host.Close()); err != nil {
			w.Fatal(err)
		}
		for _, end := range ends {
			w.wantText(<-end, "canceled by a: its node was drained")
		}
	})
}

func TestWait_letsAnEntityBecomeIdle(t *testing.T) {
	t.Parallel()
	clusterTest(t, func(w *world, c *testCluster) {
		kind := Account
		kind.Idle, kind.Allow = time.Second, func(identity.ActorID) bool { return true }
		c.Start(cluster.Config{Name: "a", Kinds: []cluster.Kind{kind}})
		ann := c.Node("b").Entity("account", "ann")
		if err := ann.Wait(w.ctx()); !errors.Is(err, cluster.ErrNotFound) {
			w.Errorf("before the first call: %v", err)
		}
		_, err := Transfer.Call(w.ctx(), ann, Payment{ID: "loop", To: ann})
		w.wantText(err, "would wait for itself")
		w.wantText(ann.Wait(w.ctx()), "canceled by a: it was idle")
	})
}

func TestWait_whenANodeGoes(t *testing.T) {
	t.Parallel()
	clusterTest(t, func(w *world, c *testCluster) {
		watcher := c.Node("watcher")
		watch := func(name string) (*cluster.Node, *cluster.Portal, <-chan error) {
			n := c.Node(name)
			p := watcher.Portal(w.spawn(n, "actor").ID())
			return n, p, awaitEnd(w, p)
		}
		killed, p, end := watch("killed")
		c.Kill(killed)
		for _, err := range []error{<-end, p.Wait(w.ctx())} {
			if !errors.As(err, new(*cluster.LinkLost)) {
				w.Errorf("the node is dead: %v", err)
			}
		}
		frozen, p, end := watch("frozen")
		c.Partition(frozen)
		began := time.Now()
		brief, cancel := context.WithTimeout(w.ctx(), time.Second)
		defer cancel()
		if err := p.Wait(brief); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second { // The time is virtual.
			w.Errorf("a wait of one second: %v after %v", err, time.Since(began))
		}
		if err := <-end; !errors.As(err, new(*cluster.LinkLost)) {
			w.Errorf("the node is cut off: %v", err)
		}
		c.Heal()
		_, _, end = watch("alive")
		if err := watcher.Close(); err != nil {
			w.Error(err)
		}
		if err := <-end; !errors.Is(err, cluster.ErrClosed) {
			w.Errorf("the waiter's node is closed: %v", err)
		}
	})
}
