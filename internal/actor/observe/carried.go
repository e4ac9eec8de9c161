package observe

import (
	"context"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/telemetry"
)

// Carried is what a call takes along from its ctx, kept for a call that is made later.
type Carried struct {
	span                     trace.SpanContext
	baggage, lineage, origin string
}

// CarriedBy returns what a call in ctx takes along.
func CarriedBy(ctx context.Context) Carried {
	d := work.Sends(ctx)
	return Carried{trace.SpanContextFromContext(ctx), telemetry.InjectBaggage(ctx), d.Lineage, d.Origin}
}

// Equal reports whether one call can carry both.
func (c *Carried) Equal(other *Carried) bool {
	hasSameSpan := c.span.SpanID() == other.span.SpanID() && c.span.TraceID() == other.span.TraceID()
	hasSameDescent := c.lineage == other.lineage && c.origin == other.origin
	return hasSameSpan && hasSameDescent && c.baggage == other.baggage
}

// Into returns a ctx whose calls carry c.
func (c *Carried) Into(ctx context.Context) context.Context {
	if c.span.IsValid() {
		ctx = trace.ContextWithSpanContext(ctx, c.span)
	}
	return work.WithOrigin(work.WithLineage(telemetry.ExtractBaggage(ctx, c.baggage), c.lineage), c.origin)
}
