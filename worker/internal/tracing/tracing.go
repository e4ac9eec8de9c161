// Package tracing connects package worker to package otelworker, so that only the latter imports OpenTelemetry.
package tracing

import "context"

// Join is nil unless the program imports otelworker, which sets it in init. It returns ctx in the trace of a job.
// The worker calls canceled before it cancels that job.
var Join func(ctx context.Context, traceparent, tracestate, baggage string) (_ context.Context, canceled func(canceller, reason string))

// Flush exports the spans that have ended, within a time limit. It does nothing unless the program imports otelworker.
var Flush = func() {}
