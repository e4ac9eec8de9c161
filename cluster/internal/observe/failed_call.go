package observe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/work"
	"github.com/tandem-actors/tandem/journal"
)

// callDetails has the fields of Details in package runs that a Go error fills.
type callDetails struct {
	Source    string `json:"source,omitempty"`
	ErrorType string `json:"error_type,omitempty"`
	Stack     string `json:"stack,omitempty"`
	Message   string `json:"message,omitempty"`
}

const (
	// Limit (history): Message and stack trace of a failed call of Go code: {} and {maxStack} characters. Their ends are
	// left out.
	maxMessage = 4000
	maxStack   = 10000
	maxReason  = 1 << 10 // How many bytes of a reason the journal keeps.
)

// ReportCall sends the history the record of a call in ctx that has failed with err. The record has no arguments. t is nil
// if the call had no context. ReportCall does not wait.
func (o *Observer) ReportCall(ctx context.Context, t *Trail, call *journal.Run, err error) {
	r := &journal.RunRecord{Run: *call, NoArgs: true}
	if call.State == journal.RunFailed {
		d := callDetails{ErrorType: errorType(err)}
		if remote, ok := errors.AsType[*fault.RemoteError](err); ok {
			d.Source, d.Stack = remote.Source.String(), fmt.Sprintf("%.*s", maxStack, remote.Stack)
		}
		if len(call.Reason) > maxReason {
			d.Message = fmt.Sprintf("%.*s", maxMessage, call.Reason)
		}
		r.Details = must.Get(json.Marshal(d))
	}
	span := trace.SpanContextFromContext(ctx)
	if t != nil && t.span != nil {
		span = t.span.SpanContext()
	}
	if span.IsSampled() {
		r.Options = []byte(`{"trace":"` + span.TraceID().String() + `"}`)
	}
	work.ReportCall(o.Journal, r)
}
