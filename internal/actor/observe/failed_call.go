package observe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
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

// A callLimiter is a [calls.Limiter] with its lock.
type callLimiter struct {
	mu      sync.Mutex
	limiter calls.Limiter
}

// AdmitCall reports whether a call that has failed with err may get a record. If not, it counts as dropped. That spares
// a program whose errors are ordinary answers the cost of records that the history could not store.
func (o *Observer) AdmitCall(call *journal.Run, err error) bool {
	f := calls.Failure{Actor: call.Actor.Name, Endpoint: call.Endpoint, State: call.State}
	if remote, ok := errors.AsType[*fault.RemoteError](err); ok {
		f.ErrorType = remote.Type
	}
	o.failed.mu.Lock()
	isAllowed := o.failed.limiter.Allow(f, call.Ended)
	o.failed.mu.Unlock()
	if !isAllowed {
		o.Journal.DropCall()
	}
	return isAllowed
}

// HideCalls keeps the details of failed calls from and to the node out of the history. It must be called before the node
// connects.
func (o *Observer) HideCalls() {
	o.isPrivate = true
	o.Journal.AddPrivate(func(identity.ActorID) bool { return true })
}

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
		if o.isPrivate {
			r.Run.Reason = calls.PrivateReason
			d.Stack, d.Message = "", ""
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
	o.Journal.ReportCall(r)
}
