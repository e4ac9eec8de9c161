// Package otelsetup installs the OpenTelemetry SDK in our programs, if their
// environment asks for it. It is the only place that imports the SDK: who
// embeds a node in a program of his own brings his own, or none.
package otelsetup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	sdklog "go.opentelemetry.io/otel/sdk/log"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/tandem-actors/tandem/telemetry"
)

// flushTime bounds the export of what is left at shutdown. Only tests change it.
var flushTime = time.Second

// batchTime is how long a finished span may wait for others, unless
// OTEL_BSP_SCHEDULE_DELAY says otherwise: what a killed process loses.
const batchTime = time.Second

// Start installs a provider for each of traces, metrics and logs that the
// environment asks for: by OTEL_{TRACES,METRICS,LOGS}_EXPORTER, by
// OTEL_EXPORTER_OTLP_ENDPOINT or by the signal's own endpoint. Without these,
// or if OTEL_SDK_DISABLED is true, nothing is installed and nothing is sent
// anywhere. The other OTEL_ variables mean what the specification says, but
// the exporter console writes to standard error.
//
// service and attrs describe the program; OTEL_SERVICE_NAME and
// OTEL_RESOURCE_ATTRIBUTES overrule them. Spans of a cancel wave are always
// recorded, whatever the sampler says. Telemetry that is lost later on, for
// example because nobody answers at the endpoint, is no error of the program:
// log hears of the first time, and then at most once a minute how often.
//
// shutdown is never nil. It exports what is left, for at most a second, even
// if its ctx is done, and may be called twice. If a variable asks for something
// that is unknown or does not work, log says so, and the rest is installed. If there
// is an error, nothing is.
func Start(ctx context.Context, service string, log *slog.Logger, attrs ...attribute.KeyValue) (shutdown func(context.Context), err error) {
	_, shutdown, err = StartPaged(ctx, service, log, false, attrs...)
	return shutdown, err
}

// StartPaged is Start for a program that answers HTTP. If paged, page shows Prometheus
// the program's metrics, also if the environment asks for nothing; it is nil if that
// forbids it, by OTEL_SDK_DISABLED=true or OTEL_METRICS_EXPORTER=none.
func StartPaged(ctx context.Context, service string, log *slog.Logger, paged bool, attrs ...attribute.KeyValue) (page http.Handler, shutdown func(context.Context), err error) {
	nothing := func(context.Context) {}
	env := &environment{warn: func(err error) { log.Warn("telemetry as far as possible", slog.String("error", err.Error())) }}
	propagator := propagators(env)
	lost := &losses{log: log}
	otel.SetErrorHandler(lost)
	p, err := build(ctx, service, paged && isPaged(), attrs, env)
	if err != nil {
		return nil, nothing, errors.Join(fmt.Errorf("set up telemetry: %w", err), p.shutdown(ctx))
	}
	otel.SetTextMapPropagator(propagator)
	if p.traces != nil {
		otel.SetTracerProvider(p.traces)
	}
	if p.metrics != nil {
		otel.SetMeterProvider(p.metrics)
	}
	if p.logs != nil {
		otel.SetLoggerProvider(p.logs)
	}
	var once sync.Once
	return p.page, func(ctx context.Context) {
		once.Do(func() {
			if err := p.shutdown(ctx); err != nil {
				lost.Handle(err)
			}
		})
	}, nil
}

// providers holds what was asked for; the rest is nil.
type providers struct {
	traces  *sdktrace.TracerProvider
	metrics *sdkmetric.MeterProvider
	page    http.Handler // Of the metrics.
	logs    *sdklog.LoggerProvider
}

// build makes the providers that the environment asks for, and changes nothing
// outside. What it returns is to be shut down even if there is an error.
func build(ctx context.Context, service string, paged bool, attrs []attribute.KeyValue, env *environment) (*providers, error) {
	p := new(providers)
	if !asked("TRACES") && !asked("METRICS") && !asked("LOGS") && !paged {
		return p, nil
	}
	defer env.show()
	checkProtocols(env)
	res, err := describe(ctx, service, attrs)
	if err != nil {
		env.warn(fmt.Errorf("this program is described in part: %w", err))
		env.hide("OTEL_RESOURCE_ATTRIBUTES")
	}
	if asked("TRACES") {
		p.traces = traces(ctx, res, env)
	}
	if asked("METRICS") || paged {
		if p.metrics, p.page, err = metrics(ctx, res, paged, env); err != nil {
			return p, fmt.Errorf("metrics: %w", err)
		}
	}
	if asked("LOGS") {
		options := []sdklog.LoggerProviderOption{sdklog.WithResource(res)}
		for _, exporter := range each(ctx, "LOGS", env, []string{"otlp", "console"}, logExporter) {
			options = append(options, sdklog.WithProcessor(sdklog.NewBatchProcessor(exporter)))
		}
		p.logs = sdklog.NewLoggerProvider(options...)
	}
	return p, nil
}

func traces(ctx context.Context, res *resource.Resource, env *environment) *sdktrace.TracerProvider {
	var batch []sdktrace.BatchSpanProcessorOption
	if os.Getenv("OTEL_BSP_SCHEDULE_DELAY") == "" {
		batch = append(batch, sdktrace.WithBatchTimeout(batchTime))
	}
	options := []sdktrace.TracerProviderOption{sdktrace.WithResource(res), sdktrace.WithSampler(cancelSampler{samplerFromEnv(env)})}
	for _, exporter := range each(ctx, "TRACES", env, []string{"otlp", "console"}, spanExporter) {
		options = append(options, sdktrace.WithBatcher(exporter, batch...))
	}
	return sdktrace.NewTracerProvider(options...)
}

// asked reports whether the environment wants signal to be exported.
func asked(signal string) bool {
	if strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") {
		return false
	}
	if exporter := os.Getenv("OTEL_" + signal + "_EXPORTER"); exporter != "" {
		return exporter != "none"
	}
	return os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT") != "" || os.Getenv("OTEL_EXPORTER_OTLP_"+signal+"_ENDPOINT") != ""
}

// describe returns the resource. Command-line arguments are no part of it:
// people write secrets there.
func describe(ctx context.Context, service string, attrs []attribute.KeyValue) (*resource.Resource, error) {
	own := append([]attribute.KeyValue{
		telemetry.KeyServiceName.String(service),
		telemetry.KeyServiceInstance.String(uuid.NewString()),
	}, attrs...)
	r, err := resource.New(
		ctx,
		resource.WithTelemetrySDK(),
		resource.WithHost(),
		resource.WithProcessPID(),
		resource.WithContainer(),
		resource.WithAttributes(own...),
		resource.WithFromEnv(),
	)
	return resourceToUTF8(r), err
}

// propagators returns what OTEL_PROPAGATORS names, of the W3C ones.
func propagators(env *environment) propagation.TextMapPropagator {
	value := os.Getenv("OTEL_PROPAGATORS")
	if value == "" {
		value = "tracecontext,baggage"
	}
	var list []propagation.TextMapPropagator
	for name := range strings.SplitSeq(value, ",") {
		switch strings.TrimSpace(name) {
		case "tracecontext":
			list = append(list, propagation.TraceContext{})
		case "baggage":
			list = append(list, propagation.Baggage{})
		case "none", "":
		default:
			env.warn(fmt.Errorf("OTEL_PROPAGATORS: %q is none of tracecontext, baggage, none; it is left out", name))
		}
	}
	return propagation.NewCompositeTextMapPropagator(list...)
}

// shutdown flushes and ends all providers side by side, in bounded time.
func (p *providers) shutdown(ctx context.Context) error {
	// A program that ends because ctx did still wants its last spans out.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTime)
	defer cancel()
	var wg sync.WaitGroup
	var errs [3]error
	if p.traces != nil {
		wg.Go(func() { errs[0] = p.traces.Shutdown(ctx) })
	}
	if p.metrics != nil {
		wg.Go(func() { errs[1] = p.metrics.Shutdown(ctx) })
	}
	if p.logs != nil {
		wg.Go(func() { errs[2] = p.logs.Shutdown(ctx) })
	}
	wg.Wait()
	return errors.Join(errs[:]...)
}
