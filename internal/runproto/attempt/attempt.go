// Package attempt tells the handler of a Go actor which work it does. It connects the packages cluster and worker, and
// imports only the standard library, so that workers stay small.
package attempt

import (
	"context"
	"time"
)

// An Attempt is one try of a run. Once its handler has begun, only the endpoint changes it, to report its end.
type Attempt struct {
	Run     [16]byte // The id of the run.
	By      string   // Who has started it: OWNER or OWNER/user.
	Number  int      // From 1.
	Retries int
	Tick    time.Time      // Zero unless a tick of a schedule has queued the run.
	After   *After         // Nil unless the run has waited for other work.
	Report  func(Progress) // It does not block.

	// MayMove says that a mismatch returns the run to the queue, and IsStrict that it has a deploy wait.
	MayMove, IsStrict bool

	Awaited   *Awaited // Nil if After is.
	ReadAfter ReadAfter
	Decode    func(result []byte, into any) error // For what ReadAfter returns. Workers do not link the decoder of actors.

	Facts Facts
	// OnReturn adds to Facts how the handler has returned. A pool sets it to nil, and reports what its worker has done.
	OnReturn func(error)

	TestCall *Call // In a unit test, it stands in for the call, because no endpoint runs.
}

// After is the type of that name in package worker.
type After struct{ ID, State, Canceller, Reason string }

// Progress is the type of that name in package worker.
type Progress struct {
	Done, Total int64
	Text        string
}

// Key is the context key of the *Attempt.
type Key struct{}

// Of returns the attempt whose handler runs in ctx. It returns nil in a plain call.
func Of(ctx context.Context) *Attempt {
	a, _ := ctx.Value(Key{}).(*Attempt)
	return a
}

// A Call describes the context in which a handler runs. Its fields are those of Info and Job in package worker.
type Call struct {
	ID, Node, Caller, CallerID string
	Traceparent, Tracestate    string
	Baggage                    string
	Endpoint                   string
	MaxBytes                   int
}

// EndpointKey is the context key of the side whose endpoint runs in a ctx, also within blocks that it has opened.
type EndpointKey struct{}

// An Endpoint is the value of [EndpointKey]. Package worker must not link the library of actors, so it knows only this.
type Endpoint interface {
	// DescribeCall works on demand, so that other calls do not pay for it.
	DescribeCall(ctx context.Context) *Call
}

// CallOf returns the call whose handler runs in ctx, or nil.
func CallOf(ctx context.Context) *Call {
	if e, ok := ctx.Value(EndpointKey{}).(Endpoint); ok {
		return e.DescribeCall(ctx)
	}
	if a := Of(ctx); a != nil {
		return a.TestCall
	}
	return nil
}

// A Hint is an error that says whether and when its run should be retried.
type Hint interface {
	error
	// RetryHint returns a zero delay to leave the pause to the options of the run.
	RetryHint() (noRetry bool, delay time.Duration)
}
