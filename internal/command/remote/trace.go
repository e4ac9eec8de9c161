package remote

import (
	"context"
	"os"

	"go.opentelemetry.io/otel/propagation"

	"github.com/tandem-actors/tandem/internal/gateway/client"
)

// WithTrace returns a ctx whose requests continue the trace in $TRACEPARENT and $TRACESTATE, if that is valid.
func WithTrace(ctx context.Context) context.Context {
	var w3c propagation.TraceContext
	ctx = w3c.Extract(ctx, propagation.MapCarrier{"traceparent": os.Getenv("TRACEPARENT"), "tracestate": os.Getenv("TRACESTATE")})
	header := make(map[string][]string)
	w3c.Inject(ctx, propagation.HeaderCarrier(header))
	return client.WithHeader(ctx, header)
}
