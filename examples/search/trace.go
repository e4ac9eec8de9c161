package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/exporters/stdout/stdouttrace"
	"go.opentelemetry.io/otel/sdk/resource"
	"go.opentelemetry.io/otel/sdk/trace"
)

// flushTimeout limits how long the last spans delay the exit.
const flushTimeout = 5 * time.Second

// startTracing sets the global tracer provider, which the node uses too, if the environment asks for traces. stop exports
// the remaining spans. Spans that get lost cause one line in notes, and do not fail the search.
func startTracing(ctx context.Context, notes io.Writer) (stop func(), err error) {
	exporter, err := newExporter(ctx, notes)
	if err != nil || exporter == nil {
		return func() {}, err
	}
	var once sync.Once
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		once.Do(func() { fmt.Fprintln(notes, "search: telemetry was lost:", err) })
	}))
	provider := trace.NewTracerProvider(trace.WithBatcher(exporter),
		trace.WithResource(resource.NewSchemaless(attribute.String("service.name", "search"))))
	otel.SetTracerProvider(provider)
	return func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
		defer cancel()
		if err := provider.Shutdown(ctx); err != nil {
			otel.Handle(err)
		}
	}, nil
}

// newExporter returns the exporter that the standard variables of OpenTelemetry ask for, or nil. The console is notes,
// because the standard output has the matches.
func newExporter(ctx context.Context, notes io.Writer) (trace.SpanExporter, error) {
	switch kind := os.Getenv("OTEL_TRACES_EXPORTER"); {
	case kind == "console":
		return stdouttrace.New(stdouttrace.WithWriter(notes))
	case kind == "none", os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT")+os.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") == "":
		return nil, nil
	}
	// A short command does not wait for a collector that is down.
	return otlptracehttp.New(ctx, otlptracehttp.WithRetry(otlptracehttp.RetryConfig{Enabled: false}))
}
