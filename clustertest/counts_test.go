package clustertest_test

import (
	"context"
	"errors"
	"maps"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/must"
	jobs "github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/telemetry"
	"github.com/tandem-actors/tandem/worker"
)

const countedJob = cluster.Func[string, int]("job")

// A countingNode is a node whose metrics a test reads.
type countingNode struct {
	*cluster.Node
	t      *testing.T
	reader *sdkmetric.ManualReader
}

func startCounting(t *testing.T, c *clustertest.Cluster, kinds ...cluster.Kind) countingNode {
	reader := sdkmetric.NewManualReader()
	return countingNode{c.Start(cluster.Config{Name: "counting", Kinds: kinds, MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))}), t, reader}
}

// has checks the values of a kind that are not zero. They go by their outcomes, or else by their metrics.
func (n countingNode) has(kind string, want map[string]int64) {
	n.t.Helper()
	synctest.Wait()
	var all metricdata.ResourceMetrics
	if err := n.reader.Collect(n.t.Context(), &all); err != nil {
		n.t.Fatal(err)
	}
	got := make(map[string]int64)
	for _, m := range all.ScopeMetrics[0].Metrics {
		sum, _ := m.Data.(metricdata.Sum[int64])
		for _, p := range sum.DataPoints {
			if of, _ := p.Attributes.Value(telemetry.KeyActorKind); of.AsString() != kind || p.Value == 0 {
				continue
			}
			if outcome, ok := p.Attributes.Value(telemetry.KeyTaskOutcome); ok {
				got[outcome.AsString()] = p.Value
			} else {
				got[m.Name] = p.Value
			}
		}
	}
	if !maps.Equal(got, want) {
		n.t.Errorf("%s has %v, want %v", kind, got, want)
	}
}

// endsOf returns what n has counted for the one function of a name.
func endsOf(n *cluster.Node, name string) jobs.Counts {
	synctest.Wait()
	return n.Internal(door.Key{}).Ends()[name].Ends[0].Counts
}

// doAsTold ends in the way that its argument names.
func doAsTold(ctx context.Context, how string) (int, error) {
	switch how {
	case "fail":
		return 0, errors.New("as told")
	case "refuse":
		return 0, cluster.ErrBusy
	case "snooze":
		return 0, worker.Snooze(time.Hour)
	case "hang":
		<-ctx.Done()
		return 0, context.Cause(ctx)
	case "second":
		time.Sleep(time.Second)
	}
	return 0, nil
}

func TestCounts_giveEachEndOneOutcome(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		n, ctx := startCounting(t, c), t.Context()
		actor := must.Get(n.Spawn(ctx, "a", countedJob.Serve(doAsTold)))
		for _, how := range []string{"ok", "fail", "refuse"} {
			_, _ = countedJob.Call(ctx, actor, how)
		}
		n.has("a", map[string]int64{"ok": 1, "error": 1})

		late, stop := context.WithTimeout(ctx, time.Second)
		defer stop()
		_, _ = countedJob.Call(late, actor, "hang")
		_, _ = must.Get(countedJob.Queue(ctx, actor, "hang", cluster.RunOptions{Timeout: time.Second})).Wait(ctx)
		_, _ = must.Get(countedJob.Queue(ctx, actor, "fail", cluster.RunOptions{Retries: 2, RetryOn: "error"})).Wait(ctx)
		n.has("a", map[string]int64{"ok": 1, "error": 6})

		hanging := must.Get(countedJob.Queue(ctx, actor, "hang", cluster.RunOptions{}))
		must.Get(countedJob.Queue(ctx, actor, "snooze", cluster.RunOptions{}))
		time.Sleep(time.Second)
		n.has("a", map[string]int64{"ok": 1, "error": 6, "snoozed": 1, telemetry.MetricTasks: 1})
		if err := hanging.Cancel(ctx, errors.New("enough")); err != nil {
			t.Error(err)
		}
		n.has("a", map[string]int64{"ok": 1, "error": 6, "snoozed": 1, "canceled": 1})
		if got := endsOf(n.Node, "a"); got.Ended != 9 || got.Failed != 6 || got.Runs != 6 {
			t.Errorf("the dashboard gets %+v, want 9 jobs, 6 failures and 6 attempts", got)
		}
	})
}

func TestCounts_includeEachCallOfAnEntityThatFailsToStart(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		kind := func(name string, err error) cluster.Kind {
			return cluster.Kind{Name: name, Allow: cluster.AllowAll, Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
				time.Sleep(time.Second) // Calls share a start.
				return nil, err
			}}
		}
		n := startCounting(t, c, kind("room", errors.New("the database is down")), kind("full", cluster.ErrBusy))
		other := c.Start(cluster.Config{Name: "other"})
		var calls sync.WaitGroup
		for _, from := range []*cluster.Node{n.Node, n.Node, other} {
			for _, name := range []string{"room", "full"} {
				calls.Go(func() { _, _ = countedJob.Call(t.Context(), from.Entity(name, "k"), "ok") })
			}
		}
		calls.Wait()
		n.has("room", map[string]int64{"error": 3})
		n.has("full", nil)
		if got, want := endsOf(n.Node, "entity:room"), (jobs.Counts{Ended: 3, Failed: 3}); got != want {
			t.Errorf("the dashboard gets %+v, want %+v", got, want)
		}
	})
}

func TestCounts_showWhatWaitsForAMailbox(t *testing.T) {
	t.Parallel()
	for _, isSent := range []bool{false, true} {
		clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			n, ctx := startCounting(t, c), t.Context()
			box := &cluster.Mailbox{Timeout: time.Hour}
			actor := must.Get(n.Spawn(ctx, "a", box.Serve(countedJob.Serve(doAsTold))...))
			var calls sync.WaitGroup
			for range 40 {
				if !isSent {
					calls.Go(func() { must.Get(countedJob.Call(ctx, actor, "second")) })
				} else if err := countedJob.Send(ctx, actor, "second"); err != nil {
					t.Error(err)
				}
			}
			n.has("a", map[string]int64{telemetry.MetricTasks: 1, telemetry.MetricMailboxDepth: 39})
			time.Sleep(time.Minute)
			calls.Wait()
			n.has("a", map[string]int64{"ok": 40})
			if got, want := endsOf(n.Node, "a"), (jobs.Counts{Ended: 40, Timed: 40, TookUS: 40e6}); got != want {
				t.Errorf("sent %t: got %+v, want %+v", isSent, got, want)
			}
		})
	}
}

// Without metrics, calls within a node take their fast path, which times only some of them.
func TestCounts_ofQuickCallsAreExactAndHaveAMeanTime(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n, ctx := c.Node("n"), t.Context()
		actor := must.Get(n.Spawn(ctx, "a", countedJob.Serve(func(context.Context, string) (int, error) {
			time.Sleep(10 * time.Microsecond)
			return 0, nil
		})))
		for range 1000 {
			must.Get(countedJob.Call(ctx, actor, ""))
		}
		if got := endsOf(n, "a"); got.Ended != 1000 || got.Timed < 900 || got.TookUS != 10*got.Timed {
			t.Errorf("got %+v, want 1000 calls of 10 µs", got)
		}
	})
}

func TestCounts_joinTheEntitiesOfAKind(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n, ctx := startCounting(t, c), t.Context()
		must.Get(n.Internal(door.Key{}).AddKind(ctx, cluster.Kind{Name: "room", Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
			return []cluster.Endpoint{countedJob.Serve(doAsTold)}, nil
		}}))
		for i := range 10 {
			_, _ = countedJob.Call(ctx, n.Entity("room", strconv.Itoa(i)), []string{"ok", "fail"}[i%2])
		}
		n.has("room", map[string]int64{"ok": 5, "error": 5})
		if all := n.Internal(door.Key{}).Ends(); len(all) != 1 || endsOf(n.Node, "entity:room").Ended != 10 {
			t.Errorf("got %+v, want 10 jobs of one kind", all)
		}
	})
}

func TestCounts_showTheBacklogOfASubscriber(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const news = cluster.Topic[string]("news")
		n := startCounting(t, c)
		ctx, stop := context.WithCancel(t.Context())
		var loop sync.WaitGroup
		next, values := make(chan struct{}), news.Subscribe(ctx, n.Node, "k")
		loop.Go(func() {
			for _, err := range values {
				if err != nil {
					return
				}
				<-next
			}
		})
		time.Sleep(time.Second)
		for range 40 {
			if err := news.Publish(ctx, n.Node, "k", "v"); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Second)
		}
		n.has("topic:news", map[string]int64{"ok": 1, telemetry.MetricMailboxDepth: 39})
		next <- struct{}{} // The subscription takes all values at once, but they still wait for its loop.
		n.has("topic:news", map[string]int64{"ok": 2, telemetry.MetricMailboxDepth: 38})
		stop()
		n.has("topic:news", map[string]int64{"ok": 2})
		close(next)
		loop.Wait()
	})
}
