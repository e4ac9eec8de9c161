package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// lampOf returns a kind that is idle after a minute. Each entity calls start, and has a hook.
func lampOf(start func(own *cluster.Nursery), hook func() error) cluster.Kind {
	return cluster.Kind{Name: "lamp", Idle: time.Minute, Allow: anyone, Serve: func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
		start(own)
		return []cluster.Endpoint{work.Serve(func(ctx context.Context, what string) (string, error) {
			if what == "wait" {
				<-ctx.Done()
			}
			return own.Node().ID().Name, nil
		})}, cluster.OnEnd(ctx, func(context.Context, error) error { return hook() })
	}}
}

// routineEnds returns the value of the metric.
func routineEnds(t *testing.T, reader *sdkmetric.ManualReader) (count int64) {
	var all metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &all); err != nil {
		t.Fatal(err)
	}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			if sum, ok := m.Data.(metricdata.Sum[int64]); ok && m.Name == telemetry.MetricEntityEnds {
				count += sum.DataPoints[0].Value
			}
		}
	}
	return count
}

func TestEntity_routineEndsAreCountedAndNotStored(t *testing.T) {
	t.Parallel()
	const lamps = 3
	type act = func(t *testing.T, c *clustertest.Cluster, host *cluster.Node)
	idle := func(*testing.T, *clustertest.Cluster, *cluster.Node) { pass(2 * time.Minute) }
	drain := func(t *testing.T, _ *clustertest.Cluster, host *cluster.Node) { _ = host.Drain(t.Context()) }
	for name, tt := range map[string]struct {
		act             act
		inHook, inTask  error
		counted, stored int64
	}{
		"idle":    {act: idle, counted: lamps},
		"drained": {act: drain, counted: lamps, stored: 1},
		"closed":  {act: func(_ *testing.T, _ *clustertest.Cluster, host *cluster.Node) { _ = host.Close() }, counted: lamps, stored: 1},
		"replaced": {counted: 1, act: func(t *testing.T, _ *clustertest.Cluster, host *cluster.Node) {
			pass(30 * time.Second)
			succeeds(t, host.Entity("lamp", "new"), "")
		}},
		"a failed hook":            {act: idle, inHook: errDiskFull, stored: 2 * lamps},
		"a failed hook in a drain": {act: drain, inHook: errDiskFull, stored: 2 * lamps},
		"a failed cleanup":         {act: idle, inTask: errDiskFull, stored: 2 * lamps},
		"a lost lease": {stored: 2 * lamps, act: func(_ *testing.T, c *clustertest.Cluster, host *cluster.Node) {
			c.Partition(host)
			pass(30 * time.Second)
		}},
		"canceled by the program": {stored: 2, act: func(t *testing.T, _ *clustertest.Cluster, host *cluster.Node) {
			_ = host.Entity("lamp", "0").Cancel(t.Context(), errors.New("it was idle"))
		}},
		"closed with a task": {counted: lamps - 1, stored: 2 + 1, act: func(t *testing.T, c *clustertest.Cluster, host *cluster.Node) {
			var call sync.WaitGroup
			defer call.Wait()
			lamp := c.Node("caller").Entity("lamp", "0")
			call.Go(func() { _, _ = work.Call(t.Context(), lamp, "wait") })
			pass(time.Second)
			_ = host.Close()
		}},
	} {
		clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			kind := lampOf(func(own *cluster.Nursery) {
				own.Go(func(ctx context.Context) error { <-ctx.Done(); return tt.inTask })
			}, func() error { return tt.inHook })
			kind.Max = lamps
			reader := sdkmetric.NewManualReader()
			host := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{kind}, MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))})
			for i := range lamps {
				succeeds(t, host.Entity("lamp", fmt.Sprint(i)), "")
			}
			pass(time.Second) // A task ends a moment after its call has returned.
			tt.act(t, c, host)
			pass(time.Second)
			ends := endsOfLamps(host)
			if counted := routineEnds(t, reader); counted != tt.counted || int64(len(ends)) != tt.stored {
				t.Errorf("%s: %d ends are counted, want %d; want %d events, got %+v", name, counted, tt.counted, tt.stored, ends)
			}
		})
	}
}

func TestEntity_isCalledAndFoundBeforeItsRegistrationArrives(t *testing.T) {
	t.Parallel()
	const name = "entity:lamp:a"
	for way, lookUp := range map[string]func(context.Context, *cluster.Node) (any, error){
		"Find":     func(ctx context.Context, n *cluster.Node) (any, error) { return n.Find(ctx, name) },
		"FindAll":  func(ctx context.Context, n *cluster.Node) (any, error) { return n.FindAll(ctx, name) },
		"Query":    func(ctx context.Context, n *cluster.Node) (any, error) { return n.Query(ctx, name) },
		"QueryAll": func(ctx context.Context, n *cluster.Node) (any, error) { return n.QueryAll(ctx, name) },
		"Cancel": func(ctx context.Context, n *cluster.Node) (any, error) {
			return nil, n.Entity("lamp", "a").Cancel(ctx, nil)
		},
		"CancelAll": func(ctx context.Context, n *cluster.Node) (any, error) { return n.CancelAll(ctx, name, nil) },
		"FindHolder": func(ctx context.Context, n *cluster.Node) (any, error) {
			return n.Internal(door.Key{}).FindHolder(ctx, name)
		},
		"Call": func(ctx context.Context, n *cluster.Node) (any, error) {
			return work.Call(ctx, n.Entity("lamp", "a"), "")
		},
	} {
		clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			kind := lampOf(func(own *cluster.Nursery) { c.Partition(own.Node()) }, func() error { return nil })
			kind.Allow = nil // Then a call from another node has no host to ask.
			host, other := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{kind}}), c.Node("other")
			pass(10 * time.Second)
			if _, err := lookUp(t.Context(), other); !errors.Is(err, cluster.ErrNotFound) {
				t.Errorf("%s before the start: %v", way, err)
			}
			succeeds(t, host.Entity("lamp", "a"), "")
			pass(time.Millisecond) // The registration is lost.
			c.Heal()
			if _, err := lookUp(t.Context(), other); err != nil {
				t.Errorf("%s: %v", way, err)
			}
		})
	}
}

func TestEntity_isNotFoundWhileItStartsOrAfterItsNodeHasDied(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		other := c.Node("other")
		wantNone := func(when string) {
			if _, err := other.Find(t.Context(), "entity:lamp:a"); !errors.Is(err, cluster.ErrNotFound) {
				t.Errorf("%s: %v", when, err)
			}
		}
		kind := lampOf(func(*cluster.Nursery) { wantNone("while it starts") }, func() error { return nil })
		host := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{kind}})
		pass(10 * time.Second)
		succeeds(t, host.Entity("lamp", "a"), "")
		c.Kill(host)
		pass(4 * time.Second) // The node is evicted, but still has its lease.
		wantNone("after the death")
	})
}

func TestEntity_hooksDoNotWaitForTheDeregistrationButTheNameDoes(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		var hooks atomic.Int64
		kind := lampOf(func(*cluster.Nursery) {}, func() error { hooks.Add(1); return nil })
		host := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{kind}})
		succeeds(t, host.Entity("lamp", "a"), "")
		first := must.Get(host.Find(t.Context(), "entity:lamp:a"))
		pass(time.Second)
		c.Partition(host)
		if err := first.Cancel(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		pass(time.Second)
		if hooks.Load() != 1 {
			t.Error("the hook has not run")
		}
		if err := drainWithin(t, host, time.Second); err == nil || !strings.Contains(err.Error(), "under names") {
			t.Errorf("the name was given back, because the drain has returned %v", err)
		}
	})
}

func TestEntity_isCanceledByIDBeforeItsRegistrationArrives(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ calls, isShort bool }{{false, false}, {true, false}, {true, true}} {
		clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
			var callee *cluster.Portal
			kind := lampOf(func(own *cluster.Nursery) {
				c.Partition(own.Node())
				if tt.calls {
					own.Go(func(ctx context.Context) error { _, _ = work.Call(ctx, callee, ""); return nil })
				}
			}, func() error { return nil })
			host, other := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{kind}}), c.Node("other")
			must.Get(host.Spawn(t.Context(), "callee", work.Serve(func(ctx context.Context, _ string) (string, error) { <-ctx.Done(); return "", nil })))
			callee = must.Get(host.Find(t.Context(), "callee"))
			pass(10*time.Second + 100*time.Millisecond) // No heartbeat is due, which would bring the registration.
			succeeds(t, host.Entity("lamp", "a"), "")
			lamp := must.Get(host.Find(t.Context(), "entity:lamp:a")).ID()
			pass(time.Millisecond) // The registration is lost.
			c.Heal()
			id := lamp.UUID.String()
			if tt.isShort {
				id = journal.Short(lamp.UUID)
			}
			if got, err := other.CancelID(t.Context(), id, nil); err != nil || !slices.Equal(got, []journal.Target{{Actor: lamp}}) {
				t.Errorf("%+v: canceled %v, %v, want the entity", tt, got, err)
			}
		})
	}
}

func TestEntity_keepsItsEventsIfACloseInterruptsItsKeepAlive(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const lamps = 3
		kind := lampOf(func(own *cluster.Nursery) {
			own.Go(func(ctx context.Context) error { defer cluster.KeepAlive(ctx)(); <-ctx.Done(); return nil })
		}, func() error { return nil })
		host := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{kind}})
		for i := range lamps {
			succeeds(t, host.Entity("lamp", fmt.Sprint(i)), "")
		}
		pass(time.Second)
		_ = host.Close()
		pass(time.Second)
		if ends := endsOfLamps(host); len(ends) != 2*lamps {
			t.Errorf("want %d events, got %+v", 2*lamps, ends)
		}
	})
}

// endsOfLamps returns the events of host about the ends of entities.
func endsOfLamps(host *cluster.Node) []journal.Event {
	return slices.DeleteFunc(host.Internal(door.Key{}).Journal().Events(), func(e journal.Event) bool {
		return e.Kind != journal.ActorCanceled && e.Kind != journal.ActorGone || e.Actor.Name == "kind:lamp"
	})
}
