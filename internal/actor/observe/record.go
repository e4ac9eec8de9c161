package observe

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/trace"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/canceltrace"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// An event goes into the node's journal, and the same value into its log and the attributes of
// spans, so they never disagree. Messages of a stream make no events, nor do calls that succeed.

// Record adds e to the journal, and logs it if its kind has a log level.
func (o *Observer) Record(e *journal.Event) {
	o.Journal.Add(e)
	o.logEvent(e)
}

// logEvent logs e if its kind has a log level.
func (o *Observer) logEvent(e *journal.Event) {
	level, ok := e.Level()
	if !ok {
		return
	}
	// Log handlers take the trace from the ctx, so it gets the trace and span of the event.
	ctx := context.Background()
	if e.Trace != (journal.TraceID{}) {
		ctx = trace.ContextWithSpanContext(ctx, trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID(e.Trace), SpanID: e.Span}))
	}
	if o.log.Enabled(ctx, level) {
		message, attrs := e.Log()
		o.log.LogAttrs(ctx, level, message, attrs...) //nolint:sloglint // One of a few constants.
	}
}

// canceledBy sets the fields of e that say who canceled, and why.
func canceledBy(e *journal.Event, c *fault.Canceled) {
	e.Canceller = c.Canceller
	e.Reason = c.Reason()
	e.Wave = c.Wave
	e.Hop = c.Hop
	if first := c.Origin(); first != c { // c passes on an earlier cancel.
		e.Cause = first.Error()
		e.Origin = first.Canceller
		e.OriginReason = first.Reason()
	}
	if c.Span != [25]byte{} { // It has 16 bytes of trace ID, 8 of span ID, and the flags.
		copy(e.Trace[:], c.Span[:])
		copy(e.Span[:], c.Span[16:])
	}
}

// Event returns an event of the given kind that names this side of the context. It does not record the event.
func (t *Trail) Event(kind journal.Kind) journal.Event {
	return journal.Event{
		Kind: kind, Actor: t.About.Me, Endpoint: t.About.Endpoint, Context: t.About.Context, Peer: t.About.Peer,
		Opener: t.About.Side == actorcontext.Parent, Trace: t.traceID(),
	}
}

// traceID returns the trace that the context is part of, as far as this side knows. A child without a span of its own
// uses the trace that its opener has passed on.
func (t *Trail) traceID() (id journal.TraceID) {
	switch {
	case t.span != nil:
		id = journal.TraceID(t.span.SpanContext().TraceID())
	case t.About.Side == actorcontext.Child: // Only a child has t.Ctx.
		id = journal.TraceID(trace.SpanContextFromContext(t.Ctx).TraceID())
	}
	return id
}

// Because returns an event of this side with err as its reason. err may be nil. If it is a cancel, the event also names
// the canceller.
func (t *Trail) Because(kind journal.Kind, err error) journal.Event {
	e := t.Event(kind)
	if c, ok := errors.AsType[*fault.Canceled](err); ok {
		canceledBy(&e, c)
	} else if err != nil {
		e.Reason = err.Error()
	}
	return e
}

// Record records an event of this side with err, which may be nil, as its reason.
func (t *Trail) Record(kind journal.Kind, err error) {
	if t.IsQuiet() {
		return
	}
	e := t.Because(kind, err)
	t.On.Record(&e)
}

// RecordActor records that an actor was canceled, and how many tasks with it.
func (o *Observer) RecordActor(actor identity.ActorID, c *fault.Canceled, tasks int) {
	e := journal.Event{Kind: journal.ActorCanceled, Actor: actor, Count: tasks}
	canceledBy(&e, c)
	o.Record(&e)
}

// LogActor logs that an actor without tasks was canceled. The journal does not get it.
func (o *Observer) LogActor(actor identity.ActorID, c *fault.Canceled) {
	e := journal.Event{Kind: journal.ActorCanceled, Actor: actor}
	canceledBy(&e, c)
	o.logEvent(&e)
}

// RecordRequest records that a cancel has reached a request. The log does not get it: whoever has begun the request
// knows what it is for.
func (o *Observer) RecordRequest(request identity.ActorID, c *fault.Canceled) {
	e := journal.Event{Kind: journal.CancelReached, Actor: request, Peer: c.Canceller}
	canceledBy(&e, c)
	o.Journal.Add(&e)
}

// RecordLost records that a link was lost, and how many contexts with it.
func (o *Observer) RecordLost(lost *fault.LinkLost, contexts int) {
	peer := identity.ActorID{Name: lost.Peer.Name, UUID: lost.Peer.UUID, Node: lost.Peer}
	o.Record(&journal.Event{Kind: journal.LinkLost, Actor: o.self, Peer: peer, Reason: lost.Why, Count: contexts})
}

// RecordOpened records that a Task begins. Calls are too frequent to get such an event.
func (t *Trail) RecordOpened() {
	if t.Task && !t.IsQuiet() {
		e := t.Event(journal.ContextOpened)
		e.Time = t.Born
		t.On.Record(&e)
	}
}

// recordEnded records how an endpoint ended. Calls that succeed are not recorded, unless they were listed.
func (t *Trail) recordEnded(outcome string, err error) {
	isSuccessfulCall := err == nil && !t.Task
	if isSuccessfulCall && !t.IsListed.Load() || t.IsQuiet() {
		return
	}
	e := t.Because(journal.ContextEnded, err)
	e.Outcome, e.Time = outcome, time.Now()
	e.TookMS = journal.Milliseconds(max(0, e.Time.Sub(t.Began())))
	t.On.Record(&e)
}

// Began returns when the context was opened.
func (t *Trail) Began() time.Time {
	if t.Born.IsZero() { // A call within a node has no start time, but its ID holds one.
		return identity.Born(t.About.Context)
	}
	return t.Born
}

// recordAnswer records the peer's answer to a cancel. asked is the event of the request.
func (o *Observer) recordAnswer(asked journal.Event, ack string) {
	e := asked
	e.Kind = journal.CancelAnswered
	e.Time = time.Now()
	e.Outcome = ack
	e.TookMS = journal.Milliseconds(e.Time.Sub(asked.Time))
	o.Record(&e)
}

// RecordLeft records what only the opener knows about the end of a context. failure is the error with which the other
// side ended, and err is what the opener's caller gets. Two cases need an event: failure is the opener's own cancel,
// which err leaves out; or the other side is lost and cannot record its end. The span of a call gets the
// canceller in any case.
func (t *Trail) RecordLeft(failure, err error) {
	if failure == nil || t.IsQuiet() {
		return
	}
	if c, ok := errors.AsType[*fault.Canceled](failure); ok {
		if t.span != nil && t.span.IsRecording() {
			t.span.SetAttributes(canceltrace.Attributes(c)...)
		}
		if c.Canceller.Equal(t.About.Me) && !errors.Is(err, failure) {
			t.Record(journal.CancelAbsorbed, c)
		}
		return
	}
	if _, lost := errors.AsType[*fault.LinkLost](failure); lost {
		e := t.Because(journal.ContextEnded, failure)
		e.Outcome = telemetry.OutcomeLost
		t.On.Record(&e)
	}
}
