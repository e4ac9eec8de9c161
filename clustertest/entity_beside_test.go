package clustertest_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
)

// This file tests that a drain or an end does not harm the work beside it.

// keepBusy has n run one call that takes so long. wait waits for its answer.
func keepBusy(t *testing.T, c *clustertest.Cluster, n *cluster.Node, takes time.Duration) (wait func()) {
	t.Helper()
	if _, err := n.Spawn(t.Context(), "worker", work.Serve(func(context.Context, string) (string, error) { pass(takes); return "", nil })); err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	p := c.Node("client").Named("worker")
	wg.Go(func() {
		if _, err := work.Call(t.Context(), p, ""); err != nil {
			t.Error(err)
		}
	})
	pass(time.Second)
	return wg.Wait
}

func TestDrain_leavesASingletonToANodeThatJoinsLater(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		var wg sync.WaitGroup
		defer wg.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var ticks atomic.Int64
		compete := func(n *cluster.Node) {
			wg.Go(func() {
				_ = n.Singleton(ctx, "cron", func(ctx context.Context) error { // Only its ticks matter.
					return new(cluster.Mailbox).Every(ctx, time.Second, func(context.Context) error { ticks.Add(1); return nil })
				})
			})
		}
		leaves := c.Node("leaves")
		compete(leaves)
		defer keepBusy(t, c, leaves, 10*time.Minute)()
		wg.Go(func() { _ = leaves.Drain(ctx) }) // The test ends first.
		pass(10 * time.Second)
		compete(c.Node("joins"))
		before := ticks.Load()
		pass(5 * time.Minute)
		if ticks.Load() == before {
			t.Error("the singleton has not ticked for five minutes, although a healthy node wants it")
		}
	})
}

// A program usually exits when Singleton returns an error, and so would cut its drain short.
func TestDrain_doesNotFailASingletonThatCannotStartThere(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		var wg sync.WaitGroup
		defer wg.Wait()
		helper := kindOf("helper", func(context.Context, *cluster.Nursery, string) (string, error) { return "", nil })
		leaves, began := c.Start(cluster.Config{Name: "leaves", Kinds: []cluster.Kind{helper}}), time.Now()
		wg.Go(func() {
			err := leaves.Singleton(t.Context(), "boss", func(ctx context.Context) error {
				return leaves.Nursery(ctx, func(ctx context.Context, nursery *cluster.Nursery) error {
					_, err := nursery.Start(ctx, "helper", helper, cluster.Place{Node: "leaves"})
					return err
				})
			})
			if time.Since(began) < 45*time.Second {
				t.Errorf("Singleton has returned during the drain: %v", err)
			}
		})
		wg.Go(func() { _, _ = leaves.WaitFor(t.Context(), "helper's friend") }) // So the node takes the name again.
		defer keepBusy(t, c, leaves, 45*time.Second)()
		drainsSoon(t, leaves)
	})
}

// The report comes from a process or a gateway, so it has no chain of calls.
func TestDrain_letsAReportPassAfterALongCall(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		kinds := []cluster.Kind{{Name: "boss", Allow: anyone, Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
			reported := make(chan struct{})
			return []cluster.Endpoint{work.Serve(func(ctx context.Context, arg string) (string, error) {
				switch arg {
				case "long":
					pass(25 * time.Second)
				case "report":
					close(reported)
				case "await":
					select {
					case <-reported:
					case <-ctx.Done():
					}
				}
				return "", nil
			})}, nil
		}}}
		leaves, p := c.Start(cluster.Config{Name: "leaves", Kinds: kinds}), c.Node("caller").Entity("boss", "a")
		succeeds(t, p, "")
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { succeeds(t, p, "long") })
		wg.Go(func() { pass(24 * time.Second); succeeds(t, p, "await") })
		wg.Go(func() { pass(27 * time.Second); succeeds(t, p, "report") })
		pass(time.Second)
		drainsSoon(t, leaves)
	})
}

func TestEndAfterTurn_letsItsCallUseTheMailbox(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		var runs atomic.Int64
		c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{{Name: "cart", Allow: anyone, Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
			var box cluster.Mailbox
			return []cluster.Endpoint{work.Serve(func(ctx context.Context, arg string) (string, error) {
				runs.Add(1)
				cluster.EndAfterTurn(ctx)
				return "", box.Do(ctx, func(context.Context) error { return nil })
			})}, nil
		}}}})
		succeeds(t, c.Node("caller").Entity("cart", "a"), "")
		if runs.Load() != 1 {
			t.Errorf("the call has run %d times", runs.Load())
		}
	})
}

func TestBegin_keepsTheTurnsThatWaitForItsNursery(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		var box cluster.Mailbox
		n := c.Node("host")
		err := box.Do(t.Context(), func(ctx context.Context) error {
			return n.Nursery(ctx, func(ctx context.Context, nu *cluster.Nursery) error {
				_, err := cluster.Begin(ctx, nu, func(ctx context.Context, started func(bool)) error {
					started(true)
					return box.Do(ctx, func(context.Context) error { return nil })
				})
				return err
			})
		})
		if !errors.Is(err, cluster.ErrMisuse) {
			t.Errorf("got %v, want a deadlock", err)
		}
	})
}

// The turn waits only for started, and not for the goroutines of the task.
func TestBegin_letsAGoroutineOfItsTaskWaitForTheTurn(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		var box cluster.Mailbox
		n := c.Node("host")
		err := n.Nursery(t.Context(), func(ctx context.Context, own *cluster.Nursery) error {
			return box.Do(ctx, func(ctx context.Context) error {
				_, err := cluster.Begin(ctx, own, func(ctx context.Context, started func(bool)) error {
					return n.Nursery(ctx, func(_ context.Context, inner *cluster.Nursery) error {
						inner.Go(func(ctx context.Context) error { return box.Do(ctx, func(context.Context) error { return nil }) })
						pass(time.Second)
						started(true)
						return nil
					})
				})
				return err
			})
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// The turn of the caller waits for the start, but the start no longer waits for the task.
func TestBegin_letsAStartedTaskCallWhoWaitsForTheEntity(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		reported := make(chan error, 1)
		n := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{
			kindOf("user", func(ctx context.Context, own *cluster.Nursery, arg string) (string, error) {
				if arg == "report" {
					return "", nil
				}
				return work.Call(ctx, own.Node().Entity("feed", "a"), "")
			}),
			{Name: "feed", Serve: func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
				_, err := cluster.Begin(ctx, own, func(ctx context.Context, started func(bool)) error {
					started(true)
					_, err := work.Call(ctx, own.Node().Entity("user", "a"), "report")
					reported <- err
					return nil
				})
				pass(time.Millisecond)
				return []cluster.Endpoint{work.Serve(func(context.Context, string) (string, error) { return "", nil })}, err
			}},
		}})
		succeeds(t, n.Entity("user", "a"), "")
		if err := <-reported; err != nil {
			t.Error(err)
		}
	})
}

func TestEndAfterTurn_knowsItsCallWithinABlock(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const pay = cluster.Task[cluster.None, cluster.None, cluster.None, cluster.None, string]("pay")
		bank, err := c.Node("bank").Spawn(t.Context(), "bank", pay.Serve(
			func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, cluster.None], none cluster.None) (string, error) {
				return "", c.Started(ctx, none)
			}))
		if err != nil {
			t.Fatal(err)
		}
		n := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{{Name: "cart", Serve: func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
			var box cluster.Mailbox
			return []cluster.Endpoint{work.Serve(func(ctx context.Context, _ string) (string, error) {
				_, err := pay.Open(ctx, own.Node().Portal(bank.ID()), cluster.None{},
					func(ctx context.Context, _ *cluster.Parent[cluster.None, cluster.None, string], _ cluster.None) error {
						cluster.EndAfterTurn(ctx)
						return nil
					})
				return "", errors.Join(err, box.Do(ctx, func(context.Context) error { return nil }))
			})}, nil
		}}}})
		succeeds(t, n.Entity("cart", "a"), "")
	})
}
