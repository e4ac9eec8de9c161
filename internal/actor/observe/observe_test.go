package observe

import (
	"log/slog"
	"testing"
	"time"

	"go.opentelemetry.io/otel/metric"
	noopmetric "go.opentelemetry.io/otel/metric/noop"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	nooptrace "go.opentelemetry.io/otel/trace/noop"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/telemetry"
)

// observer returns an observer of a node that has sent three messages.
func observer(t *testing.T, spans trace.TracerProvider, metrics metric.MeterProvider) *Observer {
	t.Helper()
	read := func() (Totals, Gauges) { return Totals{Sent: 3}, Gauges{} }
	o, err := New(identity.ActorID{Name: "n", UUID: identity.New()}, slog.New(slog.DiscardHandler), spans, time.Minute, metrics, read)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// callbacks is a provider that counts the callbacks that are registered.
type callbacks struct {
	metric.MeterProvider
	registered int
}

type callbackMeter struct {
	metric.Meter
	provider *callbacks
}

type callback struct {
	metric.Registration
	provider *callbacks
}

func (p *callbacks) Meter(name string, options ...metric.MeterOption) metric.Meter {
	return callbackMeter{p.MeterProvider.Meter(name, options...), p}
}

func (m callbackMeter) RegisterCallback(f metric.Callback, instruments ...metric.Observable) (metric.Registration, error) {
	m.provider.registered++
	r, err := m.Meter.RegisterCallback(f, instruments...)
	return callback{r, m.provider}, err
}

func (c callback) Unregister() error {
	c.provider.registered--
	return c.Registration.Unregister()
}

// A program may start and close any number of nodes: a closed one costs no collection
// anything, and what it has counted is not lost.
func TestMeter_closedNodesCostNothing(t *testing.T) {
	reader := sdkmetric.NewManualReader()
	provider := &callbacks{MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))}
	const nodes = 4
	for range nodes {
		observer(t, nooptrace.NewTracerProvider(), provider).Meter.Close()
	}
	if provider.registered != 0 {
		t.Errorf("callbacks of closed nodes: %d, want none", provider.registered)
	}
	for range 2 {
		if got := sent(t, reader); got != 3*nodes {
			t.Errorf("messages sent by closed nodes: %d, want %d", got, 3*nodes)
		}
	}
}

// sent returns how many messages the nodes have sent.
func sent(t *testing.T, reader sdkmetric.Reader) (total int64) {
	t.Helper()
	var all metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &all); err != nil {
		t.Fatal(err)
	}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			sum, ok := m.Data.(metricdata.Sum[int64])
			for _, p := range sum.DataPoints {
				if direction, _ := p.Attributes.Value(telemetry.KeyDirection); ok && m.Name == telemetry.MetricStreamMessages && direction.AsString() == telemetry.DirectionSent {
					total += p.Value
				}
			}
		}
	}
	return total
}

// Every span that begins ends, and none is there that stands for nothing.
func TestTrail_everySpanEnds(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	o := observer(t, sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)), noopmetric.NewMeterProvider())
	trail := Trail{On: o, About: &actorcontext.About{Endpoint: "e"}}
	trail.StartOpen(t.Context())
	trail.EndOpen(nil)
	trail = Trail{On: o, About: &actorcontext.About{Side: actorcontext.Child, Endpoint: "e"}}
	trail.Ctx = trail.StartRun(t.Context(), [25]byte{}, "")
	trail.EndRun(nil, false)
	if started, ended := len(spans.Started()), len(spans.Ended()); started != 2 || ended != 2 {
		t.Errorf("spans started: %d, ended: %d, want 2 each", started, ended)
	}
}

func TestTrail_aRefusalKeepsItsSpanOnlyForItsChildren(t *testing.T) {
	t.Parallel()
	for children, want := range []int{0, 2} {
		spans := tracetest.NewSpanRecorder()
		o := observer(t, sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)), noopmetric.NewMeterProvider())
		trail := Trail{On: o, IsService: true, About: &actorcontext.About{Side: actorcontext.Child, Endpoint: "e"}}
		trail.Ctx = trail.StartRun(t.Context(), [25]byte{}, "")
		for range children {
			_, child := o.Tracer.tracer.Start(trail.Ctx, "child")
			child.End()
		}
		trail.EndRun(fault.ErrBusy, true)
		if got := len(spans.Ended()); got != want {
			t.Errorf("with %d children, %d spans are exported, want %d", children, got, want)
		}
		if trail.span.(*runSpan).timer != nil {
			t.Errorf("with %d children, a timer still holds the span", children)
		}
	}
}
