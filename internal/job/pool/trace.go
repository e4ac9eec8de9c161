package pool

import (
	"context"
	"fmt"

	"go.opentelemetry.io/otel/trace"
)

// traceparent returns the trace of ctx in the format of W3C Trace Context, or "".
func traceparent(ctx context.Context) string {
	sc := trace.SpanContextFromContext(ctx)
	if !sc.IsValid() {
		return ""
	}
	return fmt.Sprintf("00-%s-%s-%s", sc.TraceID(), sc.SpanID(), sc.TraceFlags())
}

// tracestate returns the header of that name which goes with [traceparent], or "".
func tracestate(ctx context.Context) string {
	return trace.SpanContextFromContext(ctx).TraceState().String()
}
