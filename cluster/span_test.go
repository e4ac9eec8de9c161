package cluster_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/telemetry"
)

// What runs for long is seen before it ends, in spans that link to each other; the last
// one says how it ended.
func TestTrace_longRunsAreCutIntoLinkedSpans(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		exporter := tracetest.NewInMemoryExporter()
		runs := func() (runs tracetest.SpanStubs) {
			for _, s := range exporter.GetSpans() {
				if s.Name == telemetry.RunSpan("clerk", "numbers") {
					runs = append(runs, s)
				}
			}
			return runs
		}
		n, err := cluster.Start(t.Context(), cluster.Config{TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSyncer(exporter))})
		if err != nil {
			t.Fatal(err)
		}
		clerk, err := n.Spawn(t.Context(), "clerk", numbers.Serve(func(ctx context.Context, c *numbersChild, _ int) (int, error) {
			err := c.Started(ctx, 0)
			<-ctx.Done()
			return 0, err
		}))
		if err != nil {
			t.Fatal(err)
		}
		_, err = numbers.Open(t.Context(), clerk, 0, func(ctx context.Context, c *numbersParent, _ int) error {
			time.Sleep(time.Minute + time.Second)
			if now := runs(); len(now) != 1 || now[0].EndTime.Sub(now[0].StartTime) != time.Minute {
				t.Errorf("after a minute: %+v", now)
			}
			time.Sleep(time.Minute)
			c.Cancel(ctx, errOwn)
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Hour)
		checkSegments(t, runs())
	})
}

// The caller gets the cause of its own ctx, which is no Canceled.
func TestTrace_aCallThatItsCallerCancelsNamesTheCanceller(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		exporter := tracetest.NewInMemoryExporter()
		n, err := cluster.Start(t.Context(), cluster.Config{TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSyncer(exporter))})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		const wait = cluster.Func[int, int]("wait")
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		clerk, err := n.Spawn(t.Context(), "clerk", wait.Serve(func(ctx context.Context, _ int) (int, error) {
			cancel(errOwn)
			<-ctx.Done()
			return 0, context.Cause(ctx)
		}))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := wait.Call(ctx, clerk, 0); err == nil {
			t.Fatal("the call succeeds")
		}
		synctest.Wait()
		for _, name := range []string{telemetry.OpenSpan("clerk", "wait"), telemetry.RunSpan("clerk", "wait")} {
			if !slices.ContainsFunc(exporter.GetSpans(), func(s tracetest.SpanStub) bool {
				return s.Name == name && slices.Contains(s.Attributes, telemetry.KeyCancelOrigin.String(n.ID().String()))
			}) {
				t.Errorf("no span %q has the canceller %v", name, n.ID())
			}
		}
	})
}

// checkSegments asserts that runs are three segments of one task that was canceled.
func checkSegments(t *testing.T, runs tracetest.SpanStubs) {
	t.Helper()
	if len(runs) != 3 {
		t.Fatalf("%d spans, want 3: %+v", len(runs), runs)
	}
	for i, s := range runs {
		attrs := make(map[string]string)
		for _, kv := range s.Attributes {
			attrs[string(kv.Key)] = kv.Value.String()
		}
		last := i == len(runs)-1
		if attrs["tandem.context.id"] == "" || (attrs["tandem.task.continues"] == "true") == last || (attrs["tandem.task.outcome"] == telemetry.OutcomeCanceled) != last {
			t.Errorf("segment %d says %v", i, attrs)
		}
		if i == 0 {
			if s.SpanKind != trace.SpanKindServer {
				t.Errorf("the first is of kind %v", s.SpanKind)
			}
			continue
		}
		if s.Parent.SpanID() != runs[0].SpanContext.SpanID() || s.SpanKind != trace.SpanKindInternal {
			t.Errorf("segment %d is %v below %v", i, s.SpanKind, s.Parent.SpanID())
		}
		if l := s.Links[0]; !l.SpanContext.Equal(runs[i-1].SpanContext) || l.Attributes[0].Value.AsString() != telemetry.RolePrevious {
			t.Errorf("segment %d links to %+v", i, s.Links)
		}
	}
}
