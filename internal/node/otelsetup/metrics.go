package otelsetup

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/contrib/exporters/autoexport"
	"go.opentelemetry.io/contrib/instrumentation/runtime"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	promexporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/exporters/stdout/stdoutmetric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
)

// maxScrapes limits concurrent requests for the metrics page. Further ones get status 503.
const maxScrapes = 4

// metrics returns a provider that includes the metrics of the Go runtime. If paged is set, it also returns the
// handler of a Prometheus page.
func metrics(ctx context.Context, res *resource.Resource, paged bool, env *environment) (provider *sdkmetric.MeterProvider, page http.Handler, err error) {
	options := []sdkmetric.Option{sdkmetric.WithResource(res)}
	if asked("METRICS") {
		for _, reader := range each(ctx, "METRICS", env, []string{"otlp", "console", "prometheus"}, metricReader) {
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
		page = promhttp.HandlerFor(registry, promhttp.HandlerOpts{EnableOpenMetrics: true, MaxRequestsInFlight: maxScrapes})
	}
	provider = sdkmetric.NewMeterProvider(options...)
	return provider, page, runtime.Start(runtime.WithMeterProvider(provider))
}

// isPaged reports whether the environment allows a Prometheus page.
func isPaged() bool {
	return !strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") && os.Getenv("OTEL_METRICS_EXPORTER") != "none"
}

// metricReader returns a reader for the exporter that OTEL_METRICS_EXPORTER names.
func metricReader(ctx context.Context) (sdkmetric.Reader, error) {
	var exporter sdkmetric.Exporter
	var err error
	switch os.Getenv("OTEL_METRICS_EXPORTER") {
	case "console":
		exporter, err = stdoutmetric.New(stdoutmetric.WithWriter(os.Stderr))
	case "otlp", "":
		exporter, err = otlp(ctx)
	default:
		return autoexport.NewMetricReader(ctx)
	}
	if err != nil {
		return nil, err
	}
	return sdkmetric.NewPeriodicReader(utf8Metrics{exporter}), nil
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
