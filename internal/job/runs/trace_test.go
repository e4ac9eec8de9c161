package runs

import (
	"testing"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestTraceOf_isTheSampledTraceOfARunOrACall(t *testing.T) {
	t.Parallel()
	for flags, want := range map[trace.TraceFlags]journal.TraceID{0: {}, trace.FlagsSampled: {7}} {
		span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{7}, SpanID: trace.SpanID{1}, TraceFlags: flags})
		ctx := trace.ContextWithSpanContext(t.Context(), span)
		run := &(&Addition{Spec: job.Spec{Kill: true}}).Inline(ctx).Record
		NoteInput(run, job.Input{End: true})
		for name, record := range map[string]*journal.RunRecord{
			"run":         run,
			"private run": &(&Addition{IsPrivate: true}).Inline(ctx).Record,
			"call":        Call{Job: new(job.Job), Work: new(job.Work)}.record(journal.RunFailed, &job.End{Exit: &job.Exit{Status: 1}, Span: span}),
		} {
			if got := TraceOf(record); got != want {
				t.Errorf("%s: got %v, want %v", name, got, want)
			}
		}
		if spec, err := SpecOf(run, nil, false); err != nil || !spec.Kill {
			t.Errorf("SpecOf() = %+v, %v, want the options of the run", spec, err)
		}
		run.Options = nil
		SetTrace(run, span)
		if _, err := SpecOf(run, nil, false); err == nil {
			t.Error("a run whose options were not kept can be repeated")
		}
	}
}
