package engine

import (
	"context"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/telemetry"
)

// baggageOf returns the tracestate, baggage and descent of ctx, encoded. Baggage must never make a call fail, so it is
// left out if it would take more than half a frame.
func (t *LinkTable) baggageOf(ctx context.Context) string {
	state := trace.SpanContextFromContext(ctx).TraceState().String()
	baggage := work.AppendDescent(work.PrependTracestate(state, telemetry.InjectBaggage(ctx)), work.Sends(ctx))
	if baggage == "" || len(baggage) > t.host.Port.MaxFrame()/2 {
		return ""
	}
	return baggage
}
