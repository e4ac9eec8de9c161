//go:build linux || darwin

package manager

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	"github.com/tandem-actors/tandem/telemetry"
)

// A slowProvider exports the span of an attempt for longer than a run waits for its note.
type slowProvider struct {
	noop.TracerProvider
	exported *atomic.Int64
}

func (p slowProvider) Tracer(string, ...trace.TracerOption) trace.Tracer {
	return slowTracer{exported: p.exported}
}

type slowTracer struct {
	noop.Tracer
	exported *atomic.Int64
}

func (s slowTracer) Start(ctx context.Context, name string, _ ...trace.SpanStartOption) (context.Context, trace.Span) {
	if !strings.HasPrefix(name, telemetry.SpanAttempt) {
		return ctx, noop.Span{}
	}
	return ctx, slowSpan{exported: s.exported}
}

type slowSpan struct {
	noop.Span
	exported *atomic.Int64
}

func (s slowSpan) End(...trace.SpanEndOption) {
	time.Sleep(2 * noteTimeout)
	s.exported.Add(1)
}

// It is not parallel, because it replaces the global tracer provider.
func TestNotes_doNotWaitForASlowExporter(t *testing.T) {
	defer otel.SetTracerProvider(otel.GetTracerProvider())
	otel.SetTracerProvider(noop.NewTracerProvider()) // The default provider delegates to the first one for good.
	var begun, exported atomic.Int64
	otel.SetTracerProvider(slowProvider{exported: &exported})
	withNotes(t, Limits{}, func(w *world, _ func() *notes.Left) {
		w.spawn(w.far, napper(&begun).WithLimit(2))
		time.Sleep(time.Second) // Nothing else is being written then.
		b := w.offerNaps(naps(2, 1))
		time.Sleep(noteTimeout)
		if n := begun.Load(); n != 2 {
			w.Errorf("%d runs have begun during the first export, want both", n)
		}
		if got, _ := b.after(4 * noteTimeout); got.ended != 2 || exported.Load() != 2 {
			w.Errorf("got %+v and %d spans, want two runs with their spans", got, exported.Load())
		}
	})
}
