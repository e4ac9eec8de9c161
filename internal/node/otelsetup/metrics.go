package otelsetup

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"go.opentelemetry.io/contrib/exporters/autoexport"
	"go.opentelemetry.io/contrib/instrumentation/runtime"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	promexporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/exporters/stdout/stdoutmetric"
	"go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/resource"

	"github.com/tandem-actors/tandem/telemetry"
)

// maxScrapes limits concurrent requests for the metrics page. Further ones get status 503.
const maxScrapes = 4

// meters is the provider of a process. It exports all metrics, but keeps those of a registrar off the pages of the node.
// The registrar has a page of its own, so Prometheus would count them twice.
type meters struct {
	*sdkmetric.MeterProvider
	registrar    *sdkmetric.MeterProvider // The exporters of the other read it.
	hasRegistrar atomic.Bool
}

// Meter implements [metric.MeterProvider].
func (m *meters) Meter(name string, options ...metric.MeterOption) metric.Meter {
	if name != telemetry.RegistrarInstrumentation {
		return m.MeterProvider.Meter(name, options...)
	}
	m.hasRegistrar.Store(true)
	return m.registrar.Meter(name, options...)
}

// metrics returns a provider that includes the metrics of the Go runtime. If paged is set, it also returns the
// handler of a Prometheus page.
func metrics(ctx context.Context, res *resource.Resource, paged bool, env *environment) (m *meters, page http.Handler, err error) {
	m = new(meters)
	options := []sdkmetric.Option{sdkmetric.WithResource(res)}
	registrar := []sdkmetric.Option{sdkmetric.WithCardinalityLimit(0)} // It has limits of its own.
	newReader := func(ctx context.Context) (sdkmetric.Reader, error) {
		if os.Getenv("OTEL_METRICS_EXPORTER") == "prometheus" {
			return autoexport.NewMetricReader(ctx)
		}
		exporter, err := metricExporter(ctx)
		if err != nil {
			return nil, err
		}
		source := sdkmetric.NewManualReader(sdkmetric.WithTemporalitySelector(exporter.Temporality), sdkmetric.WithAggregationSelector(exporter.Aggregation))
		registrar = append(registrar, sdkmetric.WithReader(source))
		return sdkmetric.NewPeriodicReader(utf8Metrics{exporter},
			sdkmetric.WithProducer(readerProducer{source}), sdkmetric.WithProducer(bridge(env.own.Registries, &m.hasRegistrar))), nil
	}
	if asked("METRICS") {
		known := []string{"otlp", "console", "prometheus"}
		if env.own.isBesideNode {
			known = known[:2]
		}
		for _, reader := range each(ctx, "METRICS", env, known, newReader) {
			options = append(options, sdkmetric.WithReader(reader))
		}
	}
	if paged {
		registry := prometheus.NewRegistry()
		reader, err := promexporter.New(promexporter.WithRegisterer(registry), promexporter.WithoutScopeInfo())
		if err != nil {
			return nil, nil, err
		}
		options = append(options, sdkmetric.WithReader(reader))
		all := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return env.own.Registries.gather(registry), nil })
		page = promhttp.HandlerFor(all, promhttp.HandlerOpts{EnableOpenMetrics: true, MaxRequestsInFlight: maxScrapes})
	}
	m.MeterProvider, m.registrar = sdkmetric.NewMeterProvider(options...), sdkmetric.NewMeterProvider(registrar...)
	return m, page, runtime.Start(runtime.WithMeterProvider(m))
}

// A readerProducer adds the metrics of another provider to an export.
type readerProducer struct{ source sdkmetric.Reader }

// Produce implements [sdkmetric.Producer].
func (p readerProducer) Produce(ctx context.Context) ([]metricdata.ScopeMetrics, error) {
	var all metricdata.ResourceMetrics
	err := p.source.Collect(ctx, &all)
	return all.ScopeMetrics, err
}

// isPaged reports whether the environment allows a Prometheus page.
func isPaged() bool {
	return !strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") && os.Getenv("OTEL_METRICS_EXPORTER") != "none"
}

// metricExporter returns the exporter that OTEL_METRICS_EXPORTER names.
func metricExporter(ctx context.Context) (sdkmetric.Exporter, error) {
	if onConsole("METRICS") {
		return stdoutmetric.New(stdoutmetric.WithWriter(os.Stderr))
	}
	return otlp(ctx)
}

// otlp returns an OTLP exporter like that of autoexport, but with exponential histograms unless the environment
// chooses an aggregation. The Prometheus page keeps explicit buckets, because its text format has no others.
func otlp(ctx context.Context) (sdkmetric.Exporter, error) {
	isChosen := os.Getenv("OTEL_EXPORTER_OTLP_METRICS_DEFAULT_HISTOGRAM_AGGREGATION") != ""
	protocol := cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_METRICS_PROTOCOL"), os.Getenv("OTEL_EXPORTER_OTLP_PROTOCOL"), "http/protobuf")
	switch {
	case protocol == "grpc" && isChosen:
		return otlpmetricgrpc.New(ctx)
	case protocol == "grpc":
		return otlpmetricgrpc.New(ctx, otlpmetricgrpc.WithAggregationSelector(exponential))
	case protocol == "http/protobuf" && isChosen:
		return otlpmetrichttp.New(ctx)
	case protocol == "http/protobuf":
		return otlpmetrichttp.New(ctx, otlpmetrichttp.WithAggregationSelector(exponential))
	}
	return nil, fmt.Errorf("OTEL_EXPORTER_OTLP_PROTOCOL: %q is neither grpc nor http/protobuf", protocol)
}

func exponential(kind sdkmetric.InstrumentKind) sdkmetric.Aggregation {
	if kind == sdkmetric.InstrumentKindHistogram {
		return sdkmetric.AggregationBase2ExponentialHistogram{MaxSize: 160, MaxScale: 20}
	}
	return sdkmetric.DefaultAggregationSelector(kind)
}
