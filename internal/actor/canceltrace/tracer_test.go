package canceltrace

import (
	"context"
	"slices"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spanid"
	"github.com/tandem-actors/tandem/telemetry"
)

func newRecorded(options ...sdktrace.TracerProviderOption) (*Tracer, *tracetest.SpanRecorder) {
	spans := tracetest.NewSpanRecorder()
	return New(sdktrace.NewTracerProvider(append(options, sdktrace.WithSpanProcessor(spans))...), "a", MaxOnNode), spans
}

func TestTracer_limitsTheSpansOfACancel(t *testing.T) {
	t.Parallel()
	tracer, spans := newRecorded()
	c := &fault.Canceled{Wave: identity.New()}
	for range 100_000 {
		tracer.Apply(c, trace.SpanContext{})
		tracer.waveOf(&fault.Canceled{Wave: identity.New()}) // Other cancels must not reset the count.
	}
	all := spans.Ended()
	last := all[len(all)-1]
	if len(all) != MaxOnNode || !slices.Contains(last.Attributes(), telemetry.KeyCancelTruncated.Bool(true)) {
		t.Errorf("got %d spans, the last with %v; want %d, the last truncated", len(all), last.Attributes(), MaxOnNode)
	}
	if got, want := telemetry.Carrier(c.Span).SpanContext().SpanID(), last.SpanContext().SpanID(); got != want {
		t.Errorf("the cancel goes on with the span %v, want %v", got, want)
	}
	if n := len(tracer.recent) + len(tracer.older); n > 2*generation {
		t.Errorf("%d cancels are remembered, want at most %d", n, 2*generation)
	}
}

func TestRequest_isSharedOnlyByOneCanceller(t *testing.T) {
	t.Parallel()
	tracer, spans := newRecorded()
	id := identity.New()
	ask := func(name string) [25]byte {
		c := &fault.Canceled{Canceller: identity.ActorID{Name: name}, Wave: id}
		tracer.Open(t.Context(), c, telemetry.ScopeRun)()
		return c.Span
	}
	if first := ask("alice"); ask("alice") != first || ask("bob") == first {
		t.Error("want one span for both requests of alice, and another for bob")
	}
	_, end := tracer.Begin(t.Context(), fault.Canceled{}, "") // It finds nothing to cancel.
	end()
	if n := len(spans.Ended()); n != 2 {
		t.Errorf("got %d spans, want 2", n)
	}
}

// chosenIDs gives spans without a parent the ids that they ask for, as the provider of the commands does.
type chosenIDs struct{ sdktrace.IDGenerator }

func (chosenIDs) NewIDs(ctx context.Context) (trace.TraceID, trace.SpanID) {
	ids, _ := spanid.Of(ctx)
	return ids.Trace, ids.Span
}

func TestTracer_nodesAgreeOnTheTraceOfAnUntracedCanceller(t *testing.T) {
	t.Parallel()
	id := identity.New()
	onNewNode := func() trace.SpanContext {
		tracer, _ := newRecorded(sdktrace.WithIDGenerator(chosenIDs{}))
		return tracer.Start(&fault.Canceled{Wave: id}, telemetry.SpanCancelApply).SpanContext()
	}
	if a, b := onNewNode(), onNewNode(); !a.IsValid() || a.TraceID() != b.TraceID() || a.SpanID() == b.SpanID() {
		t.Errorf("got %v and %v, want two spans of one trace", a, b)
	}
}
