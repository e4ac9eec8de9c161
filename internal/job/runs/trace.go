package runs

import (
	"encoding/json"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/internal/journal"
)

// The id of a run's trace is among the options of its record. Unlike the details, these pass from each state of the run
// to the next, also to an end that its node could not report.

// SetTrace notes in record that its work belongs to the trace of span. It does nothing unless that trace is sampled,
// because no viewer would find it.
func SetTrace(record *journal.RunRecord, span trace.SpanContext) {
	if !span.IsSampled() || !span.HasTraceID() {
		return
	}
	// Arguments without options say that these were too large. With new ones, a rerun would get wrong settings.
	if record.Options == nil && !record.NoArgs {
		return
	}
	var o options
	_ = json.Unmarshal(record.Options, &o) // A record without arguments has none.
	o.Trace = journal.TraceID(span.TraceID())
	record.Options, _ = json.Marshal(o) // All of its types can be encoded.
}

// TraceOf returns the trace of a run, an attempt or a failed call. It is zero if the record names none.
func TraceOf(record *journal.RunRecord) journal.TraceID {
	var o options
	if json.Unmarshal(record.Options, &o) != nil {
		return journal.TraceID{}
	}
	return o.Trace
}
