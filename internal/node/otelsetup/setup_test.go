package otelsetup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	sdklog "go.opentelemetry.io/otel/sdk/log"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/otlpsink"
	"github.com/tandem-actors/tandem/telemetry"
	"github.com/tandem-actors/tandem/telemetry/sampling"
)

// setenv clears all OTEL_ variables for the test and then sets pairs.
func setenv(t *testing.T, pairs ...string) {
	t.Helper()
	for _, kv := range os.Environ() {
		if name, _, _ := strings.Cut(kv, "="); strings.HasPrefix(name, "OTEL_") {
			t.Setenv(name, "") // An empty variable counts as unset.
		}
	}
	for _, kv := range pairs {
		name, value, _ := strings.Cut(kv, "=")
		t.Setenv(name, value)
	}
}

// extendFlushTime gives the export at shutdown ample time, for tests that check that everything arrives.
func extendFlushTime(t *testing.T) {
	before := flushTime
	flushTime = 20 * time.Second
	t.Cleanup(func() { flushTime = before })
}

// fails returns an environment whose warnings fail the test.
func fails(t *testing.T) *environment {
	return &environment{warn: func(err error) { t.Error(err) }}
}

func TestStart_installsOnlyWhatIsAskedFor(t *testing.T) {
	const endpoint = "OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:1"
	for _, c := range []struct {
		env                   []string
		traces, metrics, logs bool
	}{
		{nil, false, false, false},
		{[]string{"OTEL_SERVICE_NAME=x", "OTEL_TRACES_SAMPLER=always_on"}, false, false, false},
		{[]string{endpoint}, true, true, true},
		{[]string{endpoint, "OTEL_SDK_DISABLED=TRUE"}, false, false, false},
		{[]string{endpoint, "OTEL_SDK_DISABLED=no"}, true, true, true},
		{[]string{endpoint, "OTEL_METRICS_EXPORTER=none", "OTEL_LOGS_EXPORTER=none"}, true, false, false},
		{[]string{endpoint, "OTEL_TRACES_EXPORTER=none"}, false, true, true},
		{[]string{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://127.0.0.1:1/v1/traces"}, true, false, false},
		{[]string{"OTEL_EXPORTER_OTLP_METRICS_ENDPOINT=http://127.0.0.1:1/v1/metrics"}, false, true, false},
		{[]string{"OTEL_EXPORTER_OTLP_LOGS_ENDPOINT=http://127.0.0.1:1/v1/logs"}, false, false, true},
		{[]string{"OTEL_TRACES_EXPORTER=otlp"}, true, false, false},
	} {
		t.Run(strings.Join(c.env, " "), func(t *testing.T) {
			setenv(t, append(c.env, "OTEL_EXPORTER_OTLP_TIMEOUT=50")...)
			p, err := build(t.Context(), "test", false, nil, fails(t))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = p.shutdown(t.Context()) }()
			if p.traces != nil != c.traces || p.metrics != nil != c.metrics || p.logs != nil != c.logs {
				t.Errorf("traces %v, metrics %v, logs %v, want %v %v %v",
					p.traces != nil, p.metrics != nil, p.logs != nil, c.traces, c.metrics, c.logs)
			}
		})
	}
}

// Child processes see the original variables. Some programs distinguish an empty variable from an unset one.
func TestStart_leavesVariablesUnset(t *testing.T) {
	extendFlushTime(t)
	sink, err := otlpsink.Start()
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	unset := []string{"OTEL_TRACES_EXPORTER", "OTEL_METRICS_EXPORTER", "OTEL_LOGS_EXPORTER"}
	setenv(t, "OTEL_EXPORTER_OTLP_ENDPOINT="+sink.URL(), "OTEL_EXPORTER_OTLP_PROTOCOL=http/json")
	for _, name := range unset {
		t.Setenv(name, "") // The end of the test restores it.
		if err := os.Unsetenv(name); err != nil {
			t.Fatal(err)
		}
	}
	var log testkit.Log
	shutdown, err := Start(t.Context(), "test", log.Logger())
	if err != nil {
		t.Fatal(err)
	}
	shutdown(t.Context())
	for _, name := range unset {
		if value, isSet := os.LookupEnv(name); isSet {
			t.Errorf("%s became %q", name, value)
		}
	}
	if value := os.Getenv("OTEL_EXPORTER_OTLP_PROTOCOL"); value != "http/json" {
		t.Errorf("the protocol became %q", value)
	}
}

// Platforms set variables for all their programs. Unknown values cause a warning, and the known ones still work.
func TestStart_goesOnWithWhatIsKnown(t *testing.T) {
	extendFlushTime(t)
	sink, err := otlpsink.Start()
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	_, port, err := net.SplitHostPort(taken.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	for _, wrong := range []string{
		"OTEL_PROPAGATORS=tracecontext,baggage,b3", "OTEL_TRACES_SAMPLER=parentbased_jaeger_remote", "OTEL_TRACES_SAMPLER_ARG=2", "OTEL_TRACES_SAMPLER_ARG=NaN",
		"OTEL_TRACES_EXPORTER=otlp,zipkin", "OTEL_METRICS_EXPORTER=prometheus", "OTEL_LOGS_EXPORTER=pigeon", "OTEL_EXPORTER_OTLP_PROTOCOL=http/json",
		"OTEL_RESOURCE_ATTRIBUTES=a",
	} {
		t.Run(wrong, func(t *testing.T) {
			name, _, _ := strings.Cut(wrong, "=")
			setenv(t, "OTEL_EXPORTER_OTLP_ENDPOINT="+sink.URL(), "OTEL_TRACES_SAMPLER=traceidratio", "OTEL_EXPORTER_PROMETHEUS_HOST=127.0.0.1", "OTEL_EXPORTER_PROMETHEUS_PORT="+port, wrong)
			var log testkit.Log
			shutdown, err := Start(t.Context(), "test", log.Logger())
			if err != nil {
				t.Fatal(err)
			}
			_, span := otel.Tracer("test").Start(t.Context(), wrong)
			span.End()
			shutdown(t.Context())
			if value := strings.TrimPrefix(wrong, name+"="); os.Getenv(name) != value {
				t.Errorf("the variable became %q", os.Getenv(name))
			}
			if text := log.String(); name != "OTEL_RESOURCE_ATTRIBUTES" && !strings.Contains(text, name) || strings.Count(text, "level=WARN") != 1 {
				t.Errorf("the log does not name the variable once: %s", text)
			}
			if !slices.ContainsFunc(sink.Spans(), func(s otlpsink.Span) bool { return s.Name == wrong }) {
				t.Error("the span did not arrive")
			}
		})
	}
}

func TestStart_exportsToTheEndpoint(t *testing.T) {
	extendFlushTime(t)
	sink, err := otlpsink.Start()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sink.Close() }()
	setenv(t, append(sink.Env(), "OTEL_RESOURCE_ATTRIBUTES=team=a")...)
	var log bytes.Buffer
	shutdown, err := Start(t.Context(), "test", slog.New(slog.NewTextHandler(&log, nil)), telemetry.KeyServiceInstance.String("n1"))
	if err != nil {
		t.Fatal(err)
	}
	defer otel.SetTracerProvider(noop.NewTracerProvider())
	_, span := otel.Tracer("test").Start(t.Context(), "work")
	span.End()
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	shutdown(canceled) // As after Ctrl-C.
	spans := sink.Spans()
	if len(spans) != 1 || spans[0].Name != "work" || spans[0].Service != "test" || spans[0].Instance != "n1" {
		t.Fatalf("arrived: %+v, want one span work of test, n1", spans)
	}
	resource := spans[0].Resource
	if resource["team"] != "a" || resource["process.pid"] != int64(os.Getpid()) {
		t.Errorf("resource = %v, want team and process.pid", resource)
	}
	if got := resource["service.version"]; got != release.Version {
		t.Errorf("service.version = %v, want %s", got, release.Version)
	}
	for key := range resource {
		if strings.Contains(key, "command") {
			t.Errorf("resource tells %s", key)
		}
	}
	shutdown(t.Context())
	if log.Len() > 0 {
		t.Errorf("logged %q, want nothing", log.String())
	}
}

func TestLongStart_shutdownIsBounded(t *testing.T) {
	testkit.Long(t)
	l, err := net.Listen("tcp", "127.0.0.1:0") // Accepts and never answers.
	if err != nil {
		t.Fatal(err)
	}
	lost := make(chan error, 1)
	defer otel.SetErrorHandler(&losses{log: slog.New(slog.DiscardHandler)})
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { lost <- err }))
	defer func() { // The SDK still tries; its end must not show up in other tests.
		_ = l.Close()
		<-lost
	}()
	setenv(t, "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://"+l.Addr().String())
	p, err := build(t.Context(), "test", false, nil, fails(t))
	if err != nil {
		t.Fatal(err)
	}
	_, span := p.traces.Tracer("test").Start(t.Context(), "lost")
	span.End()
	start := time.Now()
	if err := p.shutdown(t.Context()); err == nil {
		t.Error("shutdown lost a span without an error")
	}
	if took := time.Since(start); took > 5*flushTime {
		t.Errorf("shutdown took %v", took)
	}
}

// Without a collector, every export is lost, but the program does not fail.
func TestStart_deadCollectorIsOneWarning(t *testing.T) {
	setenv(t, "OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:1", "OTEL_LOGS_EXPORTER=none")
	var log bytes.Buffer
	shutdown, err := Start(t.Context(), "test", slog.New(slog.NewJSONHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	defer otel.SetTracerProvider(noop.NewTracerProvider())
	_, span := otel.Tracer("test").Start(t.Context(), "lost")
	span.End()
	shutdown(t.Context())
	var line struct{ Level, Msg, Error string }
	if err := json.Unmarshal(log.Bytes(), &line); err != nil {
		t.Fatalf("logged %q, want one line: %v", log.String(), err)
	}
	if line.Level != "WARN" || !strings.Contains(line.Error, "127.0.0.1:1") {
		t.Errorf("logged %+v, want a warning that names the address", line)
	}
}

func TestLosses_saidOnceAndThenOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		l := &losses{log: slog.New(slog.NewTextHandler(&log, nil))}
		for range 130 { // One per second.
			l.Handle(errors.New("refused"))
			time.Sleep(time.Second)
		}
		var times []string
		for line := range strings.Lines(log.String()) {
			_, n, _ := strings.Cut(strings.TrimSpace(line), "error=refused times=")
			times = append(times, n)
		}
		if want := []string{"1", "60", "60"}; !slices.Equal(times, want) {
			t.Errorf("lines say %q times, want %q:\n%s", times, want, log.String())
		}
	})
}

// Standard output is reserved for the output of the program.
func TestExporters_consoleIsStandardError(t *testing.T) {
	setenv(t, "OTEL_TRACES_EXPORTER=console", "OTEL_METRICS_EXPORTER=console", "OTEL_LOGS_EXPORTER=console")
	file, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	defer func(stderr *os.File) { os.Stderr = stderr }(os.Stderr)
	os.Stderr = file
	p, err := build(t.Context(), "test", false, nil, fails(t))
	if err != nil {
		t.Fatal(err)
	}
	_, span := p.traces.Tracer("test").Start(t.Context(), "a span")
	span.End()
	counter, err := p.metrics.Meter("test").Int64Counter("a_counter")
	if err != nil {
		t.Fatal(err)
	}
	counter.Add(t.Context(), 1)
	logs, err := logExporter(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(logs.Export(t.Context(), make([]sdklog.Record, 1)), p.shutdown(t.Context())); err != nil {
		t.Error(err)
	}
	text, err := os.ReadFile(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"a span", "a_counter", "SeverityText"} {
		if !bytes.Contains(text, []byte(want)) {
			t.Errorf("standard error lacks %q: %s", want, text)
		}
	}
}

func TestCancelSampler_alwaysRecordsTheWave(t *testing.T) {
	setenv(t, "OTEL_TRACES_SAMPLER=parentbased_traceidratio", "OTEL_TRACES_SAMPLER_ARG=0")
	sampler := samplerFromEnv(fails(t))
	tracer := sdktrace.NewTracerProvider(sdktrace.WithSampler(sampling.KeepCancels(sampler))).Tracer("test")
	ctx, work := tracer.Start(t.Context(), "work")
	if work.SpanContext().IsSampled() {
		t.Error("ratio 0 sampled ordinary work")
	}
	ctx, request := tracer.Start(ctx, telemetry.SpanCancelRequest, trace.WithAttributes(telemetry.KeyCancelID.String("c-1")))
	if !request.SpanContext().IsSampled() {
		t.Error("the request of a cancel was not sampled")
	}
	remote := telemetry.Extract(t.Context(), telemetry.Inject(ctx))
	_, apply := tracer.Start(remote, telemetry.SpanCancelApply, trace.WithAttributes(attribute.Int("x", 1), telemetry.KeyCancelID.String("c-1")))
	if !apply.SpanContext().IsSampled() || apply.SpanContext().TraceID() != request.SpanContext().TraceID() {
		t.Error("the wave is not one sampled trace")
	}
}

func TestSampler_fromEnv(t *testing.T) {
	for env, want := range map[string]string{
		"":                          "ParentBased{root:AlwaysOnSampler",
		"always_on":                 "AlwaysOnSampler",
		"ALWAYS_OFF":                "AlwaysOffSampler",
		"traceidratio":              "TraceIDRatioBased{0.25}",
		"parentbased_always_on":     "ParentBased{root:AlwaysOnSampler",
		"parentbased_always_off":    "ParentBased{root:AlwaysOffSampler",
		" parentbased_traceidratio": "ParentBased{root:TraceIDRatioBased{0.25}",
	} {
		setenv(t, "OTEL_TRACES_SAMPLER="+env, "OTEL_TRACES_SAMPLER_ARG=0.25")
		if s := samplerFromEnv(fails(t)); !strings.HasPrefix(s.Description(), want) {
			t.Errorf("OTEL_TRACES_SAMPLER=%q: %v, want %s", env, s, want)
		}
	}
}

func TestPropagators_fromEnv(t *testing.T) {
	for env, want := range map[string][]string{
		"":                      {"baggage", "traceparent", "tracestate"},
		"tracecontext":          {"traceparent", "tracestate"},
		"tracecontext, baggage": {"baggage", "traceparent", "tracestate"},
		"none":                  nil,
	} {
		setenv(t, "OTEL_PROPAGATORS="+env)
		got := propagators(fails(t)).Fields()
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("OTEL_PROPAGATORS=%q: fields %q, want %q", env, got, want)
		}
	}
}
