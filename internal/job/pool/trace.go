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

// traceOfExit returns a ctx for the log records about the end of w. It has the trace of the job that has ended w, if only
// one can have. The pool's mu is held.
func (w *proc) traceOfExit() context.Context {
	if w.canceledJob != nil {
		return w.canceledJob.ctx
	}
	if len(w.jobs) == 1 {
		for _, j := range w.jobs {
			return j.ctx
		}
	}
	return context.Background()
}
