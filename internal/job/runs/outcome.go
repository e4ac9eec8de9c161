package runs

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A Failure says why a run has failed.
type Failure struct {
	Type    string `json:"type,omitempty" doc:"The type of the error in the language of the worker, such as KeyError."`
	Message string `json:"message" doc:"The text of the error. Lists have only its start, as reason."`
	Source  string `json:"source,omitempty" doc:"The actor in which it arose, as name@node."`
	Stack   string `json:"stack,omitempty" doc:"The stack trace. A very long one lacks its middle."`
}

// Failure returns why the run has failed, or nil unless its state is [journal.RunFailed]. Only those who may read the
// run may see that.
func (e *End) Failure() *Failure {
	if e.Run.State != journal.RunFailed {
		return nil
	}
	return &Failure{Type: e.ErrorType, Message: e.Run.Reason, Source: e.Source, Stack: e.Stack}
}

// Trace returns the stack trace of the run for people, or "". For a failure, a last line has its type and its source.
func (e *End) Trace() string {
	// Drop the machine-readable copy of the exception that a trace may end with.
	stack := tagged.ShowTrace(e.Stack)
	// Source is the actor in which the error arose. Only a failure has one.
	if e.Source == "" {
		return stack
	}
	return strings.TrimLeft(fmt.Sprintf("%s\n%s from %s\n", strings.TrimRight(stack, "\n"), cmp.Or(e.ErrorType, "error"), e.Source), "\n")
}
