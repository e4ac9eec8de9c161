package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/telemetry"
	"github.com/tandem-actors/tandem/telemetry/sampling"
)

const addItem = cluster.Func[int, int]("add")

// A nameSet collects the names of the spans and series of one node.
type nameSet struct {
	*tracetest.NoopExporter
	reader *sdkmetric.ManualReader

	mu    sync.Mutex
	names map[string]bool // Whether the last span of that name had the key of an entity.
}

func startNamed(c *clustertest.Cluster, cfg cluster.Config) (*cluster.Node, *nameSet) {
	s := &nameSet{reader: sdkmetric.NewManualReader(), names: make(map[string]bool)}
	cfg.TracerProvider, cfg.MeterProvider = sdktrace.NewTracerProvider(sdktrace.WithSyncer(s)), sdkmetric.NewMeterProvider(sdkmetric.WithReader(s.reader))
	return c.Start(cfg), s
}

func (s *nameSet) ExportSpans(_ context.Context, spans []sdktrace.ReadOnlySpan) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, span := range spans {
		s.names[span.Name()] = slices.ContainsFunc(span.Attributes(), func(kv attribute.KeyValue) bool {
			return kv.Key == telemetry.KeyEntityKey && strings.Contains(kv.Value.AsString(), "user-")
		})
	}
	return nil
}

// all returns the names so far.
func (s *nameSet) all(t *testing.T) map[string]bool {
	t.Helper()
	var collected metricdata.ResourceMetrics
	if err := s.reader.Collect(t.Context(), &collected); err != nil {
		t.Fatal(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	names := maps.Clone(s.names)
	for _, scope := range collected.ScopeMetrics {
		for _, m := range scope.Metrics {
			add := func(set attribute.Set) { names[m.Name+"{"+set.Encoded(attribute.DefaultEncoder())+"}"] = false }
			switch data := m.Data.(type) {
			case metricdata.Sum[int64]:
				for _, p := range data.DataPoints {
					add(p.Attributes)
				}
			case metricdata.Gauge[int64]:
				for _, p := range data.DataPoints {
					add(p.Attributes)
				}
			case metricdata.Histogram[float64]:
				for _, p := range data.DataPoints {
					add(p.Attributes)
				}
			}
		}
	}
	return names
}

func TestTelemetry_hasAsManyNamesForTenThousandEntitiesAsForTen(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx := t.Context()
		_, atHost := startNamed(c, cluster.Config{Name: "host", Kinds: []cluster.Kind{{
			Name: "cart", Allow: cluster.AllowAll, Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
				return []cluster.Endpoint{addItem.Serve(func(_ context.Context, n int) (int, error) { return n, nil })}, nil
			},
		}}})
		web, atWeb := startNamed(c, cluster.Config{Name: "web"})
		use := func(from, to int) []map[string]bool {
			for i := from; i < to; i++ {
				cart := web.Entity("cart", fmt.Sprint("user-", i))
				must.Get(addItem.Call(ctx, cart, 1))
				if i >= 10 && i%100 != 0 { // The other ways cost more.
					continue
				}
				must.Get(must.Get(addItem.Queue(ctx, cart, 1, cluster.RunOptions{})).Wait(ctx))
				_, unknown := cluster.Func[int, int](fmt.Sprint("guess-", i)).Call(ctx, cart, 1)
				if err := addItem.Send(ctx, cart, 1); err != nil || !errors.Is(unknown, cluster.ErrNoEndpoint) {
					t.Fatalf("a message gets %v, and an unknown endpoint %v", err, unknown)
				}
			}
			time.Sleep(time.Second) // The messages arrive.
			return []map[string]bool{atWeb.all(t), atHost.all(t)}
		}
		few := use(0, 10)
		if diff := cmp.Diff(few, use(10, 10_000)); diff != "" {
			t.Errorf("the names differ:\n%s", diff)
		}
		for i, names := range [][]string{{"entity:cart/add", "entity:cart/_OTHER"}, {"wait entity:cart/add", "attempt entity:cart/add", "run entity:cart/add"}} {
			for _, name := range names {
				if !few[i][name] {
					t.Errorf("no span %q has the key: %v", name, few[i])
				}
			}
		}
	})
}

func TestTelemetry_keepsTheNamesOfAllPoolsAndOfTheFirstActors(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		node, at := startNamed(c, cluster.Config{Name: "host"})
		same := func(_ context.Context, n int) (int, error) { return n, nil }
		for i := range 200 {
			endpoints := []cluster.Endpoint{addItem.Serve(same)}
			if i >= 190 {
				endpoints = append(endpoints, cluster.Func[int, int](spread.BacklogEndpoint).Serve(same)) // As a pool has.
			}
			must.Get(addItem.Call(t.Context(), must.Get(node.Spawn(t.Context(), fmt.Sprint("shard-", i), endpoints...)), 1))
		}
		time.Sleep(time.Second) // The last spans end.
		names := at.all(t)
		for name, want := range map[string]bool{
			"run shard-0/add": true, "run shard-180/add": false, "run shard-#/add": true, "run shard-199/add": true,
			telemetry.MetricTasks + "{tandem.actor.kind=shard-39}": true,
		} {
			if _, got := names[name]; got != want {
				t.Errorf("%s exists: %t, want %t", name, got, want)
			}
		}
	})
}

func TestTelemetry_keepsCancelsWithTheSamplerOfAProgram(t *testing.T) {
	t.Parallel()
	rare := sdktrace.TraceIDRatioBased(0.0001)
	for name, sampler := range map[string]sdktrace.Sampler{
		"never":     sampling.KeepCancels(sdktrace.NeverSample()),
		"by ratio":  sampling.KeepCancels(rare),
		"by parent": sampling.KeepCancels(sdktrace.ParentBased(sdktrace.NeverSample())),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			exporter := tracetest.NewInMemoryExporter()
			provider := sdktrace.NewTracerProvider(sdktrace.WithSyncer(exporter), sdktrace.WithSampler(sampler))
			clustertest.Test(t, clustertest.Options{Queue: true, Config: cluster.Config{TracerProvider: provider}}, func(t *testing.T, c *clustertest.Cluster) {
				request := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1, 8: 0xff}, SpanID: trace.SpanID{1}})
				host, web := c.Node("host"), c.Node("web")
				for _, ctx := range []context.Context{t.Context(), trace.ContextWithSpanContext(t.Context(), request)} {
					exporter.Reset()
					if err := cancelEverything(ctx, host, web); err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Second) // The last spans end.
					for reason, place := range map[string]string{"call": "host", "actor": "host", "running": "host", "waiting": "registrar"} {
						checkCancel(t, exporter.GetSpans(), reason, place, trace.SpanContextFromContext(ctx))
					}
				}
			})
		})
	}
}

// cancelEverything has web cancel a call, two runs and their actor on host, each with a reason of its own. It waits
// until each cancel has arrived, because that of the actor could overtake the others.
func cancelEverything(ctx context.Context, host, web *cluster.Node) error {
	begun, canceled := make(chan struct{}), make(chan struct{}, 1)
	must.Get(host.Spawn(ctx, "clerk", addItem.Serve(func(ctx context.Context, _ int) (int, error) {
		begun <- struct{}{}
		<-ctx.Done()
		canceled <- struct{}{}
		return 0, context.Cause(ctx)
	})))
	clerk := must.Get(web.WaitFor(ctx, "clerk"))
	call := func(ctx context.Context) { _, _ = addItem.Call(ctx, clerk, 0) }

	calling, stop := context.WithCancelCause(ctx)
	go call(calling)
	<-begun
	stop(errors.New("call"))
	<-canceled

	running := must.Get(addItem.Queue(ctx, clerk, 0, cluster.RunOptions{}))
	<-begun
	if err := running.Cancel(ctx, errors.New("running")); err != nil {
		return err
	}
	<-canceled
	waiting := must.Get(addItem.Queue(ctx, clerk, 0, cluster.RunOptions{Delay: time.Hour}))
	err := waiting.Cancel(ctx, errors.New("waiting"))

	go call(ctx)
	<-begun
	return errors.Join(err, clerk.Cancel(ctx, errors.New("actor")))
}

// checkCancel checks that the cancel with that reason is one trace from web to place, which lacks no span below caller.
func checkCancel(t *testing.T, all tracetest.SpanStubs, reason, place string, caller trace.SpanContext) {
	t.Helper()
	find := func(name, node string) int {
		return slices.IndexFunc(all, func(s tracetest.SpanStub) bool {
			return s.Name == name && slices.Contains(s.Attributes, telemetry.KeyCancelReason.String(reason)) && slices.Contains(s.Attributes, telemetry.KeyNode.String(node))
		})
	}
	request, apply := find(telemetry.SpanCancelRequest, "web"), find(telemetry.SpanCancelApply, place)
	if request < 0 || apply < 0 {
		t.Errorf("the cancel %q has a request: %t, and arrives: %t", reason, request >= 0, apply >= 0)
		return
	}
	if got := all[request].Parent.SpanID(); got != caller.SpanID() {
		t.Errorf("the cancel %q has the parent %v, want %v", reason, got, caller.SpanID())
	}
	for at := apply; at != request; {
		parent := all[at].Parent.SpanID()
		if at = slices.IndexFunc(all, func(s tracetest.SpanStub) bool { return s.SpanContext.SpanID() == parent }); at < 0 {
			t.Errorf("the cancel %q lacks a span between its request and its arrival", reason)
			return
		}
	}
}
