package otelworker

import (
	"context"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/baggage"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/tandem-actors/tandem/telemetry"
	"github.com/tandem-actors/tandem/worker"
	"github.com/tandem-actors/tandem/worker/internal/tracing"
)

func TestJoin_spansAreChildrenOfTheJobAndNameItsCanceller(t *testing.T) {
	t.Parallel()
	recorder := tracetest.NewSpanRecorder()
	otel.SetTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder)))
	mark := func(ctx context.Context, name string) {
		_, span := otel.Tracer("test").Start(ctx, name)
		span.End()
	}
	endpoint := worker.Stream("wait", func(ctx context.Context, job *worker.Job, _ any) (any, error) {
		defer mark(ctx, "cleanup")
		_, span := otel.Tracer("test").Start(ctx, "open")
		defer span.End()
		for range 5 {
			mark(ctx, "before")
		}
		err := job.Send(baggage.FromContext(ctx).Member("user").Value())
		<-ctx.Done()
		return nil, err
	})
	jobs, jobsW := io.Pipe()
	results, resultsW := io.Pipe()
	defer jobsW.Close()
	go func() { _ = worker.ServeConn(worker.NewConn(jobs, resultsW), 1, endpoint) }()
	node := worker.NewConn(results, jobsW)
	exchange := func(f *worker.Frame) *worker.Frame {
		if err := node.Write(f); err != nil {
			t.Fatal(err)
		}
		answer, err := node.Read()
		if err != nil {
			t.Fatal(err)
		}
		return answer
	}
	if _, err := node.Read(); err != nil {
		t.Fatal(err)
	}

	const ids = "0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331"
	first := exchange(&worker.Frame{
		Kind: worker.KindCall, ID: 1, Endpoint: "wait", Arg: []byte("null"), Traceparent: "00-" + ids + "-01", Tracestate: "a=1,b=2", Baggage: "user=ann",
	})
	if string(first.Value) != `"ann"` {
		t.Fatalf("the job sends %+v, want the user of its baggage", first)
	}
	exchange(&worker.Frame{Kind: worker.KindCancel, ID: 1, Canceller: "bob", Reason: "wrong input"})
	var named []string
	for _, span := range recorder.Ended() {
		if got := span.Parent().TraceID().String() + "-" + span.Parent().SpanID().String(); got != ids {
			t.Errorf("the parent of %s is %s, want %s", span.Name(), got, ids)
		}
		if got := span.SpanContext().TraceState().String(); got != "a=1,b=2" {
			t.Errorf("%s has the tracestate %q, want that of the job", span.Name(), got)
		}
		if slices.Contains(span.Attributes(), telemetry.KeyCancelOrigin.String("bob")) {
			named = append(named, span.Name())
		}
	}
	if !slices.Equal(named, []string{"open"}) {
		t.Errorf("the spans %v name the canceller, want only open", named)
	}
}

// A slowExporter counts the spans that it gets, and never confirms them.
type slowExporter struct {
	tracetest.NoopExporter
	spans atomic.Int64
}

func (e *slowExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	e.spans.Add(int64(len(spans)))
	<-ctx.Done()
	return nil
}

// It is not parallel, because it replaces the global tracer provider.
func TestFlush_exportsWithinItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		exporter := new(slowExporter)
		provider := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter))
		defer provider.Shutdown(t.Context())
		otel.SetTracerProvider(provider)
		_, span := provider.Tracer("test").Start(t.Context(), "last")
		span.End()
		began := time.Now()
		tracing.Flush()
		if n, took := exporter.spans.Load(), time.Since(began); n != 1 || took != flushTimeout {
			t.Errorf("exported %d spans in %v, want 1 in %v", n, took, flushTimeout)
		}
	})
}
