package job

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/actor/refusals"
	"github.com/tandem-actors/tandem/telemetry"
)

// TraceWait adds a span below parent for the time in which work has waited for a worker.
func TraceWait(t *observe.Tracer, parent trace.SpanContext, actor, endpoint string, from, until time.Time, attrs ...attribute.KeyValue) {
	if from.IsZero() || from.After(until) { // It may be by the clock of another machine.
		from = until
	}
	ctx := trace.ContextWithSpanContext(context.Background(), parent)
	_, span := t.Start(ctx, telemetry.SpanWait, actor, endpoint, trace.WithTimestamp(from), trace.WithAttributes(attrs...))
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
func (r *runner) traceWait(t *observe.Tracer) {
	if !r.hasWaited {
		return
	}
	until, endpoint := r.assigned, r.job.Endpoint
	if !r.end.MayHaveBegun {
		until = time.Now()
		if errors.Is(r.end.Err, cluster.ErrNoEndpoint) { // Its name may be any text of a client.
			endpoint = telemetry.Other
		}
	}
	if parent := r.span(); parent.IsValid() {
		TraceWait(t, parent, r.work.Actor, endpoint, r.job.Since, until)
	}
}
