package observe

import (
	"context"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/telemetry"
)

// A Tracer starts all spans of a node that are named after a function. Trace viewers index spans by name, so it moves
// keys and generated names into attributes. It is safe for concurrent use.
type Tracer struct {
	tracer trace.Tracer
	names  nameTable
	// unchecked has the endpoints of attempts and waits. These may end before anyone knows whether the endpoint exists.
	unchecked nameTable
}

// NewTracer returns a Tracer whose spans come from provider.
func NewTracer(provider trace.TracerProvider) *Tracer {
	return &Tracer{tracer: provider.Tracer(telemetry.Instrumentation)}
}

// Start begins a span for an endpoint of the actor with that name. what is the first word of the span's name, such as
// [telemetry.SpanRun]. It is empty for the span of a caller.
func (t *Tracer) Start(ctx context.Context, what, actor, endpoint string, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	short, space := t.names.short(actor), " "
	if what == "" {
		space = ""
	}
	if what == telemetry.SpanAttempt || what == telemetry.SpanWait {
		endpoint = t.unchecked.bounded(endpoint)
	}
	ctx, span := t.tracer.Start(ctx, what+space+short+"/"+endpoint, options...)
	if short != actor && span.IsRecording() {
		span.SetAttributes(telemetry.KeyActorName.String(actor))
		if _, key, ok := actorname.Parse(actor); ok {
			span.SetAttributes(telemetry.KeyEntityKey.String(key))
		}
	}
	return ctx, span
}

// Declare says that the name of actor is not generated, so that the names of its spans always have it.
func (t *Tracer) Declare(actor string) { t.names.declare(actor) }
