package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
)

// This file tests cancels, refusals and ends of entities.

func TestCancel_stopsASingletonOnANodeWithMetrics(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		meters := sdkmetric.NewMeterProvider(sdkmetric.WithReader(sdkmetric.NewManualReader()))
		host, operator := c.Start(cluster.Config{Name: "host", MeterProvider: meters}), c.Node("operator")
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() {
			_ = host.Singleton(t.Context(), "timer", func(ctx context.Context) error { <-ctx.Done(); return nil }) // Only its end matters.
		})
		pass(time.Second)
		if err := operator.Named("timer").Cancel(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
	})
}

func TestEntity_endsWhenIdleAlthoughItTicks(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{{
			Name: "room", Idle: time.Minute,
			Serve: func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
				box := new(cluster.Mailbox)
				own.Go(func(ctx context.Context) error {
					return box.Every(ctx, 10*time.Second, func(context.Context) error { pass(100 * time.Millisecond); return nil })
				})
				return box.Serve(work.Serve(func(context.Context, string) (string, error) { pass(time.Millisecond); return "", nil })), nil
			},
		}}})
		succeeds(t, n.Entity("room", "a"), "")
		pass(10 * time.Minute)
		if p, err := n.Find(t.Context(), "entity:room:a"); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("after ten times its idle time, Find = %v, %v", p, err)
		}
	})
}

func TestEntity_asksAHostAgainAfterTheHolderHasRefused(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const keys = 24
		healthy := kindOf("room", func(context.Context, *cluster.Nursery, string) (string, error) { return "", nil })
		broken := healthy
		broken.Serve = func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
			pass(30 * time.Second)
			return nil, fmt.Errorf("no disk: %w", cluster.ErrBusy)
		}
		early := c.Start(cluster.Config{Name: "broken", Kinds: []cluster.Kind{broken}})
		var wg sync.WaitGroup
		defer wg.Wait()
		for key := range keys { // These calls only make the broken node hold the names.
			wg.Go(func() { _, _ = work.Call(t.Context(), early.Entity("room", strconv.Itoa(key)), "") })
		}
		pass(time.Second)
		late := c.Start(cluster.Config{Name: "healthy", Kinds: []cluster.Kind{healthy}})
		for key := range keys {
			wg.Go(func() { succeeds(t, late.Entity("room", strconv.Itoa(key)), "") })
		}
	})
}

func TestEntity_cycleThroughBeginFails(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{{
			Name: "pair",
			Serve: func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
				return cluster.Begin(ctx, own, func(ctx context.Context, _ func([]cluster.Endpoint)) error {
					_, err := work.Call(ctx, own.Node().Entity("pair", map[string]string{"a": "b", "b": "a"}[cluster.Key(ctx)]), "")
					return err
				})
			},
		}}})
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		if _, err := work.Call(ctx, n.Entity("pair", "a"), ""); !errors.Is(err, cluster.ErrMisuse) {
			t.Errorf("got %v, want a deadlock", err)
		}
	})
}

func TestCancel_reachesAllWhoWaitForAStart(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		var starts atomic.Int64
		n := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{
			kindOf("user", func(ctx context.Context, own *cluster.Nursery, _ string) (string, error) {
				return work.Call(ctx, own.Node().Entity("store", "a"), "")
			}),
			{Name: "store", Serve: func(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
				starts.Add(1)
				<-ctx.Done()
				return nil, context.Cause(ctx)
			}},
		}})
		var wg sync.WaitGroup
		defer wg.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for i := range 50 {
			wg.Go(func() { _, _ = work.Call(ctx, n.Entity("user", strconv.Itoa(i)), "") }) // Only the starts matter.
			pass(23 * time.Millisecond)
		}
		pass(20 * time.Second)
		if err := n.Entity("store", "a").Cancel(ctx, nil); err != nil {
			t.Fatal(err)
		}
		pass(5 * time.Second)
		if starts.Load() != 1 {
			t.Errorf("calls from before the cancel have caused %d starts, want 1", starts.Load())
		}
	})
}

func TestEndAfterTurn_alsoStopsMailboxDo(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{{
			Name: "cart",
			Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
				box, isPaid := new(cluster.Mailbox), false
				return []cluster.Endpoint{work.Serve(func(ctx context.Context, arg string) (string, error) {
					return "", box.Do(ctx, func(ctx context.Context) error {
						if isPaid {
							t.Errorf("the turn %q has begun after the end", arg)
						}
						if arg == "pay" {
							pass(time.Second)
							isPaid = true
							cluster.EndAfterTurn(ctx)
						}
						return nil
					})
				})}, nil
			},
		}}})
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, arg := range []string{"pay", "add"} {
			wg.Go(func() { _, _ = work.Call(t.Context(), n.Entity("cart", "a"), arg) }) // Only the turns matter.
			pass(500 * time.Millisecond)
		}
	})
}

func TestEndAfterTurn_letsTheTurnUseItsOwnActors(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{{
			Name: "cart",
			Serve: func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
				store, err := own.Node().Spawn(ctx, "store", work.Serve(func(context.Context, string) (string, error) { return "saved", nil }))
				return new(cluster.Mailbox).Serve(work.Serve(func(ctx context.Context, _ string) (string, error) {
					cluster.EndAfterTurn(ctx)
					return work.Call(ctx, store, "")
				})), err
			},
		}}})
		succeeds(t, n.Entity("cart", "a"), "")
	})
}
