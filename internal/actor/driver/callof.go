package driver

import (
	"context"
	"fmt"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/telemetry"
)

var _ attempt.Endpoint = (*Child)(nil)

// DescribeCall implements [attempt.Endpoint].
func (s *Child) DescribeCall(ctx context.Context) *attempt.Call {
	c := &attempt.Call{
		ID: s.ID().String(), Node: s.Me().Node.Name, Caller: s.Peer().Name, CallerID: s.Peer().UUID.String(),
		Baggage: telemetry.InjectBaggage(ctx), MaxBytes: s.host.Cfg.MaxMessage, Endpoint: s.Endpoint(),
	}
	if span := trace.SpanContextFromContext(ctx); span.IsValid() {
		c.Traceparent = fmt.Sprintf("00-%v-%v-%v", span.TraceID(), span.SpanID(), span.TraceFlags())
		c.Tracestate = span.TraceState().String()
	}
	return c
}
