package manager

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/spanid"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// noSpan records nothing.
var noSpan = trace.SpanFromContext(context.Background())

// startAttempt begins the span of an attempt of a queued run, and returns the ctx for its work. queued has the trace of
// the client that has queued the run. The caller ends the span as soon as the node has accepted the run. So the next
// attempt has a span to link to, even if this one is lost with its node.
//
// All attempts are in one trace, even if the client has none.
func startAttempt(queued context.Context, t *observe.Tracer, run *journal.Run) (context.Context, trace.Span) {
	number := max(run.Attempt, 1)
	// The ids derive from the run and the attempt number, so any node can compute those of the previous attempt.
	ids := attemptIDs(run.ID, number)
	_, span := t.Start(spanid.With(queued, ids), telemetry.SpanAttempt, run.Actor.Name, run.Endpoint, trace.WithSpanKind(trace.SpanKindConsumer))
	// The tracer ignores the requested ids if tracing is off on this node, or if the program has set up its own SDK.
	hasIDs := span.SpanContext().SpanID() == ids.Span
	if !hasIDs && !span.IsRecording() {
		return queued, span
	}
	span.SetAttributes(telemetry.KeyRunID.String(run.ID.String()), telemetry.KeyAttempt.Int(number))
	// Repeats is the earlier run of the batch whose job this run does again.
	if run.Repeats != (identity.UUID{}) {
		span.SetAttributes(telemetry.KeyRepeats.String(run.Repeats.String()))
	}
	if number > 1 && hasIDs {
		before := span.SpanContext().WithSpanID(attemptIDs(run.ID, number-1).Span)
		span.AddLink(trace.Link{SpanContext: before, Attributes: []attribute.KeyValue{telemetry.KeyLinkRole.String(telemetry.RolePrevious)}})
	}
	return trace.ContextWithSpanContext(queued, span.SpanContext()), span
}

// waitParent returns the parent for the span of the wait before attempt: the client's span in queued, or else attempt,
// which then begins the trace.
func waitParent(queued context.Context, attempt trace.Span) trace.SpanContext {
	if !attempt.IsRecording() {
		return trace.SpanContext{}
	}
	if client := trace.SpanContextFromContext(queued); client.IsValid() {
		return client
	}
	return attempt.SpanContext()
}

// traceWait adds the wait of the attempt a to its trace. That began when the run was queued, or when the attempt before
// ended. a may be nil.
func (m *Manager) traceWait(a *assignment, until time.Time) {
	if a == nil || !a.waitParent.IsValid() {
		return
	}
	from := a.run.Since
	if earlier := a.run.Earlier(); len(earlier) > 0 {
		from = earlier[len(earlier)-1].Ended
	}
	tracer := m.node.Internal(door.Key{}).Tracer()
	job.TraceWait(tracer, a.waitParent, a.run.Actor.Name, a.run.Endpoint, from, until, telemetry.KeyRunID.String(a.run.ID.String()))
}

// attemptIDs returns the ids of the span of an attempt. Every node must compute the same.
func attemptIDs(run identity.UUID, number int) spanid.IDs {
	ofRun := sha256.Sum256(run[:])
	ofAttempt := sha256.Sum256(binary.AppendVarint(run[:], int64(number)))
	return spanid.IDs{Trace: [16]byte(ofRun[:]), Span: [8]byte(ofAttempt[:])}
}
