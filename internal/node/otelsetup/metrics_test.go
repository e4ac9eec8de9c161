package otelsetup

import (
	"bytes"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"go.opentelemetry.io/otel"
	lognoop "go.opentelemetry.io/otel/log/noop"
	"go.opentelemetry.io/otel/metric"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/tandem-actors/tandem/internal/testkit/otlpsink"
)

// forget uninstalls the providers that Start has installed.
func forget() {
	otel.SetTracerProvider(noop.NewTracerProvider())
	otel.SetMeterProvider(metricnoop.NewMeterProvider())
	otel.SetLoggerProvider(lognoop.NewLoggerProvider())
}

// measure records one duration in the trace of a span, and logs it.
func measure(t *testing.T, log *slog.Logger) {
	t.Helper()
	h, err := otel.Meter("test").Float64Histogram("test.duration", metric.WithUnit("s"), metric.WithExplicitBucketBoundaries(.1, 1))
	if err != nil {
		t.Fatal(err)
	}
	ctx, span := otel.Tracer("test").Start(t.Context(), "work")
	defer span.End()
	h.Record(ctx, .5)
	log.DebugContext(ctx, "hidden")
	log.With(slog.Int("n", 1)).InfoContext(ctx, "measured")
}

// Shutdown exports the last measurements and logs, with exponential histograms and trace ids.
func TestStart_sendsMetricsAndLogs(t *testing.T) {
	extendFlushTime(t)
	sink, err := otlpsink.Start()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sink.Close() }()
	setenv(t, append(sink.EnvOfAll(), "OTEL_METRIC_EXPORT_INTERVAL=", "OTEL_BLRP_SCHEDULE_DELAY=")...)
	var console bytes.Buffer
	log := slog.New(slog.NewTextHandler(&console, nil))
	shutdown, err := Start(t.Context(), "test", log)
	if err != nil {
		t.Fatal(err)
	}
	defer forget()
	measure(t, Logger(log))
	shutdown(t.Context())
	found := false
	series, err := sink.WaitForSeries(t.Context(), func([]otlpsink.Series) bool { return true })
	for _, s := range series {
		if s.Name == "test.duration" {
			found = s.Value == 1 && s.Exponential && s.Unit == "s" && len(s.Exemplars) == 1 && s.Service == "test"
		}
	}
	if !found || err != nil {
		t.Errorf("no exponential test.duration with a trace among %v, %v", series, err)
	}
	records, err := sink.WaitForRecords(t.Context(), func([]otlpsink.Record) bool { return true })
	if err != nil || len(records) != 1 || records[0].Message != "measured" || len(records[0].TraceID) != 32 || records[0].Attributes["n"] != int64(1) {
		t.Errorf("records = %+v, %v, want one, with its trace", records, err)
	}
	if !bytes.Contains(console.Bytes(), []byte("measured")) || bytes.Contains(console.Bytes(), []byte("hidden")) {
		t.Errorf("on the console: %s", console.String())
	}
}

// The page exists by default unless the environment disables it, and Prometheus's own parser accepts it.
func TestStartPaged_showsMetrics(t *testing.T) {
	for _, off := range []string{"OTEL_SDK_DISABLED=true", "OTEL_METRICS_EXPORTER=none"} {
		setenv(t, off)
		page, shutdown, err := StartPaged(t.Context(), "test", slog.New(slog.DiscardHandler), true)
		if err != nil || page != nil {
			t.Errorf("%s: page %v, %v", off, page, err)
		}
		shutdown(t.Context())
	}
	setenv(t)
	log := slog.New(slog.DiscardHandler)
	page, shutdown, err := StartPaged(t.Context(), "test", log, true)
	if err != nil {
		t.Fatal(err)
	}
	defer forget()
	defer shutdown(t.Context())
	if Logger(log) != log {
		t.Error("logs go somewhere, though nobody asked for them")
	}
	measure(t, log)
	w := httptest.NewRecorder()
	page.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(w.Body)
	if err != nil {
		t.Fatal(err)
	}
	f := families["test_duration_seconds"]
	if f == nil || len(f.GetMetric()) != 1 || len(f.GetMetric()[0].GetHistogram().GetBucket()) != 3 {
		t.Errorf("test_duration_seconds = %v, want a histogram of 3 buckets", f)
	}
	if families["go_memory_used_bytes"] == nil {
		t.Error("nothing of the Go runtime")
	}
}

// A collector that accepts connections and never answers does not delay the exit.
func TestStart_metricsEndInTime(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	setenv(t, "OTEL_EXPORTER_OTLP_METRICS_ENDPOINT=http://"+l.Addr().String())
	p, err := build(t.Context(), "test", false, nil, fails(t))
	if err != nil {
		t.Fatal(err)
	}
	start := time.Now()
	if err := p.shutdown(t.Context()); err == nil {
		t.Error("shutdown lost metrics without an error")
	}
	if took := time.Since(start); took < flushTime || took > 20*flushTime {
		t.Errorf("shutdown took %v, want a second", took)
	}
}
