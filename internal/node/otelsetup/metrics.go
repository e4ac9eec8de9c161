package otelsetup

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/contrib/instrumentation/runtime"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	promexporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/exporters/stdout/stdoutmetric"
	"go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/resource"
)

// maxScrapes limits concurrent requests for the metrics page. Further ones get status 503.
const maxScrapes = 4

// registrarMeters is the provider for a registrar of this process. Its metrics go to the exporters of the global provider,
// but not to its pages. The registrar has a page of its own, so Prometheus would count them twice.
type registrarMeters struct {
	metric.MeterProvider
	global *sdkmetric.MeterProvider
	isUsed atomic.Bool
}

// installed has the registrarMeters that belong to the global provider, if that has an exporter.
var installed atomic.Pointer[registrarMeters]

// RegistrarMeters returns the provider for a registrar that starts in this process. It is nil unless this package has
// installed an exporter of metrics.
func RegistrarMeters() metric.MeterProvider {
	m := installed.Load()
	if m == nil {
		return nil
	}
	m.isUsed.Store(true)
	return m
}

// ForceFlush has the exporters send all metrics now.
func (m *registrarMeters) ForceFlush(ctx context.Context) error { return m.global.ForceFlush(ctx) }

// addMetrics makes the providers of metrics, which include those of the Go runtime. If paged is set, it also makes the
// handler of a Prometheus page.
func (p *providers) addMetrics(ctx context.Context, res *resource.Resource, paged bool, env *environment) error {
	m := new(registrarMeters)
	options := []sdkmetric.Option{sdkmetric.WithResource(res)}
	registrar := []sdkmetric.Option{sdkmetric.WithCardinalityLimit(0)} // It has limits of its own.
	newReader := func(ctx context.Context) (sdkmetric.Reader, error) {
		if os.Getenv("OTEL_METRICS_EXPORTER") == "prometheus" {
			return servePage(ctx, env.own.Registries)
		}
		exporter, err := metricExporter(ctx)
		if err != nil {
			return nil, err
		}
		source := sdkmetric.NewManualReader(sdkmetric.WithTemporalitySelector(exporter.Temporality), sdkmetric.WithAggregationSelector(exporter.Aggregation))
		p.registrar, registrar = m, append(registrar, sdkmetric.WithReader(source))
		return sdkmetric.NewPeriodicReader(utf8Metrics{exporter},
			sdkmetric.WithProducer(readerProducer{source}), sdkmetric.WithProducer(bridge(env.own.Registries, &m.isUsed))), nil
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
		reader, all, err := pageReader(prometheus.NewRegistry(), env.own.Registries, promexporter.WithoutScopeInfo())
		if err != nil {
			return err
		}
		options = append(options, sdkmetric.WithReader(reader))
		p.page = promhttp.HandlerFor(all, promhttp.HandlerOpts{EnableOpenMetrics: true, MaxRequestsInFlight: maxScrapes})
	}
	p.metrics = sdkmetric.NewMeterProvider(options...)
	m.MeterProvider, m.global = sdkmetric.NewMeterProvider(registrar...), p.metrics
	return runtime.Start(runtime.WithMeterProvider(p.metrics))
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
