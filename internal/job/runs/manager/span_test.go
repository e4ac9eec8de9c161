package manager

import (
	"context"
	"testing"

	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A fixedTracer gives all of its spans one id.
type fixedTracer struct {
	noop.Tracer
	id trace.SpanID
}

func (f fixedTracer) Start(ctx context.Context, _ string, _ ...trace.SpanStartOption) (context.Context, trace.Span) {
	ctx = trace.ContextWithSpanContext(ctx, trace.SpanContextFromContext(ctx).WithSpanID(f.id))
	return ctx, trace.SpanFromContext(ctx)
}

type fixedProvider struct {
	noop.TracerProvider
	id trace.SpanID
}

func (f fixedProvider) Tracer(string, ...trace.TracerOption) trace.Tracer {
	return fixedTracer{id: f.id}
}

func TestAttempt_thatIsNotRecordedIsTheParentOnlyWithItsChosenID(t *testing.T) {
	t.Parallel()
	run := journal.Run{ID: identity.UUID{15: 1}, Attempt: 2}
	client := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}})
	chosen := attemptIDs(run.ID, run.Attempt).Span
	for given, want := range map[trace.SpanID]trace.SpanID{chosen: chosen, {2}: client.SpanID()} {
		ctx, _ := startAttempt(trace.ContextWithSpanContext(t.Context(), client), observe.NewTracer(fixedProvider{id: given}), &run)
		if got := trace.SpanContextFromContext(ctx).SpanID(); got != want {
			t.Errorf("with the span id %v, the work has the parent %v, want %v", given, got, want)
		}
	}
}

type recordingSpan struct{ trace.Span }

func (recordingSpan) IsRecording() bool { return true }

func TestWait_isTracedOnlyWithItsAttemptAndBelowItsClient(t *testing.T) {
	t.Parallel()
	client := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}})
	queued := trace.ContextWithSpanContext(t.Context(), client)
	attempt := trace.SpanFromContext(trace.ContextWithSpanContext(t.Context(), client.WithSpanID(trace.SpanID{2})))
	for name, c := range map[string]struct{ got, want trace.SpanContext }{
		"a traced client":   {waitParent(queued, recordingSpan{attempt}), client},
		"no traced client":  {waitParent(t.Context(), recordingSpan{attempt}), attempt.SpanContext()},
		"no traced attempt": {waitParent(queued, attempt), trace.SpanContext{}},
	} {
		if !c.got.Equal(c.want) {
			t.Errorf("with %s, the parent is %v, want %v", name, c.got.SpanID(), c.want.SpanID())
		}
	}
}
