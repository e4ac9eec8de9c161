package otelsetup

import (
	"context"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandem-actors/tandem/telemetry"
)

// metricStart is the name of the metric by which an alert notices restarts.
const metricStart = "tandem.node.start_time"

// ReportStart makes the metrics of provider, or the global ones if it is nil, say that the node has started now.
func ReportStart(provider metric.MeterProvider) {
	if provider == nil {
		provider = otel.GetMeterProvider()
	}
	started := float64(time.Now().UnixMilli()) / 1000
	_, err := provider.Meter(telemetry.Instrumentation).Float64ObservableGauge(metricStart,
		metric.WithUnit("s"), metric.WithDescription("When the node started, in Unix time."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			o.Observe(started)
			return nil
		}))
	if err != nil {
		otel.Handle(err)
	}
}
