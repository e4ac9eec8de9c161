package httpapi

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/tandem-actors/tandem/telemetry"
)

// meterName is the name of the meter of a registrar, which also has the metrics of the queue.
const meterName = telemetry.Instrumentation + "/registrar"

// Limit (cluster): Time for which a registrar that stops waits for a collector to take its last counts: {}. They are then lost.
const lastExportWait = 500 * time.Millisecond

// export gives the series of /metrics to OpenTelemetry whenever it collects, until stop is called. A series that collect
// leaves out is missing there, too. stop first has the last counts exported, unless its ctx is done.
func (m *metrics) export() (stop func(context.Context)) {
	meter := meterOf(m.server.cfg.Meters)
	instruments := make(map[*prometheus.Desc]metric.Float64Observable, len(declared))
	all := make([]metric.Observable, len(declared))
	var failures error
	for i, d := range declared {
		instrument, err := d.instrument(meter)
		instruments[d.Desc], all[i] = instrument, instrument
		failures = errors.Join(failures, err)
	}
	life, end := context.WithCancel(context.Background())
	callback, err := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		m.collect(life, func(d description, value float64, labels ...string) {
			o.ObserveFloat64(instruments[d.Desc], value, metric.WithAttributes(d.attributes(labels)...))
		})
		return nil
	}, all...)
	if err := errors.Join(failures, err); err != nil {
		otel.Handle(err)
	}
	return func(ctx context.Context) {
		flush(ctx, m.server.cfg.Meters)
		end() // Unregister waits for a collection, which may wait for the store.
		if callback != nil {
			_ = callback.Unregister() // The SDK's never fails.
		}
	}
}

// flush has provider export now, if it can. A collector that hangs gets only half of the time of ctx, because open
// requests have yet to end.
func flush(ctx context.Context, provider metric.MeterProvider) {
	p, canFlush := provider.(interface{ ForceFlush(context.Context) error })
	if !canFlush {
		return
	}
	wait := lastExportWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	ctx, stop := context.WithTimeout(ctx, wait)
	defer stop()
	if err := p.ForceFlush(ctx); err != nil && ctx.Err() != nil { // Other errors may only say that it has been shut down.
		otel.Handle(fmt.Errorf("export the last metrics of the registrar: %w", err))
	}
}

func meterOf(provider metric.MeterProvider) metric.Meter {
	if provider == nil {
		return noop.Meter{}
	}
	return provider.Meter(meterName)
}

// exportedName returns the name and the unit in OpenTelemetry from which a collector makes this name for Prometheus.
func exportedName(name string) (string, metric.InstrumentOption) {
	name = strings.ReplaceAll(strings.TrimSuffix(name, "_total"), "_", ".")
	if short, ok := strings.CutSuffix(name, ".seconds"); ok {
		return short, metric.WithUnit("s")
	}
	if short, ok := strings.CutSuffix(name, ".bytes"); ok {
		return short, metric.WithUnit("By")
	}
	return name, metric.WithUnit("")
}

func (d description) instrument(meter metric.Meter) (metric.Float64Observable, error) {
	name, unit := exportedName(d.name)
	if d.kind == prometheus.CounterValue {
		return meter.Float64ObservableCounter(name, unit, metric.WithDescription(d.help))
	}
	return meter.Float64ObservableGauge(name, unit, metric.WithDescription(d.help))
}

// attributes returns those of the series with these values of the labels.
func (d description) attributes(values []string) []attribute.KeyValue {
	all := make([]attribute.KeyValue, len(values))
	for i, value := range values {
		all[i] = attribute.String(d.labels[i], value)
	}
	// The node of a server has this metric, too, and the same resource. Its certificate may be another.
	if d.Desc == metricExpiry.Desc {
		all = append(all, attribute.String("role", "registrar"))
	}
	return all
}

// exportHistogram returns the twin of a histogram of the page.
func exportHistogram(provider metric.MeterProvider, of *prometheus.HistogramOpts) metric.Float64Histogram {
	name, unit := exportedName(of.Name)
	h, err := meterOf(provider).Float64Histogram(name, unit, metric.WithDescription(of.Help), metric.WithExplicitBucketBoundaries(of.Buckets...))
	if err != nil {
		otel.Handle(err)
		return noop.Float64Histogram{}
	}
	return h
}
