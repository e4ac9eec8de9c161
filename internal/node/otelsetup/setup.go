// Package otelsetup installs the OpenTelemetry SDK in commands and Go services, if the environment asks for it. No other
// package imports the SDK, so a program that embeds a node can install its own, or none.
package otelsetup

import (
	"cmp"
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

	"github.com/tandem-actors/tandem/internal/base/defaultmux"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/telemetry"
	"github.com/tandem-actors/tandem/telemetry/sampling"
)

// flushTime bounds the export of what is left at shutdown. Only tests change it.
var flushTime = time.Second

// batchTime is how long a finished span may wait for its batch, unless OTEL_BSP_SCHEDULE_DELAY is set. A killed
// process loses the spans of that period.
const batchTime = time.Second

// Start installs a provider for each of traces, metrics and logs that the
// environment asks for: by OTEL_{TRACES,METRICS,LOGS}_EXPORTER, by
// OTEL_EXPORTER_OTLP_ENDPOINT or by the signal's own endpoint. Without these,
// or if OTEL_SDK_DISABLED is true, nothing is installed and nothing is sent
// anywhere. The other OTEL_ variables mean what the specification says, but
// the exporter console writes to standard error.
//
// service and attrs describe the program; OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES override them. Spans of a
// cancel wave are always recorded, whatever the sampler decides. Losing telemetry later, for example because the
// collector is down, does not fail the program. The first loss is written to log, and later ones at most once a
// minute.
//
// shutdown is never nil and may be called twice. It exports the remaining data for at most a second, even if its ctx
// is done. If a variable asks for something that is unknown or does not work, Start logs a warning and installs the
// rest. If Start returns an error, it has installed nothing.
func Start(ctx context.Context, service string, log *slog.Logger, attrs ...attribute.KeyValue) (shutdown func(context.Context), err error) {
	_, shutdown, err = StartPaged(ctx, service, log, false, attrs...)
	return shutdown, err
}

// StartPaged installs the providers that the environment asks for (see [Start]) in a program that serves HTTP. If paged
// is set, page serves the program's metrics to Prometheus, even if the environment asks for no exporter. page is nil if
// OTEL_SDK_DISABLED=true or OTEL_METRICS_EXPORTER=none.
func StartPaged(ctx context.Context, service string, log *slog.Logger, paged bool, attrs ...attribute.KeyValue) (page http.Handler, shutdown func(context.Context), err error) {
	return start(ctx, log, Program{Name: service, IsPaged: paged}, attrs)
}

// StartBeside is [Start] for a process that runs beside a node with the same environment. It leaves the port for metrics,
// the log and all warnings to the node.
func StartBeside(ctx context.Context, service string) (shutdown func(context.Context)) {
	log := slog.New(slog.DiscardHandler)
	otel.SetErrorHandler(&losses{log: log})
	_, shutdown, _ = start(ctx, log, Program{Name: service, HasLogs: true, isBesideNode: true}, nil)
	return shutdown
}

// A Program describes a user's program.
type Program struct {
	Name, Version string
	IsPaged       bool
	// These say that it has a provider of its own for a signal, which stays.
	HasTraces, HasMetrics, HasLogs bool
	// Registries has further metrics for the page and the exporters. It may be nil.
	Registries *Registries

	isBesideNode bool
}

// StartProgram is [StartPaged] for a user's program.
func StartProgram(ctx context.Context, log *slog.Logger, own Program) (page http.Handler, shutdown func(context.Context), err error) {
	defaultmux.RestoreVars()
	return start(ctx, log, own, []attribute.KeyValue{attribute.String("service.version", own.Version)})
}

func start(ctx context.Context, log *slog.Logger, own Program, attrs []attribute.KeyValue) (page http.Handler, shutdown func(context.Context), err error) {
	nothing := func(context.Context) {}
	// Log: The process cannot apply an `OTEL_` variable. The error names it.
	env := &environment{warn: func(err error) { log.Warn("telemetry as far as possible", slog.String("error", err.Error())) }}
	env.own = own
	propagator := propagators(env)
	lost := &losses{log: log}
	if !own.HasTraces && !own.HasMetrics {
		otel.SetErrorHandler(lost)
	}
	p, err := build(ctx, own.Name, own.IsPaged && isPaged(), attrs, env)
	if err != nil {
		return nil, nothing, errors.Join(fmt.Errorf("set up telemetry: %w", err), p.shutdown(ctx))
	}
	if !own.HasTraces {
		otel.SetTextMapPropagator(propagator)
	}
	if p.traces != nil {
		otel.SetTracerProvider(p.traces)
	}
	if p.metrics != nil {
		otel.SetMeterProvider(p.metrics)
		installed.Store(p.registrar)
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

// providers holds the providers that the environment asks for. The others are nil.
type providers struct {
	traces  *sdktrace.TracerProvider
	metrics *sdkmetric.MeterProvider
	page    http.Handler // serves the metrics to Prometheus
	logs    *sdklog.LoggerProvider

	registrar *registrarMeters
}

// build creates the providers that the environment asks for, without installing them. The caller must shut the result
// down even if there is an error.
func build(ctx context.Context, service string, paged bool, attrs []attribute.KeyValue, env *environment) (*providers, error) {
	p := new(providers)
	hasExporter := asked("TRACES") || asked("METRICS") || asked("LOGS")
	if !hasExporter && !paged {
		return p, nil
	}
	defer env.show()
	checkProtocols(env)
	res, err := describe(ctx, service, attrs)
	if err != nil {
		env.warn(fmt.Errorf("this program is described in part: %w", err))
		env.hide("OTEL_RESOURCE_ATTRIBUTES")
	}
	if asked("TRACES") && !env.own.HasTraces {
		p.traces = traces(ctx, res, env)
	}
	if (asked("METRICS") || paged) && !env.own.HasMetrics {
		if err := p.addMetrics(ctx, res, paged, env); err != nil {
			return p, fmt.Errorf("metrics: %w", err)
		}
	}
	if asked("LOGS") && !env.own.HasLogs {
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
	options := []sdktrace.TracerProviderOption{
		sdktrace.WithResource(res), sdktrace.WithSampler(sampling.KeepCancels(samplerFromEnv(env))), sdktrace.WithIDGenerator(idGenerator{}),
	}
	for _, exporter := range each(ctx, "TRACES", env, []string{"otlp", "console"}, spanExporter) {
		options = append(options, sdktrace.WithBatcher(exporter, batch...))
	}
	return sdktrace.NewTracerProvider(options...)
}

// ExportsTraces reports whether the environment asks for the export of traces.
func ExportsTraces() bool { return asked("TRACES") }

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

// describe returns the resource that describes this process. It omits the command-line arguments, which may contain
// secrets.
func describe(ctx context.Context, service string, attrs []attribute.KeyValue) (*resource.Resource, error) {
	own := append([]attribute.KeyValue{
		telemetry.KeyServiceName.String(service),
		telemetry.KeyServiceInstance.String(uuid.NewString()),
		attribute.String("service.version", release.Version),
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

// propagators returns the propagators that OTEL_PROPAGATORS lists. Only the W3C ones are supported.
func propagators(env *environment) propagation.TextMapPropagator {
	value := cmp.Or(os.Getenv("OTEL_PROPAGATORS"), "tracecontext,baggage")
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

// shutdown flushes and stops all providers concurrently, within flushTime.
func (p *providers) shutdown(ctx context.Context) error {
	// The last spans must be exported even if the program is exiting because ctx is done.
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
