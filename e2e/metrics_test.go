//go:build unix

package e2e_test

import (
	"bufio"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/tandem-actors/tandem/internal/testkit/otlpsink"
)

// A node sends what it measures and logs to where its environment says, and shows it to
// Prometheus.
func TestNode_isMeasured(t *testing.T) {
	t.Parallel()
	sink, err := otlpsink.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = sink.Close() })
	l := localWith(t, sink.EnvOfAll(), "--config", sample)
	resp := l.post("/v1/actors/sort/run", `{"stdin": "b\na\n"}`)
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		t.Fatal(err)
	}
	resp = l.post("/v1/actors/countdown/run", `{"args": ["1000"]}`)
	for lines := bufio.NewScanner(resp.Body); lines.Scan() && !strings.Contains(lines.Text(), `"value":"1000"`); {
	}
	_ = resp.Body.Close()

	_, err = sink.WaitForSeries(soon(t), func(all []otlpsink.Series) bool {
		has := func(name, key, value string) bool {
			return slices.ContainsFunc(all, func(s otlpsink.Series) bool {
				return s.Name == name && s.Service == "node" && s.Value > 0 && (key == "" || s.Attributes[key] == value)
			})
		}
		hasQueue := slices.ContainsFunc(all, func(s otlpsink.Series) bool { return s.Name == "tandem.queue.dispatcher" && s.Service == "registrar" })
		return hasQueue && has("tandem.task.duration", "tandem.actor.kind", "sort") && has("tandem.task.duration", "tandem.task.outcome", "canceled") &&
			has("tandem.context.open.duration", "tandem.task.outcome", "ok") && has("tandem.stream.messages", "tandem.stream.direction", "sent") &&
			has("tandem.worker.kill.duration", "", "") && has("tandem.worker.jobs", "tandem.job.result", "accepted") && has("go.goroutine.count", "", "")
	})
	if err != nil {
		t.Error(err)
	}
	_, err = sink.WaitForRecords(soon(t), func(all []otlpsink.Record) bool {
		return slices.ContainsFunc(all, func(r otlpsink.Record) bool {
			return r.Message == "context canceled" && r.Attributes["actor"] == "countdown" && len(r.TraceID) == 32
		})
	})
	if err != nil {
		t.Error(err)
	}

	req, err := http.NewRequestWithContext(soon(t), http.MethodGet, l.gateway+"/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	page, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer page.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(page.Body)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"tandem_context_open_duration_seconds", "tandem_stream_messages_total", "tandem_workers", "target_info"} {
		if families[name] == nil {
			t.Errorf("no %s among %d metrics", name, len(families))
		}
	}
	if f := families["tandem_context_open_duration_seconds"]; f != nil && len(f.GetMetric()[0].GetHistogram().GetBucket()) != 17 {
		t.Errorf("%v has not 17 buckets", f)
	}
}

// Each command that runs a registrar beside its nodes has to give it the exporter.
func TestSupervised_isMeasured(t *testing.T) {
	t.Parallel()
	sink, err := otlpsink.Start()
	succeed(t, err)
	t.Cleanup(func() { _ = sink.Close() })
	_, _, stdout := startSupervised(t, sink.EnvOfAll(), `exec "$@"`, `{"pools":{}}`)
	gatewayIn(t, stdout)
	for _, name := range []string{"tandem.queue.dispatcher", "tandem.nats.disconnected"} {
		if _, err := sink.WaitForSeries(soon(t), func(all []otlpsink.Series) bool {
			return slices.ContainsFunc(all, func(s otlpsink.Series) bool { return s.Name == name })
		}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
