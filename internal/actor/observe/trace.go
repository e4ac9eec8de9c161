package observe

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/canceltrace"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/telemetry"
)

// There are spans for opening a context, for running an endpoint, and for cancels. The messages of
// a stream have none. All cancels that follow from one request are one trace, also at sample
// ratio 0. It has a request span, and for each linked peer a propagate span on this side and an
// apply span on the other. The apply span and the span of the work that it ended link to each other.

// Attributes are added only to spans that are recorded.
var (
	asClient = []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindClient)}
	asServer = []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindServer)}
)

// start begins a span, or returns nil if the tracer makes none. A tracer without an SDK returns the span that ctx has
// already; start remembers that, so later calls cost nothing. what is that of [Tracer.Start], and actor runs the
// endpoint. The returned ctx holds the new span, if there is one.
func (t *Trail) start(ctx context.Context, what string, actor identity.ActorID, kind []trace.SpanStartOption) (context.Context, trace.Span) {
	if t.On.untraced.Load() || t.IsQuiet() {
		return ctx, nil
	}
	parent := trace.SpanContextFromContext(ctx).SpanID()
	within, span := t.On.Tracer.Start(ctx, what, actor.Name, t.About.Endpoint, kind...)
	if id := span.SpanContext().SpanID(); !id.IsValid() || id == parent {
		t.On.untraced.Store(true)
		return ctx, nil
	}
	return within, span
}

// StartOpen begins the span of an opener, and returns its encoded span context for the opening message. Without a
// tracer, it returns that of ctx, so that the caller's trace is still passed on.
func (t *Trail) StartOpen(ctx context.Context) [25]byte {
	ctx, open := t.start(ctx, "", t.About.Peer, asClient)
	if open == nil {
		return telemetry.Inject(ctx)
	}
	t.span = open
	if open.IsRecording() {
		open.SetAttributes(t.attributes()...)
		open.SetAttributes(telemetry.KeyRPCSystem.String(telemetry.RPCSystem), telemetry.KeyRPCMethod.String(t.About.Peer.Name+"/"+t.About.Endpoint))
	}
	return telemetry.Inject(ctx)
}

// EndOpen ends the opener's span. It is called when a task has started, or a call has ended. Later calls do nothing.
// err is the opener's error, or nil. EndOpen also records how long the opener has waited. If the opening is one of
// a series of attempts, the series decides later whether a refusal counts as an error.
func (t *Trail) EndOpen(err error) {
	if t.isAnswered {
		return
	}
	t.isAnswered = true
	if t.Attempts != nil && t.span != nil {
		t.Attempts.SetSpan(t.span.SpanContext())
	}
	if t.Attempts != nil && isRefusal(err) {
		at := time.Now()
		t.Attempts.Add(func(hasFailed bool) { t.endRefused(err, hasFailed, at) })
		return
	}
	if t.Attempts != nil {
		t.Attempts.Add(nil)
	}
	if t.begun != 0 || t.span != nil {
		t.endOpen(outcomeOf(err), err, time.Time{})
	}
}

// endRefused ends the opener's span for a refusal that arrived at an earlier time.
func (t *Trail) endRefused(err error, hasFailed bool, at time.Time) {
	if hasFailed {
		t.endOpen(outcomeOf(err), err, at)
	} else {
		t.endOpen(telemetry.OutcomeRefused, err, at)
	}
}

// endOpen ends the opener's span and measurement at a time, or now if that is zero.
func (t *Trail) endOpen(outcome string, err error, at time.Time) {
	t.On.Meter.opened(t, outcome, err, at)
	if t.span == nil || !t.span.IsRecording() {
		return
	}
	if outcome == telemetry.OutcomeRefused {
		if mayDiscard(t.span) {
			return
		}
		t.span.SetAttributes(telemetry.KeyTaskOutcome.String(outcome))
	} else if err != nil && outcome != telemetry.OutcomeSnoozed {
		t.span.SetStatus(codes.Error, err.Error())
		t.span.SetAttributes(telemetry.KeyErrorType.String(errorType(err)))
		if c, ok := errors.AsType[*fault.Canceled](err); ok {
			t.span.SetAttributes(canceltrace.Attributes(c)...)
		}
	}
	if open, ok := t.span.(trace.Span); ok && t.peerLacksEndpoint(err) { // Its name may be any text of a client.
		open.SetName(telemetry.OpenSpan(t.On.Tracer.names.short(t.About.Peer.Name), telemetry.Other))
	}
	t.span.End(trace.WithTimestamp(at))
}

// peerLacksEndpoint reports whether err says that the peer itself has no such endpoint, and not an actor that it has called.
func (t *Trail) peerLacksEndpoint(err error) bool {
	if !errors.Is(err, fault.ErrNoEndpoint) {
		return false
	}
	remote, ok := errors.AsType[*fault.RemoteError](err)
	return !ok || remote.Source.Equal(t.About.Peer)
}

// isRefusal reports whether err looks like an answer with which an actor or its node declines work.
func isRefusal(err error) bool {
	return outcomeOf(err) == telemetry.OutcomeError && (isNoRoom(err) || isNoTarget(err))
}

// isNoTarget reports whether err says that the actor does not exist, or has no endpoint of that name and kind.
func isNoTarget(err error) bool {
	return errors.Is(err, fault.ErrNotFound) || errors.Is(err, fault.ErrNoEndpoint) || errors.Is(err, fault.ErrWrongKind)
}

func isNoRoom(err error) bool {
	return errors.Is(err, fault.ErrBusy) || errors.Is(err, fault.ErrDraining)
}

// IsRefusal reports whether an endpoint that returns err before it has started says that it has done nothing. The
// refusal of a call that it has made is its failure, except in a service.
func (t *Trail) IsRefusal(err error) bool {
	if !isRefusal(err) {
		return false
	}
	return t.IsService || isNoRoom(err) && !errors.As(err, new(*fault.RemoteError))
}

// StartRun begins the span in which an endpoint runs. parent is the result of the opener's StartOpen. The returned ctx
// is in the opener's trace even if this node makes no spans.
func (t *Trail) StartRun(ctx context.Context, parent [25]byte, tracestate string) context.Context {
	ctx = telemetry.Extract(ctx, parent)
	if tracestate != "" {
		state, _ := trace.ParseTraceState(tracestate) // A bad one is no reason to refuse work.
		ctx = trace.ContextWithRemoteSpanContext(ctx, trace.SpanContextFromContext(ctx).WithTraceState(state))
	}
	ctx, first := t.start(ctx, telemetry.SpanRun, t.About.Me, asServer)
	if first == nil {
		return ctx
	}
	t.span = first
	if first.IsRecording() { // A span that is not exported needs no segments, and so no timer.
		first.SetAttributes(t.attributes()...)
		t.span = newRunSpan(t, first)
	}
	return ctx
}

// EndRun records that the endpoint has ended with err: in the journal, in the metrics, and in the span of StartRun,
// which it ends. A cancel is an outcome of the span, and does not give it the status of an error. A refusal leaves no span,
// because only the opener knows whether the work fails by that.
func (t *Trail) EndRun(err error, isRefused bool) {
	outcome := outcomeOf(err)
	if isRefused {
		outcome = telemetry.OutcomeRefused
	}
	t.recordEnded(outcome, err)
	t.On.Meter.ran(t, outcome, err)
	if t.span == nil {
		return
	}
	if run, ok := t.span.(*runSpan); ok && isRefused && run.discard() {
		return
	}
	if t.span.IsRecording() {
		if c, ok := errors.AsType[*fault.Canceled](err); ok {
			t.span.SetAttributes(canceltrace.Attributes(c)...)
		}
		isOutcome := outcome == telemetry.OutcomeCanceled || outcome == telemetry.OutcomeSnoozed || isRefused
		if err != nil && !isOutcome {
			t.span.SetStatus(codes.Error, err.Error())
			t.span.SetAttributes(telemetry.KeyErrorType.String(errorType(err)))
		}
		t.span.SetAttributes(telemetry.KeyTaskOutcome.String(outcome))
	}
	t.span.End()
}

// outcomeOf returns the outcome attribute for work that returned err. A cancel is checked first, because its cause may
// match any of the other outcomes.
func outcomeOf(err error) string {
	if err == nil {
		return telemetry.OutcomeOK
	}
	if _, canceled := errors.AsType[*fault.Canceled](err); canceled {
		return telemetry.OutcomeCanceled
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return telemetry.OutcomeDeadline
	}
	if _, overrun := errors.AsType[*fault.Overrun](err); overrun {
		return telemetry.OutcomeOverrun
	}
	if _, lost := errors.AsType[*fault.LinkLost](err); lost {
		return telemetry.OutcomeLost
	}
	if IsSnooze(err) {
		return telemetry.OutcomeSnoozed
	}
	return telemetry.OutcomeError
}

// IsSnooze reports whether err is the snooze of a run.
func IsSnooze(err error) bool { return errorType(err) == attempt.SnoozedType }

// attributes returns the span attributes that identify this side of the context.
func (t *Trail) attributes() []attribute.KeyValue {
	return []attribute.KeyValue{
		telemetry.KeyNode.String(t.On.self.Name),
		telemetry.KeyActorID.String(t.About.Me.UUID.String()),
		telemetry.KeyContextID.String(t.About.Context.String()),
		telemetry.KeyPeerID.String(t.About.Peer.UUID.String()),
	}
}

// errorType returns the attribute error.type for err. It prefers the name that an error reports itself, as a remote
// error does.
func errorType(err error) string {
	if t, ok := errors.AsType[interface {
		error
		ErrorType() string
	}](err); ok {
		return t.ErrorType()
	}
	return fault.TypeOf(err)
}

// A CancelInFlight holds the spans and the journal event of a cancel that one peer has not answered yet.
type CancelInFlight struct {
	on         *Observer
	asked      journal.Event // The event of the request, from which that of the answer is made.
	propagate  trace.Span
	endRequest func()    // Ends the request span, if this cancel has started it.
	watch      stopwatch // Measures the time until the answer.
}

// StartCancel records that the cancel c is being sent to asked.Peer. It adds the event asked to the journal, starts
// the spans and the metric's timer, and stores the span context in c, which carries it to the peer. A new cancel also
// gets a request span. One that passes on another cancel continues the trace of that one instead. The caller calls
// [CancelInFlight.End] with the answer.
func (o *Observer) StartCancel(ctx context.Context, c *fault.Canceled, asked journal.Event) *CancelInFlight {
	f := &CancelInFlight{on: o, asked: asked}
	scope := telemetry.ScopeActor
	if asked.Context != (identity.UUID{}) {
		scope = telemetry.ScopeContext
	}
	if first := c.Origin(); first != c && first.Hop == 0 && first.Canceller.Equal(o.self) {
		// The node cancels the work of its clients, as when it stops. ctx has the trace of just one of them.
		ctx = context.Background()
	}
	f.endRequest = o.Cancels.Open(ctx, c, scope)
	f.propagate = o.startPropagate(c, asked.Peer)
	f.asked.Time = time.Now()
	canceledBy(&f.asked, c)
	o.Record(&f.asked)
	f.watch = o.Meter.asked(c, scope, f.propagate)
	return f
}

// startPropagate begins the span of c on its way to peer.
func (o *Observer) startPropagate(c *fault.Canceled, peer identity.ActorID) trace.Span {
	return o.Cancels.Start(c, telemetry.SpanCancelPropagate, trace.WithSpanKind(trace.SpanKindProducer),
		trace.WithAttributes(telemetry.KeyPeerID.String(peer.UUID.String())))
}

// End records the peer's answer ack and ends the spans of f. If err shows that the cancel did not get through, that
// replaces ack. If f is nil, End does nothing.
func (f *CancelInFlight) End(err error, ack string) {
	if f == nil {
		return
	}
	_, slow := errors.AsType[*fault.TooSlow](err)
	_, lost := errors.AsType[*fault.LinkLost](err)
	switch {
	case slow:
		ack = telemetry.AckTimeout
	case lost || errors.Is(err, fault.ErrUnreachable):
		ack = telemetry.AckUnreachable
	case errors.Is(err, fault.ErrNotFound):
		ack = telemetry.AckAlreadyDone
	}
	f.on.recordAnswer(f.asked, ack)
	f.watch.answered(ack, f.propagate)
	f.propagate.SetAttributes(telemetry.KeyCancelAck.String(ack))
	f.propagate.End()
	f.endRequest()
}

// Reached records that the cancel c has arrived at this side.
func (t *Trail) Reached(c *fault.Canceled) {
	if t.IsQuiet() {
		return
	}
	t.On.Apply(c, t.About.Me, telemetry.RelationForeign, t)
	t.Record(journal.CancelReached, c)
}

// Apply records that c arrived here and ended the work of victims. It stores its span in c, so that the cancels that
// follow from c continue it. me is the actor whose work it was, and relation says whether the cancel came from itself
// or from outside; see [telemetry.KeyCancelRelation]. The span and those of the victims link to each other, because
// they may be in different traces.
func (o *Observer) Apply(c *fault.Canceled, me identity.ActorID, relation string, victims ...*Trail) {
	options := []trace.SpanStartOption{
		trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithAttributes(telemetry.KeyActorID.String(me.UUID.String()), telemetry.KeyCancelRelation.String(relation)),
	}
	if len(victims) == 1 { // If there are several, the links name them.
		options = append(options, trace.WithAttributes(telemetry.KeyContextID.String(victims[0].About.Context.String())))
	}
	for _, victim := range victims {
		if victim.span == nil {
			continue
		}
		options = append(options, trace.WithLinks(trace.Link{
			SpanContext: victim.span.SpanContext(),
			Attributes:  []attribute.KeyValue{telemetry.KeyLinkRole.String(telemetry.RoleVictim)},
		}))
	}
	span := o.Cancels.Start(c, telemetry.SpanCancelApply, options...)
	if !span.SpanContext().IsValid() {
		return
	}
	for _, victim := range victims {
		if victim.span == nil {
			continue
		}
		victim.span.AddLink(trace.Link{
			SpanContext: span.SpanContext(),
			Attributes:  []attribute.KeyValue{telemetry.KeyLinkRole.String(telemetry.RoleCanceller)},
		})
	}
	span.End()
}

// TellOpener returns the copy of c that is sent to the opener. If another party asked for the cancel, this counts as
// one more hop, and gets a span.
func (t *Trail) TellOpener(c *fault.Canceled) *fault.Canceled {
	told := *c
	if !c.Canceller.Equal(t.About.Peer) {
		told.Hop++
		t.On.startPropagate(&told, t.About.Peer).End()
	}
	return &told
}
