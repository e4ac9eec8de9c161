package manager

import (
	"context"
	"crypto/sha256"
	"encoding/binary"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spanid"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// startAttempt begins the span of an attempt of a queued run, and returns the ctx for its work. queued has the trace of
// the client that has queued the run. The caller ends the span as soon as the node has accepted the run. So the next
// attempt has a span to link to, even if this one is lost with its node.
//
// All attempts are in one trace, even if the client has none.
func startAttempt(queued context.Context, run *journal.Run) (context.Context, trace.Span) {
	number := max(run.Attempt, 1)
	// The ids derive from the run and the attempt number, so any node can compute those of the previous attempt.
	ids := attemptIDs(run.ID, number)
	name := telemetry.SpanAttempt + " " + run.Actor.Name + "/" + run.Endpoint
	_, span := otel.Tracer(telemetry.Instrumentation).Start(spanid.With(queued, ids), name, trace.WithSpanKind(trace.SpanKindConsumer))
	// The tracer ignored the requested ids, which means that tracing is off on this node.
	if span.SpanContext().SpanID() != ids.Span {
		return queued, span
	}
	span.SetAttributes(telemetry.KeyRunID.String(run.ID.String()), telemetry.KeyAttempt.Int(number))
	// Repeats is the earlier run of the batch whose job this run does again.
	if run.Repeats != (identity.UUID{}) {
		span.SetAttributes(telemetry.KeyRepeats.String(run.Repeats.String()))
	}
	if number > 1 {
		before := span.SpanContext().WithSpanID(attemptIDs(run.ID, number-1).Span)
		span.AddLink(trace.Link{SpanContext: before, Attributes: []attribute.KeyValue{telemetry.KeyLinkRole.String(telemetry.RolePrevious)}})
	}
	return trace.ContextWithSpanContext(queued, span.SpanContext()), span
}

// attemptIDs returns the ids of the span of an attempt. Every node and every release must compute the same.
func attemptIDs(run identity.UUID, number int) spanid.IDs {
	ofRun := sha256.Sum256(run[:])
	ofAttempt := sha256.Sum256(binary.AppendVarint(run[:], int64(number)))
	return spanid.IDs{Trace: [16]byte(ofRun[:]), Span: [8]byte(ofAttempt[:])}
}
