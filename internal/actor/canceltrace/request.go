package canceltrace

import (
	"cmp"
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/telemetry"
)

// A Request is a cancel that is being asked for. It travels in the ctx of its steps, so that all of them have one id
// and one parent span. It is safe for concurrent use.
type Request struct {
	tracer *Tracer
	parent trace.SpanContext
	scope  string
	begun  time.Time
	id     identity.UUID

	once   sync.Once // Guards what follows.
	cancel fault.Canceled
	span   trace.Span // Nil unless this request has started the trace.
}

type requestKey struct{}

// Begin returns the ctx for the steps of the cancel c, which gets an id if it has none. The caller must call end after
// the last step. If scope is empty, the first step decides it.
//
// If ctx already has a request, and c has no other id, the steps belong to that request.
func (t *Tracer) Begin(ctx context.Context, c fault.Canceled, scope string) (_ context.Context, end func()) {
	if outer := From(ctx); outer != nil && cmp.Or(c.Wave, outer.id) == outer.id {
		return ctx, func() {}
	}
	c.Wave = cmp.Or(c.Wave, identity.New())
	r := &Request{tracer: t, parent: trace.SpanContextFromContext(ctx), scope: scope, begun: time.Now(), id: c.Wave, cancel: c}
	return context.WithValue(ctx, requestKey{}, r), r.end
}

// Open is for a cancel with a single step. It gives c a request span below the span of ctx, unless c already has a
// span. The caller must call end after that step.
func (t *Tracer) Open(ctx context.Context, c *fault.Canceled, scope string) (end func()) {
	if c.Span != [25]byte{} {
		return func() {}
	}
	ctx, end = t.Begin(ctx, *c, scope)
	c.Wave, c.Span = From(ctx).Step(scope)
	return end
}

// From returns the request of ctx, or nil.
func From(ctx context.Context) *Request {
	r, _ := ctx.Value(requestKey{}).(*Request)
	return r
}

// ID returns the id of the cancel.
func (r *Request) ID() identity.UUID { return r.id }

// Step returns the id and the span to send with a step of the cancel. The first step starts the span, so that a request
// which is refused or finds nothing leaves no trace. A cancel that is passed on, or that the node has already been asked
// for, keeps the span that it has.
func (r *Request) Step(scope string) (identity.UUID, telemetry.Carrier) {
	r.once.Do(func() {
		if r.cancel.Span != [25]byte{} {
			return
		}
		w := r.tracer.waveOf(&r.cancel)
		w.once.Do(func() {
			r.span = r.tracer.start(r.parent, &r.cancel, telemetry.SpanCancelRequest,
				trace.WithTimestamp(r.begun), trace.WithAttributes(telemetry.KeyCancelScope.String(cmp.Or(r.scope, scope))))
			w.request = r.cancel.Span
		})
		r.cancel.Span = w.request
	})
	return r.id, r.cancel.Span
}

func (r *Request) end() {
	r.once.Do(func() {}) // A late step must not start a span that nobody ends.
	if r.span != nil {
		r.span.End()
	}
}
