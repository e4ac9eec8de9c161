package job

import (
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/actor/refusals"
)

func TestTraceWait_joinsTheTraceOfACallThatHasWaited(t *testing.T) {
	t.Parallel()
	recorder := tracetest.NewSpanRecorder()
	tracer := observe.NewTracer(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder)))
	call := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}, TraceFlags: trace.FlagsSampled})
	ctx, end := refusals.Begin(t.Context())
	defer end(nil)
	refusals.Of(ctx).SetSpan(call)
	r := &runner{ctx: ctx, work: &Work{Actor: "images"}, job: new(Job), end: End{MayHaveBegun: true}, assigned: time.Unix(13, 0)}
	r.job.Endpoint, r.job.Since = "resize", time.Unix(10, 0)
	for _, r.hasWaited = range []bool{false, true} {
		r.traceWait(tracer)
	}
	spans := recorder.Ended()
	if len(spans) != 1 {
		t.Fatalf("got %d spans, want 1", len(spans))
	}
	s := spans[0]
	if took := s.EndTime().Sub(s.StartTime()); s.Name() != "wait images/resize" || took != 3*time.Second || !s.Parent().Equal(call) {
		t.Errorf("got %q for %v below %v, want a wait of 3s below the call", s.Name(), took, s.Parent().SpanID())
	}
}
