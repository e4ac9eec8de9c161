package job

import (
	"errors"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/value"
)

// An End says how a job has ended.
type End struct {
	// Err is nil if the work has returned a result, its program has ended by itself, or its run has started.
	Err  error
	Code Code // The kind of Err, or "".
	// MayHaveBegun is false only if it is certain that nothing has run. The job can then be sent again.
	MayHaveBegun bool

	Result value.Undecoded // Of a function or a task.
	CBOR   value.CBOR      // In place of Result, for OnlyCBOR.
	Exit   *Exit           // In place of Result, for a program. A status other than 0 is no error.
	Answer error           // What the actor has sent in place of a result. Err may add the caller's own cancel to it.
	Stack  string          // The stack trace that the work has reported with its failure, or when it was canceled.
	Output []byte          // The last 8 KiB that a function has printed, if it has failed.

	Spec    Spec              // That of the last attempt.
	Actor   identity.ActorID  // The actor that has taken the work; zero unless MayHaveBegun.
	Context identity.UUID     // The id of that attempt, unless it has started a run; zero unless MayHaveBegun.
	Span    trace.SpanContext // One in the trace of a job that has Err or Exit; zero if there is none.

	// IsParentCanceled says that the job which has sent the request was canceled or has failed.
	// ParentOwner has started that job.
	IsParentCanceled bool
	ParentOwner      string
}

// JSON returns the result of a function or a task. It is called once.
func (e *End) JSON() (value.JSON, error) { return toJSON(e.Result.JSON, "result", e.Spec.Endpoint) }

// conclude completes the outcome of the job with its final error, which may be nil. If nothing ran, the context id of
// the refused attempt is dropped, because it names no work.
func (r *runner) conclude(err error) End {
	if !r.end.MayHaveBegun {
		r.end.Context = identity.UUID{}
	}
	r.end.setError(err)
	return r.end
}

// Ended returns the end of a job that was passed on to a queue with spec, and not run by this package.
func Ended(spec Spec, err error, mayHaveBegun bool) End {
	e := End{Spec: spec, MayHaveBegun: mayHaveBegun}
	e.setError(err)
	return e
}

// setError stores err and its code in e, unless err is nil. If the work's own code failed or rejected its input, e also
// gets the remote stack trace, unless it has one.
func (e *End) setError(err error) {
	if err == nil {
		return
	}
	// CodeOf classifies a remote error as a refusal only if it comes from the actor passed to it. An error from any
	// other actor stems from a call that the work made, and is a failure of the work. If nothing ran, the error is a
	// refusal whoever sent it, because a node or the manager of runs may refuse on the actor's behalf.
	blamed := e.Actor
	remote, isRemote := errors.AsType[*cluster.RemoteError](err)
	if isRemote && !e.MayHaveBegun {
		blamed = remote.Source
	}
	e.Err = err
	e.Code = CodeOf(err, blamed)
	showsStack := e.Code == CodeFailed || e.Code == CodeBadRequest
	if isRemote && showsStack && e.Stack == "" {
		e.Stack = remote.Stack
	}
}

// IsRefusal reports whether err proves that nothing ran. err is the error of a request for the work in spec, and p is
// the handle of the actor that it was sent to.
func IsRefusal(p *cluster.Portal, spec *Spec, err error) bool {
	// A cancel proves nothing, even if its cause looks like a refusal.
	if err == nil || errors.As(err, new(*cluster.Canceled)) {
		return false
	}
	// Errors from Refuse and Uncertain state the answer themselves.
	if own, ok := errors.AsType[*codedError](err); ok {
		return own.isRefusal
	}
	// The actor or its node turned the request away, for example because it is busy or lacks the endpoint.
	for _, why := range refusalErrors {
		if p.Refused(err, why) {
			return true
		}
	}
	// A bad argument and a denied permission are detected before the work starts. But if they come from another actor,
	// or name another endpoint, they belong to a call that the running work made.
	remote, isRemote := errors.AsType[*cluster.RemoteError](err)
	if isRemote && !remote.Source.Equal(p.ID()) {
		return false
	}
	if bad, ok := errors.AsType[*cluster.BadMessage](err); ok {
		return bad.What == "argument" && bad.Endpoint == spec.Wanted()
	}
	if isRemote {
		return remote.Type == TypeNotAllowed
	}
	// These local errors mean that the request was not sent. If a link was lost, however, it may have arrived.
	isUnsent := errors.As(err, new(*cluster.TooLarge)) || errors.Is(err, cluster.ErrUnreachable)
	return isUnsent && !errors.As(err, new(*cluster.LinkLost))
}

// refusalErrors are the errors with which a node or an endpoint can refuse work.
var refusalErrors = []error{cluster.ErrBusy, cluster.ErrDraining, cluster.ErrNotFound, cluster.ErrNoEndpoint, cluster.ErrWrongKind}

// Refuse marks err, of which the caller knows that nothing has run, as a refusal. If code is empty, that of err counts.
func Refuse(code Code, err error) error { return &codedError{code: code, isRefusal: true, err: err} }

// Uncertain marks err as an error after which the work may have begun, whatever err wraps.
func Uncertain(err error) error { return &codedError{code: CodeLinkLost, err: err} }

// A codedError is an error of this node that knows its code, and whether it is a refusal.
type codedError struct {
	code      Code
	isRefusal bool
	err       error
}

func (e *codedError) Error() string { return e.err.Error() }

// Unwrap returns the error without its code.
func (e *codedError) Unwrap() error { return e.err }
