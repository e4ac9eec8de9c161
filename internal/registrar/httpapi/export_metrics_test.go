package httpapi

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/otlptranslator"
	"go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/tandem-actors/tandem/internal/registrar/outcomes"
)

func TestExport_aCollectorArrivesAtTheNamesOfThePage(t *testing.T) {
	t.Parallel()
	namer := otlptranslator.NewMetricNamer("", otlptranslator.UnderscoreEscapingWithSuffixes)
	for _, d := range declared {
		name, unit := exportedName(d.name)
		m := otlptranslator.Metric{Name: name, Unit: metric.NewFloat64GaugeConfig(unit).Unit(), Type: otlptranslator.MetricTypeGauge}
		if d.kind == prometheus.CounterValue {
			m.Type = otlptranslator.MetricTypeMonotonicCounter
		}
		if got, err := namer.Build(m); got != d.name {
			t.Errorf("%s becomes %s, %v", d.name, got, err)
		}
	}
}

// A flushedProvider collects when it is flushed.
type flushedProvider struct {
	*sdkmetric.MeterProvider
	reader *sdkmetric.ManualReader
	names  map[string]bool // Of the last flush.
}

func (p *flushedProvider) ForceFlush(ctx context.Context) error {
	var all metricdata.ResourceMetrics
	err := p.reader.Collect(ctx, &all)
	p.names = make(map[string]bool)
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			p.names[m.Name] = true
		}
	}
	return err
}

func TestExport_leavesOutWhatIsNoLongerKnown(t *testing.T) {
	t.Parallel()
	for _, temporality := range []metricdata.Temporality{metricdata.CumulativeTemporality, metricdata.DeltaTemporality} {
		t.Run(temporality.String(), func(t *testing.T) {
			t.Parallel()
			selector := sdkmetric.WithTemporalitySelector(func(sdkmetric.InstrumentKind) metricdata.Temporality { return temporality })
			leavesOutWhatIsNoLongerKnown(t, sdkmetric.NewManualReader(selector))
		})
	}
}

func leavesOutWhatIsNoLongerKnown(t *testing.T, reader *sdkmetric.ManualReader) {
	t.Helper()
	p := &flushedProvider{MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)), reader: reader}
	var isDown atomic.Bool
	w := newWorld(t, Config{Meters: p, Outcomes: outcomes.NewMeter(), FailingFunctions: func(context.Context) ([]outcomes.Function, error) {
		if isDown.Load() {
			return nil, context.DeadlineExceeded
		}
		return []outcomes.Function{{Pool: "p", Name: "f"}}, nil
	}})
	err := p.ForceFlush(t.Context())
	if !p.names["tandem.function.failing"] || !p.names["tandem.functions.failing"] {
		t.Errorf("got %v, %v", p.names, err)
	}
	isDown.Store(true)
	if err := w.server.Close(t.Context()); err != nil { // It exports once more.
		t.Fatal(err)
	}
	if p.names["tandem.function.failing"] || p.names["tandem.functions.failing"] || !p.names["tandem.registrar.ready"] {
		t.Errorf("while the store does not answer, got %v", p.names)
	}
}

// A hangingProvider has a collector that does not answer.
type hangingProvider struct{ metric.MeterProvider }

func (hangingProvider) ForceFlush(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

func TestExport_leavesTimeForTheRestOfAStop(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithTimeout(t.Context(), time.Millisecond)
		defer stop()
		flush(ctx, hangingProvider{})
		if ctx.Err() != nil {
			t.Error("the collector has used up the time")
		}
	})
}
