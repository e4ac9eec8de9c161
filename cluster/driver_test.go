package cluster_test

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// A reader got a Lagged and leaves its block; the child goes on.
func TestDriver_leavingAfterLaggedIsSafe(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
			err := c.Started(ctx, 1)
			for i := range 10 {
				err = errors.Join(err, c.Send(ctx, i))
			}
			time.Sleep(2 * time.Second)
			for i := range 10 {
				err = errors.Join(err, c.Send(ctx, i))
			}
			return "yo", err
		}))
		p := w.find(b, "actor").WithBuffer(cluster.Buffer{Size: 4, Overrun: cluster.OverrunDrops})
		ret, err := stream.Open(w.ctx(), p, 1, func(ctx context.Context, c *parent, _ int) error {
			time.Sleep(time.Second)
			for _, err := range c.All(ctx) {
				if errors.As(err, new(*cluster.Lagged)) {
					return nil // I am behind: enough.
				}
			}
			return nil
		})
		if ret != "yo" || err != nil {
			t.Errorf("got %q, %v", ret, err)
		}
	})
}

// Asking for the state swallows a grant.
func TestDriver_askingForStateKeepsGrants(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
			err := c.Started(ctx, 1)
			for i := range 20 {
				err = errors.Join(err, c.Send(ctx, i))
			}
			return "yo", err
		}))
		p := w.find(b, "actor").WithBuffer(cluster.Buffer{Size: 5, Overrun: cluster.OverrunBlocks})
		n := 0
		_, err := stream.Open(w.ctx(), p, 1, func(ctx context.Context, c *parent, _ int) error {
			for _, err := range c.All(ctx) {
				if err != nil {
					return err
				}
				n++
				_ = c.State()
			}
			return nil
		})
		if n != 20 || err != nil {
			t.Errorf("read %d of 20, %v", n, err)
		}
	})
}

// A task that outlives the loss of its link poisons the healed link.
func TestDriver_lostTaskDoesNotSpoilTheHealedLink(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		ctx := t.Context()
		up, release := make(chan struct{}), make(chan struct{})
		p := spawnOn(t, a, b, serveDouble(), stream.Serve(started), block.Serve(func(ctx context.Context, _ cluster.None) (cluster.None, error) {
			close(up)
			<-release // Takes its time to clean up.
			return cluster.None{}, nil
		}))
		var wg sync.WaitGroup
		wg.Go(func() { _, _ = block.Call(ctx, p, cluster.None{}) })
		<-up
		c.Partition(a)
		time.Sleep(5 * time.Second)
		c.Heal()
		wg.Wait()
		time.Sleep(5 * time.Second) // Long whole again.
		before := a.Stats().LostLinks
		_, err := stream.Open(ctx, p, 1, func(ctx context.Context, c *parent, _ int) error {
			time.AfterFunc(5*time.Second, func() { c.Cancel(ctx, nil) })
			<-ctx.Done()
			return ctx.Err()
		})
		if err != nil {
			t.Errorf("a context on the healed link: %v", err)
		}
		if n := a.Stats().LostLinks; n != before || before != 1 {
			t.Errorf("%d, then %d links lost, want 1", before, n)
		}
		close(release)
	})
}

// Openings that are refused as too many leave nothing behind.
func TestLongDriver_refusedOpeningsLeaveNothing(t *testing.T) {
	// Not parallel: it measures the heap.
	testkit.LongOrRace(t)
	synctest.Test(t, func(t *testing.T) {
		n, err := cluster.Start(t.Context(), cluster.Config{Name: "a", MaxTasks: 1})
		if err != nil {
			t.Fatal(err)
		}
		m, err := cluster.Start(t.Context(), cluster.Config{Name: "b", Peer: n})
		if err != nil {
			t.Fatal(err)
		}
		release := make(chan struct{})
		if _, err := n.Spawn(t.Context(), "actor", serveDouble(), block.Serve(func(context.Context, cluster.None) (cluster.None, error) {
			<-release
			return cluster.None{}, nil
		})); err != nil {
			t.Fatal(err)
		}
		p, err := m.Find(t.Context(), "actor")
		if err != nil {
			t.Fatal(err)
		}
		var wg sync.WaitGroup
		wg.Go(func() { _, _ = block.Call(t.Context(), p, cluster.None{}) })
		synctest.Wait()
		refuse := func(times int) {
			ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour)
			defer cancel()
			for range times {
				if _, err := double.Call(ctx, p, 1); !errors.Is(err, cluster.ErrBusy) {
					t.Fatal(err)
				}
			}
		}
		heap := func() (s runtime.MemStats) { runtime.GC(); runtime.GC(); runtime.ReadMemStats(&s); return s }
		calls := sim.Often(10_000)
		refuse(max(calls/2, 4096)) // More than the journal keeps.
		before := heap()
		refuse(calls)
		after := heap()
		if grown := int(after.HeapObjects) - int(before.HeapObjects); grown > calls/2 {
			t.Errorf("%d refused calls left %d objects, %d KiB", calls, grown, (int64(after.HeapAlloc)-int64(before.HeapAlloc))>>10)
		}
		close(release)
		wg.Wait()
		_ = m.Close()
		_ = n.Close()
	})
}

// Cancel promises that the body's ctx is done when the child has ended.
func TestDriver_cancelThatCrossesTheResult(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		p := spawnOn(t, a, b, stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
			err := c.Started(ctx, 1)
			time.Sleep(time.Second)
			return "yo", err
		}))
		c.FaultAll(simcluster.Fault{Delay: 50 * time.Millisecond})
		_, err := stream.Open(t.Context(), p, 1, func(ctx context.Context, c *parent, _ int) error {
			time.Sleep(time.Second - 25*time.Millisecond) // It has returned; I do not know yet.
			c.Cancel(ctx, nil)
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(time.Minute):
				t.Errorf("a minute after the cancel, and the end of the child, ctx is not done: %+v", c.State())
				return nil
			}
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// Send with a ctx of its own waits for credit while its task is canceled.
func TestDriver_cancelWakesTheSenderWithoutCredit(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
			err := c.Started(ctx, 1)
			for err == nil {
				err = c.Send(context.WithoutCancel(ctx), 1)
			}
			return "", err
		}))
		p := w.find(b, "actor").WithBuffer(cluster.Buffer{Size: 4, Overrun: cluster.OverrunBlocks})
		_, err := stream.Open(w.ctx(), p, 1, func(ctx context.Context, c *parent, _ int) error {
			time.Sleep(time.Second)
			c.Cancel(ctx, nil)
			begun := time.Now()
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
			defer cancel()
			_, err := c.Result(ctx)
			if d := time.Since(begun); d > time.Second {
				t.Errorf("the canceled child took %v: %v", d, err)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// The shortest LinkTimeout that Start accepts, on a link without any fault.
func TestDriver_shortestLinkTimeoutHolds(t *testing.T) {
	t.Parallel()
	cfg := cluster.Config{Heartbeat: time.Second, LinkTimeout: 2 * time.Second}
	if n, err := cluster.Start(t.Context(), cfg); err != nil {
		return // It is refused: that will do, too.
	} else if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	simcluster.Test(t, simcluster.Options{Config: cfg}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		p := spawnOn(t, a, b, stream.Serve(started))
		_, err := stream.Open(t.Context(), p, 1, func(ctx context.Context, c *parent, _ int) error {
			time.AfterFunc(time.Minute, func() { c.Cancel(ctx, nil) })
			<-ctx.Done()
			return ctx.Err()
		})
		if err != nil {
			t.Errorf("a quiet minute without faults: %v", err)
		}
	})
}

// quiet opens a context, lets it be idle, and acts; nothing may come of it.
func quiet(t *testing.T, c *simcluster.Cluster, act func(a, b *cluster.Node)) {
	t.Helper()
	a, b := c.Node("a"), c.Node("b")
	p := spawnOn(t, a, b, stream.Serve(started))
	_, err := stream.Open(t.Context(), p, 1, func(ctx context.Context, c *parent, _ int) error {
		time.Sleep(2 * time.Second)
		act(a, b)
		time.AfterFunc(20*time.Second, func() { c.Cancel(ctx, nil) })
		<-ctx.Done()
		return ctx.Err()
	})
	if err != nil {
		t.Error(err)
	}
}

// The broker is away for less than a heartbeat, for one node, and for a
// second for the other, which is late to connect again.
func TestDriver_blipBetweenTwoHeartbeats(t *testing.T) {
	t.Parallel()
	for _, away := range []time.Duration{100 * time.Millisecond, 600 * time.Millisecond} { // Of the quicker one.
		t.Run(away.String(), func(t *testing.T) {
			simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
				quiet(t, c, func(a, b *cluster.Node) {
					time.Sleep(50 * time.Millisecond) // Behind a heartbeat.
					c.Blip(away)
					for range 100 { // a is late.
						c.Reset(a)
						time.Sleep(10 * time.Millisecond)
					}
				})
			})
		})
	}
}

// Too many small calls to a peer that does not read for a second are
// refused; what is open lives on.
func TestDriver_smallCallsLeaveRoomForControl(t *testing.T) {
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		sink := cluster.Func[[]byte, cluster.None]("sink")
		quiet(t, c, func(a, b *cluster.Node) {
			if _, err := a.Spawn(t.Context(), "sink", sink.Serve(func(context.Context, []byte) (cluster.None, error) { return cluster.None{}, nil })); err != nil {
				t.Fatal(err)
			}
			p, err := b.Find(t.Context(), "sink")
			if err != nil {
				t.Fatal(err)
			}
			c.Stall(a)
			var wg sync.WaitGroup
			for range 5000 {
				wg.Go(func() { _, _ = sink.Call(t.Context(), p, make([]byte, 3<<10)) })
			}
			time.Sleep(time.Second)
			c.Release(a)
			wg.Wait()
		})
	})
}
