package job

import (
	"context"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/internal/actor/refusals"
	"github.com/tandem-actors/tandem/telemetry"
)

// TraceWait adds a span below parent for the time in which work has waited for a worker. function is "ACTOR/ENDPOINT".
func TraceWait(parent trace.SpanContext, function string, from, until time.Time, attrs ...attribute.KeyValue) {
	if from.IsZero() || from.After(until) { // It may be by the clock of another machine.
		from = until
	}
	ctx := trace.ContextWithSpanContext(context.Background(), parent)
	_, span := otel.Tracer(telemetry.Instrumentation).Start(ctx, telemetry.SpanWait+" "+function, trace.WithTimestamp(from), trace.WithAttributes(attrs...))
	span.End(trace.WithTimestamp(until))
}

// span returns the span of the job's client. If that has none, it returns the span that begins the job's own trace.
func (r *runner) span() trace.SpanContext {
	if client := trace.SpanContextFromContext(r.ctx); client.IsValid() {
		return client
	}
	return refusals.Of(r.ctx).Span()
}

// traceWait adds the wait of a job that has ended to its trace, if it had to wait.
func (r *runner) traceWait() {
	if !r.hasWaited {
		return
	}
	until := r.assigned
	if !r.end.MayHaveBegun {
		until = time.Now()
	}
	if parent := r.span(); parent.IsValid() {
		TraceWait(parent, r.work.Actor+"/"+r.job.Endpoint, r.job.Since, until)
	}
}
