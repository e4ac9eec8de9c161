package observe

import (
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/telemetry"
)

// A span is the part of [trace.Span] that a side uses. A [*runSpan] implements it, too.
type span interface {
	SpanContext() trace.SpanContext
	IsRecording() bool
	SetAttributes(attrs ...attribute.KeyValue)
	SetStatus(code codes.Code, description string)
	AddLink(l trace.Link)
	End(options ...trace.SpanEndOption)
}

// A runSpan is the span of an endpoint, cut into segments. A span is exported only when it ends, so one that
// lasts for hours could not be seen meanwhile, and would be lost with its process. Instead, each segment ends
// after MaxSpan, and the next one links to it. All later segments are children of the first. Only the first is
// of kind SERVER, so that counting requests by spans counts each once.
type runSpan struct {
	t     *Trail            // The side whose endpoint runs.
	first trace.SpanContext // The first segment, which is the parent of the later ones.

	mu      sync.Mutex  // Guards what follows.
	current trace.Span  // The segment that has not ended yet.
	timer   *time.Timer // Calls cut; nil once the endpoint has ended.
}

// newRunSpan returns a runSpan whose first segment is first. It holds the lock while it sets the timer, because cut may
// run at once.
func newRunSpan(t *Trail, first trace.Span) *runSpan {
	r := &runSpan{t: t, first: first.SpanContext(), current: first}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.timer = time.AfterFunc(t.On.maxSpan, r.cut)
	return r
}

// cut ends a segment and begins the next.
func (r *runSpan) cut() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timer == nil { // End came between the firing of the timer and this call.
		return
	}
	last := trace.Link{SpanContext: r.current.SpanContext(), Attributes: []attribute.KeyValue{telemetry.KeyLinkRole.String(telemetry.RolePrevious)}}
	r.current.SetAttributes(telemetry.KeyTaskContinues.Bool(true))
	r.current.End()
	_, r.current = r.t.On.Tracer.Start(trace.ContextWithSpanContext(context.Background(), r.first), telemetry.SpanRun, r.t.About.Me.Name, r.t.About.Endpoint,
		trace.WithLinks(last), trace.WithAttributes(r.t.attributes()...))
	r.timer.Reset(r.t.On.maxSpan)
}

// SpanContext, IsRecording, SetAttributes, SetStatus and AddLink apply to the current segment.
func (r *runSpan) SpanContext() trace.SpanContext {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current.SpanContext()
}

func (r *runSpan) IsRecording() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current.IsRecording()
}

func (r *runSpan) SetAttributes(attrs ...attribute.KeyValue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current.SetAttributes(attrs...)
}

func (r *runSpan) SetStatus(code codes.Code, description string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current.SetStatus(code, description)
}

func (r *runSpan) AddLink(l trace.Link) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current.AddLink(l)
}

// End ends the last segment.
func (r *runSpan) End(options ...trace.SpanEndOption) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timer != nil {
		r.timer.Stop()
		r.timer = nil
	}
	r.current.End(options...)
}

// discard gives up the span of an endpoint that has refused its work, if possible. Otherwise the caller must end it.
func (r *runSpan) discard() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	isWhole := r.timer != nil && r.current.SpanContext().SpanID() == r.first.SpanID()
	if !isWhole || !mayDiscard(r.current) {
		return false
	}
	r.timer.Stop()
	r.timer = nil
	return true
}

// mayDiscard reports whether s can be kept out of its trace by never ending it. Ordinary work meets refusals while it
// looks for an endpoint or a free worker, and OpenTelemetry has no other way to take back their spans.
//
// That holds only for the spans of its own SDK, because others may hold back a trace until all of its spans have ended.
// A span with children stays, because they need their parent.
func mayDiscard(s span) bool {
	ofSDK, ok := s.(interface{ ChildSpanCount() int })
	return ok && ofSDK.ChildSpanCount() == 0
}
