// Package refusals keeps the refusals that work meets on its way from counting as errors in spans and metrics.
//
// Work may ask several actors, or one actor in several ways, until one takes it. Only its end shows whether a refusal
// was a failure. So a [Series] holds back the report of the latest refusal until then.
package refusals

import (
	"context"
	"sync"

	"go.opentelemetry.io/otel/trace"
)

// A Series is the attempts for one piece of work. It is safe for concurrent use.
type Series struct {
	mu      sync.Mutex // Guards what follows.
	held    func(hasFailed bool)
	isEnded bool
	span    trace.SpanContext
}

type key struct{}

// Begin returns a ctx whose calls belong to a series, and the function that ends it with the error of the work. If ctx
// has a series already, the calls belong to that, and end does nothing.
func Begin(ctx context.Context) (_ context.Context, end func(error)) {
	if Of(ctx) != nil {
		return ctx, func(error) {}
	}
	s := new(Series)
	return context.WithValue(ctx, key{}, s), s.end
}

// Probing returns a ctx for calls to which a refusal is a normal answer. The caller calls end after them.
func Probing(ctx context.Context) (_ context.Context, end func()) {
	s := new(Series)
	return context.WithValue(ctx, key{}, s), func() { s.end(nil) }
}

// Of returns the series of ctx, or nil.
func Of(ctx context.Context) *Series {
	s, _ := ctx.Value(key{}).(*Series)
	return s
}

// Add records the answer to an attempt. report is nil unless that is a refusal. It is called once: with true if the work
// fails without another attempt, and otherwise with false.
func (s *Series) Add(report func(hasFailed bool)) {
	s.mu.Lock()
	before, isEnded := s.held, s.isEnded
	if !isEnded {
		s.held = report
	}
	s.mu.Unlock()
	if before != nil {
		before(false)
	}
	if isEnded && report != nil {
		report(true)
	}
}

// SetSpan records the span of the attempt that was answered last.
func (s *Series) SetSpan(span trace.SpanContext) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.span = span
}

// Span returns what SetSpan has recorded. If the caller has no trace, the trace of the work begins with that span.
func (s *Series) Span() trace.SpanContext {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.span
}

func (s *Series) end(err error) {
	s.mu.Lock()
	last := s.held
	s.held, s.isEnded = nil, true
	s.mu.Unlock()
	if last != nil {
		last(err != nil)
	}
}
