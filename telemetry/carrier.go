package telemetry

import (
	"context"

	"go.opentelemetry.io/otel/trace"
)

// A Carrier holds a trace context in the frames that open or cancel: 16 bytes of trace id, 8 of
// span id, 1 of flags. The zero Carrier holds nothing. Trace state travels beside it; for baggage, see
// [InjectBaggage].
type Carrier [25]byte

// Inject returns a Carrier with the span context of ctx, or the zero Carrier if
// ctx has none. It does not allocate.
func Inject(ctx context.Context) Carrier {
	var c Carrier
	sc := trace.SpanContextFromContext(ctx)
	if !sc.IsValid() {
		return c
	}
	id, span := sc.TraceID(), sc.SpanID()
	copy(c[:16], id[:])
	copy(c[16:24], span[:])
	c[24] = byte(sc.TraceFlags())
	return c
}

// Extract returns ctx with the span context of c as the remote parent of spans that start in it. If c lacks
// the trace id or the span id, it returns ctx itself.
func Extract(ctx context.Context, c Carrier) context.Context {
	sc := c.SpanContext()
	if !sc.IsValid() {
		return ctx
	}
	return trace.ContextWithRemoteSpanContext(ctx, sc)
}

// SpanContext returns the remote span context of c, for use in a span link. The result is not valid if c is
// zero.
func (c Carrier) SpanContext() trace.SpanContext {
	return trace.NewSpanContext(trace.SpanContextConfig{
		TraceID:    trace.TraceID(c[:16]),
		SpanID:     trace.SpanID(c[16:24]),
		TraceFlags: trace.TraceFlags(c[24]),
		Remote:     true,
	})
}

// IsZero reports whether c holds nothing.
func (c Carrier) IsZero() bool { return c == Carrier{} }
