package runs

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/tagged"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/journal"
)

// How many bytes are kept of the text of an error, and of its stack trace.
const (
	// Limit (history): Message and stack trace of a failed run: {bytes} and {maxStack bytes}. The middle is left out.
	maxText  = 8 << 10
	maxStack = 32 << 10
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
	stack := tagged.ShowTrace(e.Stack)
	if e.Source == "" {
		return stack
	}
	return strings.TrimLeft(fmt.Sprintf("%s\n%s from %s\n", strings.TrimRight(stack, "\n"), cmp.Or(e.ErrorType, "error"), e.Source), "\n")
}

// setOutcome fills in the outcome of work that has ended with err. It returns the id of its cancel, if any.
func (e *End) setOutcome(err error) (wave identity.UUID) {
	r := &e.Run
	remote, isRemote := errors.AsType[*cluster.RemoteError](err)
	_, isLost := errors.AsType[*cluster.LinkLost](err)
	_, isLate := errors.AsType[timeoutError](err)
	if e.Exit != nil {
		r.Exit = new(int(e.Exit.Status))
	}
	switch c, _ := fault.Cancellation(err); {
	case err == nil && e.Exit != nil && e.Exit.Status != 0:
		r.State, r.Reason = journal.RunFailed, fmt.Sprintf("exit status %d", e.Exit.Status)
	case err == nil && e.Exit != nil: // The program has succeeded, possibly with a warning.
		r.State, r.Reason = journal.RunOK, e.Exit.Warning()
	case err == nil:
		r.State = journal.RunOK
	case isLate:
		// This comes before the cancel, because a timeout also cancels the work.
		r.State, r.Reason = journal.RunDeadline, err.Error()
	case c != nil:
		first := c.Origin() // Name who began the cancel, not who passed it on.
		r.State = journal.RunCanceled
		r.Canceller = first.Canceller
		r.Reason = first.Reason()
		wave = c.Wave
	case isRemote:
		r.State, r.Reason = journal.RunFailed, err.Error()
		e.Source = remote.Source.String()
		e.ErrorType = remote.Type
		e.Stack = job.CutMiddle(remote.Stack, maxStack)
	case isLost:
		r.State, r.Reason = journal.RunLost, err.Error()
	default:
		r.State, r.Reason = journal.RunFailed, err.Error()
	}
	r.Reason = job.CutMiddle(r.Reason, maxText)
	return wave
}
