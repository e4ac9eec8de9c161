// Package canceltrace makes the spans of cancels, so that each cancel is one trace.
//
// The trace begins with a [Request] span, which is a child of whatever asked for the cancel. From there on, the cancel
// carries its latest span in [fault.Canceled].Span, and each further span is a child of that one.
package canceltrace

import (
	"context"
	"crypto/sha256"
	"sync"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spanid"
	"github.com/tandem-actors/tandem/telemetry"
)

// MaxOnNode and MaxInQueue are the limits for [New].
// Cancels bypass sampling, so nothing else protects a collector.
const (
	// Limit (cluster): Spans of one cancel: {} on each node, and {MaxInQueue} for waiting runs. The last one has the
	// attribute `tandem.cancel.truncated`.
	MaxOnNode  = 256
	MaxInQueue = 64

	// generation is how many other cancels must pass before a Tracer may forget one that makes no spans.
	generation = 1024
)

// A Tracer makes the spans of cancels on one node or in the queue. It is safe for concurrent use.
type Tracer struct {
	tracer trace.Tracer
	node   string
	limit  int64

	mu            sync.Mutex // Guards what follows.
	recent, older map[waveKey]*wave
}

// A waveKey identifies a cancel. Clients may choose its id, and must not get into the traces of others that way.
type waveKey struct {
	id     identity.UUID
	origin string
}

// A wave is what a Tracer remembers of a cancel.
type wave struct {
	spans atomic.Int64

	once    sync.Once // Sets request.
	request telemetry.Carrier
}

// New returns the Tracer of the node with that name. It makes at most limit spans for each cancel.
func New(provider trace.TracerProvider, node string, limit int64) *Tracer {
	return &Tracer{tracer: provider.Tracer(telemetry.Instrumentation), node: node, limit: limit}
}

// Start begins a span below the latest one of c, and makes it the latest. The caller must end it. If c has used up its
// spans, Start returns one that does nothing, and c keeps its latest span, so that no later one lacks its parent.
func (t *Tracer) Start(c *fault.Canceled, name string, options ...trace.SpanStartOption) trace.Span {
	return t.start(telemetry.Carrier(c.Span).SpanContext(), c, name, options...)
}

// Apply records that c has reached work that is no context, such as a run. victim is a span of that work, or is not
// valid.
func (t *Tracer) Apply(c *fault.Canceled, victim trace.SpanContext, attrs ...attribute.KeyValue) {
	options := []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindConsumer), trace.WithAttributes(attrs...)}
	if victim.IsValid() {
		role := []attribute.KeyValue{telemetry.KeyLinkRole.String(telemetry.RoleVictim)}
		options = append(options, trace.WithLinks(trace.Link{SpanContext: victim, Attributes: role}))
	}
	t.Start(c, telemetry.SpanCancelApply, options...).End()
}

func (t *Tracer) start(parent trace.SpanContext, c *fault.Canceled, name string, options ...trace.SpanStartOption) trace.Span {
	count := t.waveOf(c).spans.Add(1)
	if count > t.limit {
		return trace.SpanFromContext(context.Background())
	}
	attrs := append(Attributes(c), telemetry.KeyNode.String(t.node))
	if count == t.limit {
		attrs = append(attrs, telemetry.KeyCancelTruncated.Bool(true))
	}
	ctx := trace.ContextWithSpanContext(context.Background(), parent)
	if !parent.IsValid() && c.Wave != (identity.UUID{}) {
		// A canceller that does not trace sends no span. All nodes then derive the same trace from the cancel's id.
		sum, fresh := sha256.Sum256(append([]byte("cancel "), c.Wave[:]...)), identity.New()
		ctx = spanid.With(ctx, spanid.IDs{Trace: [16]byte(sum[:]), Span: [8]byte(fresh[8:])})
	}
	ctx, span := t.tracer.Start(ctx, name, append(options, trace.WithAttributes(attrs...))...)
	c.Span = telemetry.Inject(ctx)
	return span
}

func (t *Tracer) waveOf(c *fault.Canceled) *wave {
	if c.Wave == (identity.UUID{}) { // Programs can make cancels without an id, which have nothing in common.
		return new(wave)
	}
	key := waveKey{c.Wave, c.Origin().Canceller.Name}
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.recent[key]; w != nil {
		return w
	}
	w := t.older[key]
	if w == nil {
		w = new(wave)
	}
	if t.recent == nil || len(t.recent) == generation {
		t.older, t.recent = t.recent, make(map[waveKey]*wave)
	}
	t.recent[key] = w
	return w
}

// Attributes returns the span attributes that identify c, and say who asked for it and why.
func Attributes(c *fault.Canceled) []attribute.KeyValue {
	first := c.Origin()
	attrs := []attribute.KeyValue{
		telemetry.KeyCancelID.String(c.Wave.String()),
		telemetry.KeyCancelOrigin.String(first.Canceller.String()),
		telemetry.KeyCanceller.String(c.Canceller.String()),
		telemetry.KeyCancelReason.String(c.Reason()),
		telemetry.KeyCancelHop.Int(c.Hop),
	}
	if first != c {
		attrs = append(attrs, telemetry.KeyCancelCause.String(first.Error()))
	}
	return attrs
}
