// Package otlpsink is a receiver of traces, metrics and logs for tests: programs under
// test export to it over OTLP/HTTP on loopback, and the test asks what arrived.
package otlpsink

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	logs "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	metrics "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"
)

// maxBody bounds one export, unpacked; a longer one is refused with status 413.
const maxBody = 16 << 20

// maxKept bounds how many spans, series and records a Sink keeps, of each; more are
// refused with status 507.
const maxKept = 1 << 18

// A Sink receives traces, metrics and logs, and keeps them. It is safe for concurrent use.
type Sink struct {
	url    string
	server *http.Server
	wg     sync.WaitGroup

	mu      sync.Mutex // guards what follows
	spans   []Span
	series  map[string]Series // the latest of each
	records []Record
	changed chan struct{} // closed and replaced at each export
}

// Start starts a Sink on a free port of loopback.
func Start() (*Sink, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("start OTLP sink: %w", err)
	}
	s := &Sink{url: "http://" + l.Addr().String(), series: make(map[string]Series), changed: make(chan struct{})}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/traces", func(w http.ResponseWriter, r *http.Request) {
		var req collector.ExportTraceServiceRequest
		s.receive(w, r, &req, func() bool {
			s.spans = append(s.spans, convert(req.GetResourceSpans())...)
			return len(s.spans) <= maxKept
		})
	})
	mux.HandleFunc("POST /v1/metrics", func(w http.ResponseWriter, r *http.Request) {
		var req metrics.ExportMetricsServiceRequest
		s.receive(w, r, &req, func() bool {
			keepSeries(s.series, req.GetResourceMetrics())
			return len(s.series) <= maxKept
		})
	})
	mux.HandleFunc("POST /v1/logs", func(w http.ResponseWriter, r *http.Request) {
		var req logs.ExportLogsServiceRequest
		s.receive(w, r, &req, func() bool {
			s.records = append(s.records, convertLogs(req.GetResourceLogs())...)
			return len(s.records) <= maxKept
		})
	})
	s.server = &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	s.wg.Go(func() { _ = s.server.Serve(l) }) // Ends when Close closes the server.
	return s, nil
}

// URL returns the base URL, as OTEL_EXPORTER_OTLP_ENDPOINT wants it.
func (s *Sink) URL() string { return s.url }

// Env returns the environment that makes a program export all its spans to s, soon after they end. It exports no
// metrics or logs.
func (s *Sink) Env() []string {
	return []string{
		"OTEL_SDK_DISABLED=false",
		"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=" + s.url + "/v1/traces",
		"OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf",
		"OTEL_TRACES_SAMPLER=always_on",
		"OTEL_BSP_SCHEDULE_DELAY=100",
	}
}

// EnvOfAll returns the environment that makes a program export its metrics and logs
// here, too.
func (s *Sink) EnvOfAll() []string {
	return append(s.Env(),
		"OTEL_EXPORTER_OTLP_METRICS_ENDPOINT="+s.url+"/v1/metrics",
		"OTEL_EXPORTER_OTLP_LOGS_ENDPOINT="+s.url+"/v1/logs",
		"OTEL_METRIC_EXPORT_INTERVAL=100",
		"OTEL_BLRP_SCHEDULE_DELAY=100",
	)
}

// Close stops the Sink and waits for it; what it kept stays readable. It may
// be called twice.
func (s *Sink) Close() error {
	err := s.server.Close()
	s.wg.Wait()
	return err
}

// Spans returns what arrived so far, in order of arrival. The caller must not
// change the attributes.
func (s *Sink) Spans() []Span {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.spans)
}

// WaitFor waits until done returns true for the spans received so far, and returns them. If ctx is done first, the
// error lists their names.
func (s *Sink) WaitFor(ctx context.Context, done func([]Span) bool) ([]Span, error) {
	return wait(ctx, s, "spans", func() []Span { return slices.Clone(s.spans) }, done, func(span Span) string { return span.Service + ": " + span.Name })
}

// WaitForSeries waits until done returns true for the latest value of each metric series, and returns them.
func (s *Sink) WaitForSeries(ctx context.Context, done func([]Series) bool) ([]Series, error) {
	return wait(ctx, s, "metrics", func() []Series { return slices.Collect(maps.Values(s.series)) }, done, Series.String)
}

// WaitForRecords waits until done returns true for the log records received so far, and returns them.
func (s *Sink) WaitForRecords(ctx context.Context, done func([]Record) bool) ([]Record, error) {
	return wait(ctx, s, "logs", func() []Record { return slices.Clone(s.records) }, done, func(r Record) string { return r.Service + ": " + r.Message })
}

func wait[T any](ctx context.Context, s *Sink, what string, get func() []T, done func([]T) bool, name func(T) string) ([]T, error) {
	for {
		s.mu.Lock()
		all, changed := get(), s.changed
		s.mu.Unlock()
		if done(all) {
			return all, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			names := make([]string, len(all))
			for i, v := range all {
				names[i] = name(v)
			}
			return all, fmt.Errorf("wait for %s: %w; got %d [%s]", what, context.Cause(ctx), len(all), strings.Join(names, ", "))
		}
	}
}

// receive decodes an export into msg, and calls keep with s.mu held. keep returns false if the sink is full.
func (s *Sink) receive(w http.ResponseWriter, r *http.Request, msg proto.Message, keep func() bool) {
	if t := r.Header.Get("Content-Type"); t != "application/x-protobuf" {
		http.Error(w, "want application/x-protobuf, got "+t, http.StatusUnsupportedMediaType)
		return
	}
	data, err := body(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if len(data) > maxBody {
		http.Error(w, "export too large", http.StatusRequestEntityTooLarge)
		return
	}
	if err := proto.Unmarshal(data, msg); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !keep() {
		http.Error(w, "sink is full", http.StatusInsufficientStorage)
		return
	}
	close(s.changed)
	s.changed = make(chan struct{})
	w.Header().Set("Content-Type", "application/x-protobuf") // An empty response is an empty message.
}

// body reads at most one byte more than maxBody.
func body(r *http.Request) ([]byte, error) {
	var in io.Reader = r.Body
	switch enc := r.Header.Get("Content-Encoding"); enc {
	case "", "identity":
	case "gzip":
		z, err := gzip.NewReader(r.Body)
		if err != nil {
			return nil, fmt.Errorf("read gzip: %w", err)
		}
		in = z
	default:
		return nil, fmt.Errorf("unknown content encoding %q", enc)
	}
	return io.ReadAll(io.LimitReader(in, maxBody+1))
}
