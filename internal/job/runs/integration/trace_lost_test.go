package integration_test

import (
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestTraceOf_outlastsTheCrashOfTheNode(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		m := f.add("a")
		span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{7}, SpanID: trace.SpanID{1}, TraceFlags: trace.FlagsSampled})
		spec := jobSpec(longJob)
		spec.AtMostOnce = true
		run, err := f.Starter().Queue(trace.ContextWithSpanContext(f.as("alice"), span), "farm", spec)
		f.cluster.check(err)
		time.Sleep(3 * time.Second)
		f.cluster.Kill(m.node)
		f.cluster.ReportGone(m.node)
		time.Sleep(time.Minute)
		record, err := f.Record(f.Context(), f.current(run))
		f.cluster.check(err)
		if got := runs.TraceOf(&record); record.Run.State != journal.RunLost || got != (journal.TraceID{7}) {
			f.Errorf("the run is %s with the trace %v, want it lost with that of its client", record.Run.State, got)
		}
	})
}
