//go:build unix

package e2e_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// backend returns a command of what e2e/backends.sh builds, or skips the test.
func backend(t *testing.T, name string, args ...string) *exec.Cmd {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(cache, "tandem", "bin", name)
	if _, err := os.Stat(path); err != nil {
		t.Skipf("no %s: build it with e2e/backends.sh", path)
	}
	return exec.Command(path, args...)
}

// The configurations of Jaeger, which keeps traces in memory, and of a collector that
// passes them on to it.
const (
	jaegerConfig = `yaml:
service:
  extensions: [jaeger_storage, jaeger_query]
  telemetry: {metrics: {level: none}, logs: {level: error}}
  pipelines: {traces: {receivers: [otlp], exporters: [jaeger_storage_exporter]}}
extensions:
  jaeger_storage: {backends: {memory: {memory: {max_traces: 1000}}}}
  jaeger_query: {storage: {traces: memory}, http: {endpoint: %q}, grpc: {endpoint: %q}}
receivers: {otlp: {protocols: {http: {endpoint: %q}}}}
exporters: {jaeger_storage_exporter: {trace_storage: memory}}
`
	collectorConfig = `yaml:
service:
  telemetry: {metrics: {level: none}, logs: {level: error}}
  pipelines: {traces: {receivers: [otlp], processors: [batch], exporters: [otlp_http]}}
receivers: {otlp: {protocols: {http: {endpoint: %q}}}}
processors: {batch: {timeout: 100ms}}
exporters: {otlp_http: {endpoint: "http://%s"}}
`
)

// A jaeger is a running Jaeger behind a running OpenTelemetry Collector.
type jaeger struct {
	*testing.T
	query, collector string // URLs.
}

func startJaeger(t *testing.T) *jaeger {
	t.Helper()
	query := testkit.FreeAddr(t)
	store := testkit.FreeAddr(t)
	receive := testkit.FreeAddr(t)
	there := backend(t, "jaeger", "--config", fmt.Sprintf(jaegerConfig, query, testkit.FreeAddr(t), store))
	between := backend(t, "otelcol", "--config", fmt.Sprintf(collectorConfig, receive, store))
	launch(t, nil, there)
	launch(t, nil, between)
	for _, addr := range []string{query, store, receive} {
		testkit.Eventually(t, "an answer at "+addr, func() bool {
			c, err := net.Dial("tcp", addr)
			return err == nil && c.Close() == nil
		})
	}
	return &jaeger{t, "http://" + query, "http://" + receive}
}

// get decodes what Jaeger answers, and reports whether there is anything.
func (j *jaeger) get(into any, path string, query url.Values) bool {
	j.Helper()
	resp, err := http.Get(j.query + path + "?" + query.Encode())
	if err != nil {
		j.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode == http.StatusOK {
		err = json.Unmarshal(body, into)
	}
	if err != nil || resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusNotFound {
		j.Fatalf("%s: %s, %v: %.2000s", path, resp.Status, err, body)
	}
	return resp.StatusCode == http.StatusOK
}

// A stored is a trace as Jaeger returns it.
type stored struct {
	Result struct {
		ResourceSpans []struct {
			ScopeSpans []struct{ Spans []storedSpan }
		}
	}
}

type storedSpan struct {
	Name       string
	Attributes attributes
	Links      []struct {
		SpanID     string
		Attributes attributes
	}
}

type attributes []struct {
	Key   string
	Value struct{ StringValue string }
}

func (a attributes) get(key string) string {
	for _, kv := range a {
		if kv.Key == key {
			return kv.Value.StringValue
		}
	}
	return ""
}

// D-06, through real back ends, while nothing else is sampled: the id of a cancel finds
// its whole trace, with who asked, why, and links to the work that it ended.
func TestBackends_D06_aCancelIsFoundByItsID(t *testing.T) {
	t.Parallel()
	j := startJaeger(t)
	s := begin(t, []string{
		"OTEL_SDK_DISABLED=false", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=" + j.collector + "/v1/traces", "OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf",
		"OTEL_BSP_SCHEDULE_DELAY=100", "OTEL_TRACES_SAMPLER=parentbased_traceidratio", "OTEL_TRACES_SAMPLER_ARG=0",
	})
	s.cancel()
	wave := s.of.Wave.String()
	testkit.Eventually(t, "the trace in Jaeger", func() bool {
		var found struct{ Data []struct{ TraceID string } }
		j.get(&found, "/api/traces", url.Values{"service": {"b"}, "tags": {`{"tandem.cancel.id":"` + wave + `"}`}})
		return len(found.Data) == 1 && found.Data[0].TraceID == s.of.Trace.String()
	})
	var applies []storedSpan
	testkit.Eventually(t, "all spans in Jaeger", func() bool {
		var trace stored
		applies = nil
		if !j.get(&trace, "/api/v3/traces/"+s.of.Trace.String(), nil) {
			return false
		}
		for _, resource := range trace.Result.ResourceSpans {
			for _, scope := range resource.ScopeSpans {
				for _, span := range scope.Spans {
					if span.Attributes.get("tandem.cancel.id") != wave {
						t.Errorf("%s is no part of the cancel: %v", span.Name, span.Attributes)
					}
					if span.Name == "cancel apply" {
						applies = append(applies, span)
					}
				}
			}
		}
		return len(applies) >= s.told()
	})
	for _, span := range applies {
		inContext := span.Attributes.get("tandem.context.id") != ""
		if inContext != (len(span.Links) == 1) || inContext && span.Links[0].Attributes.get("tandem.link.role") != "victim" {
			t.Errorf("%v has links %+v", span.Attributes, span.Links)
		}
		if by := span.Attributes.get("tandem.cancel.canceller"); by != "alice" && span.Attributes.get("tandem.cancel.cause") != "canceled by alice: over budget" {
			t.Errorf("%v does not say who began it", span.Attributes)
		}
	}
}
