package observe

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/telemetry"
)

// Measuring costs something when a context is opened, run or canceled, or an actor is looked up. The machines
// count the messages of streams anyway; those counts are added up when the metrics are collected, see
// totals.go.

// A meter records the metrics of one node. It is safe for concurrent use. A nil meter records nothing.
type meter struct {
	began time.Time // The zero of Now.

	// newMeter describes these instruments.
	open, call, run, ack, lookup metric.Float64Histogram
	fanout                       metric.Int64Histogram
	cancels, routineEnds, jobs   metric.Int64Counter

	// The attributes are built in advance, so that a measurement need not allocate them.
	opens   map[string][]metric.RecordOption // By outcome.
	acks    map[string][]metric.RecordOption // By the peer's answer.
	lookups map[string][]metric.RecordOption // By result.
	asks    map[[2]string][]metric.AddOption // By scope and relation.
	calls   *Series                          // For the duration of calls.

	sent, received atomic.Uint64 // Messages of contexts that are not in the tables any more.

	read     func() (Totals, Gauges) // Reads the node's counts.
	totals   []total                 // The counters that collect updates.
	callback metric.Registration     // Calls collect at each collection, until Close.

	collecting sync.Mutex // Guards last. Held before all others.
	last       Totals     // What has been added to totals so far.

	mu     sync.Mutex         // Guards what follows.
	series map[string]*Series // Those of kinds, up to maxKinds beside them, and one for the others.
	kinds  map[string]bool    // Kinds of actors; at most maxKinds.
	errors map[string]bool    // Types of errors; at most maxErrors.
}

// These limit the number of values of attributes that the program chooses. Further values are counted as
// "_OTHER". With seven outcomes that makes a thousand series, half of what the SDK keeps.
const (
	// Limit (history): Names of actors and kinds of entities in the metrics of a node: {}, and as many for topics and
	// Tandem's own actors. Further ones count as `_OTHER` until the node restarts.
	maxKinds  = 48
	maxErrors = 16
)

// seconds are the bucket boundaries of histograms, unless they are exponential.
var seconds = []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}

// newMeter returns a meter, or nil if the provider has none of the duration metrics enabled. A nil meter lets local
// calls take their fast path; see [Observer.Follows]. read is as for [New].
func newMeter(provider metric.MeterProvider, read func() (Totals, Gauges)) (*meter, error) {
	api := provider.Meter(telemetry.Instrumentation)
	m := &meter{began: time.Now(), read: read, series: make(map[string]*Series), kinds: make(map[string]bool), errors: make(map[string]bool)}
	var errs []error
	isMeasured := false
	duration := func(name, what string) metric.Float64Histogram {
		h, err := api.Float64Histogram(name, metric.WithUnit("s"), metric.WithDescription(what), metric.WithExplicitBucketBoundaries(seconds...))
		errs = append(errs, err)
		isMeasured = isMeasured || err == nil && h.Enabled(context.Background())
		return h
	}
	// Metric: How long it took to open contexts.
	m.open = duration(telemetry.MetricOpenDuration, "Until a context that was opened has started.")
	// Metric: How long calls took.
	m.call = duration(telemetry.MetricCallDuration, "Until a call has returned.")
	// Metric: How long endpoints ran. The outcome `refused` is no error, because the caller may ask elsewhere.
	m.run = duration(telemetry.MetricTaskDuration, "How long endpoints run.")
	// Metric: How soon cancels were acknowledged.
	m.ack = duration(telemetry.MetricCancelAck, "From a cancel until the other side has acknowledged it.")
	m.lookup = duration(telemetry.MetricLookupDuration, "How long it takes to find an actor by name.")
	if !isMeasured {
		return nil, errors.Join(errs...)
	}
	var err error
	m.fanout, err = api.Int64Histogram(telemetry.MetricCancelFanout, metric.WithUnit("{context}"),
		metric.WithDescription("Contexts that the cancel of an actor has reached."), metric.WithExplicitBucketBoundaries(0, 1, 2, 5, 10, 20, 50, 100, 1000, 10_000))
	errs = append(errs, err)
	// Metric: Entities without work that their node has ended without a failure, as when they were idle or it drained.
	// The history does not keep these ends.
	m.routineEnds, err = api.Int64Counter(telemetry.MetricEntityEnds, metric.WithUnit("{entity}"), metric.WithDescription("Routine ends of entities."))
	errs = append(errs, err)
	m.cancels, err = api.Int64Counter(telemetry.MetricCancels, metric.WithUnit("{request}"), metric.WithDescription("Cancels that were asked for here."))
	if err = errors.Join(append(errs, err, m.observe(api))...); err != nil {
		return nil, fmt.Errorf("metrics: %w", err)
	}
	m.prepare()
	return m, nil
}

// prepare builds the attributes that are known in advance.
func (m *meter) prepare() {
	options := func(key attribute.Key, values ...string) map[string][]metric.RecordOption {
		all := make(map[string][]metric.RecordOption, len(values))
		for _, v := range values {
			all[v] = record(key.String(v))
		}
		return all
	}
	m.opens = options(telemetry.KeyTaskOutcome, telemetry.OutcomeOK, telemetry.OutcomeError, telemetry.OutcomeCanceled,
		telemetry.OutcomeOverrun, telemetry.OutcomeDeadline, telemetry.OutcomeLost, telemetry.OutcomeRefused, telemetry.OutcomeSnoozed)
	m.acks = options(telemetry.KeyCancelAck, telemetry.AckAcked, telemetry.AckAlreadyDone, telemetry.AckUnreachable, telemetry.AckTimeout)
	m.lookups = options(telemetry.KeyLookupResult, telemetry.LookupHit, telemetry.LookupMiss, telemetry.LookupUnanswered)
	m.asks = make(map[[2]string][]metric.AddOption)
	for _, scope := range []string{telemetry.ScopeContext, telemetry.ScopeActor} {
		for _, relation := range []string{telemetry.RelationSelf, telemetry.RelationForeign} {
			set := attribute.NewSet(telemetry.KeyCancelScope.String(scope), telemetry.KeyCancelRelation.String(relation))
			m.asks[[2]string{scope, relation}] = []metric.AddOption{metric.WithAttributeSet(set)}
		}
	}
	m.calls = newSeries(telemetry.KeyRPCSystem.String(telemetry.RPCSystem))
}

// record returns the options that record a measurement with attrs.
func record(attrs ...attribute.KeyValue) []metric.RecordOption {
	return []metric.RecordOption{metric.WithAttributeSet(attribute.NewSet(attrs...))}
}

// Now returns the nanoseconds since the meter was created. It sets the lowest bit, because 0 means that nothing is
// being measured. Only a nil meter returns 0.
func (m *meter) Now() int64 {
	if m == nil {
		return 0
	}
	return int64(time.Since(m.began)) | 1
}

// since returns the seconds since begun, which is a result of Now.
func (m *meter) since(begun int64) float64 { return time.Duration(m.Now() - begun).Seconds() }

// exemplarCtx returns a ctx that links a measurement to the span of what was measured, if that is sampled.
func exemplarCtx(span span) context.Context {
	if span == nil || !span.SpanContext().IsSampled() {
		return context.Background()
	}
	return trace.ContextWithSpanContext(context.Background(), span.SpanContext())
}

// Methods that are called for each context are small enough to be inlined: without metrics they
// cost next to nothing.

// Opening starts to measure how long the opener of t waits: for the result if kind is Call, and for Started if it is
// Open.
func (m *meter) Opening(t *Trail, kind actorcontext.Kind) {
	if m != nil {
		m.beginOpening(t, kind)
	}
}

// beginOpening records the start time. A negative time marks a call, which has its own histogram.
func (m *meter) beginOpening(t *Trail, kind actorcontext.Kind) {
	if t.IsQuiet() {
		return
	}
	t.begun = m.Now()
	if kind == actorcontext.Call {
		t.begun = -t.begun
	}
}

// opened measures how long an opener has waited until at, or until now if that is zero. Later calls do nothing.
func (m *meter) opened(t *Trail, outcome string, err error, at time.Time) {
	if m != nil && t.begun != 0 {
		m.measureOpening(t, outcome, err, at)
	}
}

// measureOpening records the wait in the histogram of calls or of opens, and ends the measurement.
func (m *meter) measureOpening(t *Trail, outcome string, err error, at time.Time) {
	took := m.since(max(t.begun, -t.begun))
	if !at.IsZero() {
		took = max(0, took-time.Since(at).Seconds())
	}
	if t.begun < 0 {
		m.call.Record(exemplarCtx(t.span), took, m.calls.of(m, outcome, err)...)
	} else {
		m.open.Record(exemplarCtx(t.span), took, m.opens[outcome]...)
	}
	t.begun = 0
}

// Running starts to measure how long the endpoint of t runs.
func (m *meter) Running(t *Trail) {
	if m != nil && !t.IsQuiet() {
		t.begun = m.Now()
	}
}

// ran records the duration of a run that has ended. It ignores an endpoint that was refused.
func (m *meter) ran(t *Trail, outcome string, err error) {
	if m != nil && t.begun != 0 {
		m.measureRun(t, outcome, err)
	}
}

// measureRun is the part of ran that needs a meter. It is separate so that ran can be inlined.
func (m *meter) measureRun(t *Trail, outcome string, err error) {
	m.run.Record(exemplarCtx(t.span), m.since(t.begun), t.Series.of(m, outcome, err)...)
}

// LookedUp records the duration and the result of a lookup by name. begun is what Now returned before the lookup, and
// err is the lookup's error.
func (m *meter) LookedUp(ctx context.Context, begun int64, err error) {
	if m == nil {
		return
	}
	result := telemetry.LookupHit
	if errors.Is(err, fault.ErrNotFound) {
		result = telemetry.LookupMiss
	} else if err != nil {
		result = telemetry.LookupUnanswered
	}
	m.lookup.Record(ctx, m.since(begun), m.lookups[result]...)
}

// Reached counts the contexts that the cancel of an actor has reached.
func (m *meter) Reached(contexts int) {
	if m != nil {
		m.fanout.Record(context.Background(), int64(contexts))
	}
}

// EndedRoutinely counts the routine end of an entity of that kind.
func (m *meter) EndedRoutinely(kind *Series) {
	if m != nil {
		m.routineEnds.Add(context.Background(), 1, kind.all)
	}
}

// A stopwatch measures the time from a cancel to its ack. The zero value measures nothing.
type stopwatch struct {
	meter *meter
	begun int64
}

// asked counts the request for c, and begins to measure the time until its ack. scope says whether c cancels a context
// or an actor, and span is for the exemplar. A cancel that passes on another one, and so is beyond its first hop,
// counts as foreign.
func (m *meter) asked(c *fault.Canceled, scope string, span trace.Span) stopwatch {
	if m == nil {
		return stopwatch{}
	}
	relation := telemetry.RelationSelf
	if c.Hop > 1 {
		relation = telemetry.RelationForeign
	}
	m.cancels.Add(exemplarCtx(span), 1, m.asks[[2]string{scope, relation}]...)
	return stopwatch{m, m.Now()}
}

// answered records how long the answer has taken. ack is the answer, a value of [telemetry.KeyCancelAck], and span is
// for the exemplar.
func (w stopwatch) answered(ack string, span trace.Span) {
	if w.meter != nil {
		w.meter.ack.Record(exemplarCtx(span), w.meter.since(w.begun), w.meter.acks[ack]...)
	}
}

// Moved adds the message counts of a side that leaves the node's tables, so that the totals keep them.
func (m *meter) Moved(sent, received uint64) {
	if m == nil {
		return
	}
	m.sent.Add(sent)
	m.received.Add(received)
}
