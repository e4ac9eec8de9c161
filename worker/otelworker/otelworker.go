// Package otelworker puts the jobs of package worker into the traces of their callers. Import it for that effect:
//
//	import _ "github.com/tandem-actors/tandem/worker/otelworker"
//
// The ctx of each endpoint then has the job's span and baggage. If the global tracer provider is that of OpenTelemetry's
// SDK, the spans that are open when their job is canceled get the canceller and the reason as attributes.
// Serve exports the last spans before it returns.
package otelworker

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/telemetry"
	"github.com/tandem-actors/tandem/worker/internal/tracing"
)

func init() { tracing.Join, tracing.Flush = join, flush }

// flushTimeout is half of the time in which a worker must exit by default. The rest is for the program's own cleanup.
// The helpers for Python and Node.js have the same.
//
// Limit (pools): Time in which a worker that stops exports its last spans: {}. The rest may be lost.
const flushTimeout = 500 * time.Millisecond

// flush implements [tracing.Flush].
func flush() {
	provider, ok := otel.GetTracerProvider().(interface{ ForceFlush(context.Context) error })
	if !ok {
		return
	}
	ctx, stop := context.WithTimeout(context.Background(), flushTimeout)
	defer stop()
	if err := provider.ForceFlush(ctx); err != nil {
		otel.Handle(err)
	}
}

// watched has a [*sync.Once] for each provider, which registers a watcher with it.
var watched sync.Map

// join continues the trace of traceparent with [tracing.Join]; members is the baggage. It also has the global provider
// report the spans that the job starts.
func join(ctx context.Context, traceparent, tracestate, members string) (context.Context, func(canceller, reason string)) {
	if provider, ok := otel.GetTracerProvider().(*sdktrace.TracerProvider); ok {
		once, _ := watched.LoadOrStore(provider, new(sync.Once))
		once.(*sync.Once).Do(func() { provider.RegisterSpanProcessor(watcher{}) })
	}
	ctx = propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": traceparent, "tracestate": tracestate})
	if bag, _ := baggage.Parse(members); bag.Len() > 0 { // Bad baggage is no reason to refuse work.
		ctx = baggage.ContextWithBaggage(ctx, bag)
	}
	spans := new(jobSpans)
	return context.WithValue(ctx, spansKey{}, spans), spans.canceled
}

type spansKey struct{}

// jobSpans holds the open spans of a job, and some that have ended.
type jobSpans struct {
	mu  sync.Mutex // Guards all.
	all []trace.Span
}

// add records span. When the slice is full, it first drops the spans that have ended.
func (j *jobSpans) add(span trace.Span) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.all) == cap(j.all) {
		j.all = slices.DeleteFunc(j.all, func(s trace.Span) bool { return !s.IsRecording() })
		j.all = slices.Grow(j.all, len(j.all))
	}
	j.all = append(j.all, span)
}

// canceled names the canceller on the open spans. Later spans are cleanup.
func (j *jobSpans) canceled(canceller, reason string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, span := range j.all {
		span.SetAttributes(telemetry.KeyCancelOrigin.String(canceller), telemetry.KeyCanceller.String(canceller), telemetry.KeyCancelReason.String(reason))
	}
}

// A watcher is a [sdktrace.SpanProcessor] that adds each span to those of its job.
type watcher struct{}

func (watcher) OnStart(parent context.Context, span sdktrace.ReadWriteSpan) {
	if spans, ok := parent.Value(spansKey{}).(*jobSpans); ok {
		spans.add(span)
	}
}

func (watcher) OnEnd(sdktrace.ReadOnlySpan)      {}
func (watcher) Shutdown(context.Context) error   { return nil }
func (watcher) ForceFlush(context.Context) error { return nil }
