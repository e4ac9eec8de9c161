package worker

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
)

// An Endpoint is a function that a worker serves, see [Func] and [Stream].
type Endpoint struct {
	Declared
	run func(ctx context.Context, job *Job, arg json.RawMessage) (any, error)
}

// Func returns an endpoint that callers call: run gets an argument and returns a
// result. When the job is canceled, the ctx of run is done and its [context.Cause] is
// a [*Canceled]. The result of run is then ignored.
func Func[Arg, Ret any](name string, run func(ctx context.Context, arg Arg) (Ret, error)) Endpoint {
	return endpoint(name, false, func(ctx context.Context, _ *Job, arg Arg) (Ret, error) { return run(ctx, arg) })
}

// Stream returns an endpoint that callers open: run is like that of [Func], and can
// also exchange messages with its opener through job.
func Stream[Arg, Ret any](name string, run func(ctx context.Context, job *Job, arg Arg) (Ret, error)) Endpoint {
	return endpoint(name, true, run)
}

func endpoint[Arg, Ret any](name string, streams bool, run func(context.Context, *Job, Arg) (Ret, error)) Endpoint {
	return Endpoint{Declared{name, streams}, func(ctx context.Context, job *Job, data json.RawMessage) (any, error) {
		var arg Arg
		if err := json.Unmarshal(data, &arg); err != nil {
			return nil, fmt.Errorf("argument of %q: %w", name, err)
		}
		return run(ctx, job, arg)
	}}
}

// Info says which job runs, where, and for whom. Nodes of earlier releases leave it empty.
type Info struct {
	// ID is the id of the job, as "node cancel" and "node explain" take it.
	ID string
	// Node is the name of the node that runs the job.
	Node string
	// Caller is the name of the caller. Behind a gateway, the caller's token proves
	// the part before the first slash, and the client claims the rest.
	Caller string
	// CallerID is the id of the caller. For a request to a gateway and for a run, it
	// is the id that the client knows.
	CallerID string
}

type infoKey struct{}

// InfoOf returns the Info of the job whose endpoint runs in ctx.
func InfoOf(ctx context.Context) Info {
	info, _ := ctx.Value(infoKey{}).(Info)
	return info
}

// A Job is one run of an endpoint.
type Job struct {
	// Traceparent is the trace of the job in the format of W3C Trace Context.
	// It may be empty.
	Traceparent string
	// Baggage is the caller's baggage in the format of W3C Baggage. It may be empty.
	Baggage string

	id      uint64
	conn    *Conn
	ctx     context.Context // of the job, which this is
	stop    context.CancelCauseFunc
	release context.CancelFunc   // of the deadline, if there is one
	in      chan json.RawMessage // closed when no more come; nil if it does not stream
	ended   bool                 // in is closed; belongs to whoever reads
	done    chan struct{}        // closed when the job is over
}

// Send sends v, encoded as JSON, to the opener. It blocks while the opener does not
// keep up.
func (j *Job) Send(v any) error {
	value, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("send: %w", err)
	}
	return j.conn.Write(&Frame{Kind: KindMessage, ID: j.id, Value: value})
}

// Messages returns the messages from the opener, as JSON. The sequence ends when the
// opener has sent its last message, or when ctx is done.
func (j *Job) Messages(ctx context.Context) iter.Seq[json.RawMessage] {
	return func(yield func(json.RawMessage) bool) {
		for {
			select {
			case v, ok := <-j.in:
				if !ok || !yield(v) {
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}
}
