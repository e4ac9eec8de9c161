package pool

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/logging"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// inTrace returns a ctx in a trace whose id begins with the byte id.
func (s *fixture) inTrace(id byte) context.Context {
	state, _ := trace.ParseTraceState("a=1,b=2")
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{id}, SpanID: trace.SpanID{1}, TraceState: state})
	return trace.ContextWithSpanContext(s.ctx(), span)
}

func TestTrace_reachesNodeJSAndTheRecordsOfFailures(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	var log testkit.Log
	s := openWithLog(t, nodeJS(t), logging.New(&log, slog.LevelInfo))
	if got, err := cluster.Func[any, string]("tracestate").Call(s.inTrace(1), s.to, nil); got != "a=1,b=2" {
		t.Errorf("the job has the tracestate %q, %v", got, err)
	}
	for i, tt := range []struct{ endpoint, record string }{
		{"fail", `"job failed".*"trace_id":"02`},
		{"die", `"worker failed".*"trace_id":"03`},
	} {
		if _, err := cluster.Func[any, any](tt.endpoint).Call(s.inTrace(byte(2+i)), s.to, nil); err == nil {
			t.Errorf("%s has succeeded", tt.endpoint)
		}
		record := regexp.MustCompile(tt.record)
		s.await(tt.record, func() bool { return record.MatchString(log.String()) })
	}
}

// A forked worker lacks the exit hooks of its import, among them that of OpenTelemetry.
func TestTrace_aForkedWorkerExportsItsLastSpans(t *testing.T) {
	t.Parallel()
	cfg := forked(t, `from types import SimpleNamespace
provider = SimpleNamespace(force_flush=lambda: os.mkdir(f"spans-{os.getpid()}"))
sys.modules["opentelemetry.trace"] = SimpleNamespace(get_tracer_provider=lambda: provider)`)
	cfg.Recycle.Jobs, cfg.Ladder.Ask = 1, patience
	s := open(t, cfg)
	spans := filepath.Join(cfg.Dir, "spans-"+s.eval("os.getpid()"))
	s.await("the export", func() bool {
		_, err := os.Stat(spans)
		return err == nil
	})
}
