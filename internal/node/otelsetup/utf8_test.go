package otelsetup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	lognoop "go.opentelemetry.io/otel/log/noop"
	"go.opentelemetry.io/otel/metric"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/otlpsink"
)

// TestExporters_replaceWhatIsNotUTF8 puts an invalid byte into every text that can be exported. The rest of the same
// batch must still reach the collector.
func TestExporters_replaceWhatIsNotUTF8(t *testing.T) {
	extendFlushTime(t)
	const text, want = "caf\xe9", "caf\uFFFD"
	sink, err := otlpsink.Start()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sink.Close() }()
	// Logs are exported only at the shutdown, which would cancel a periodic export that is under way.
	setenv(t, append(sink.EnvOfAll(), "OTEL_RESOURCE_ATTRIBUTES=team=caf%e9", "OTEL_BLRP_SCHEDULE_DELAY=3600000")...)
	var lost bytes.Buffer
	local := slog.New(slog.NewTextHandler(&lost, nil))
	shutdown, err := Start(t.Context(), "test", local)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		otel.SetTracerProvider(noop.NewTracerProvider())
		otel.SetMeterProvider(metricnoop.NewMeterProvider())
		otel.SetLoggerProvider(lognoop.NewLoggerProvider())
	}()
	attrs := []attribute.KeyValue{
		attribute.String("text", text), attribute.StringSlice("list", []string{"a", text}), attribute.Int("n", 1), attribute.String(text, "key"),
	}

	_, span := otel.Tracer("test").Start(t.Context(), text, trace.WithAttributes(attrs...), trace.WithLinks(trace.Link{
		SpanContext: trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}}), Attributes: attrs,
	}))
	span.AddEvent(text, trace.WithAttributes(attrs...))
	span.SetStatus(codes.Error, text)
	span.End()
	_, innocent := otel.Tracer("test").Start(t.Context(), "innocent")
	innocent.End()

	meter := otel.Meter("test")
	counter, err1 := meter.Int64Counter("counter")
	seconds, err2 := meter.Float64Histogram("histogram")
	gauge, err3 := meter.Float64Gauge("gauge")
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	counter.Add(t.Context(), 1, metric.WithAttributes(attrs...))
	seconds.Record(t.Context(), 1, metric.WithAttributes(attrs...))
	gauge.Record(t.Context(), 1, metric.WithAttributes(attrs...))

	sent := Logger(slog.New(slog.NewTextHandler(&bytes.Buffer{}, nil)))
	sent.Info(text, slog.String("text", text), slog.Any("list", []string{text}), slog.Group("group", slog.String(text, text)))
	shutdown(t.Context())

	spans := sink.Spans()
	if len(spans) != 2 {
		t.Errorf("%d spans arrived, want 2", len(spans))
	}
	for _, s := range spans {
		if said := fmt.Sprintf("%+v", s); s.Name != "innocent" && (s.Name != want || strings.Count(said, want) < 9 || s.Resource["team"] != want) {
			t.Errorf("arrived: %s", said)
		}
	}
	ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
	defer stop()
	series, err := sink.WaitForSeries(ctx, func(all []otlpsink.Series) bool { return len(all) >= 3 })
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"counter", "histogram", "gauge"} {
		if said := fmt.Sprint(series); !strings.Contains(said, name+"map") {
			t.Errorf("no %s among %s", name, said)
		}
	}
	for _, s := range series {
		if s.Attributes["n"] != nil && (s.Attributes["text"] != want || s.Attributes[want] != "key") {
			t.Errorf("arrived: %v", s)
		}
	}
	records, err := sink.WaitForRecords(ctx, func(all []otlpsink.Record) bool { return len(all) > 0 })
	if err != nil || records[0].Message != want || records[0].Attributes["text"] != want {
		t.Errorf("arrived: %+v, %v", records, err)
	}
	if lost.Len() > 0 {
		t.Errorf("logged %s", lost.String())
	}
}
