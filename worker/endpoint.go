package worker

import (
	"bytes"
	"context"
	"encoding"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"strconv"
	"time"

	"github.com/tandem-actors/tandem/internal/base/gojson"
	"github.com/tandem-actors/tandem/internal/base/jsonzero"
)

// An Endpoint is a function that a worker serves, see [Func] and [Stream].
type Endpoint struct {
	Declared
	run       func(ctx context.Context, job *Job, call *Frame) (any, error)
	argument  reflect.Type
	lostAfter time.Duration
	defaults  Defaults
	schedule  *Schedule
}

// WithLostAfter returns e with a lease for its runs: a run is killed and lost when no
// registrar has confirmed its node for d, which must be from 10 seconds to 6 days. If d is
// negative, the runs have no lease. If it is zero, the setting of the pool applies. A run can
// override d.
func (e Endpoint) WithLostAfter(d time.Duration) Endpoint {
	e.lostAfter = d
	return e
}

// Func returns an endpoint that callers call: run gets an argument and returns a
// result. When the job is canceled, the ctx of run is done and its [context.Cause] is
// a [*Canceled]. The result of run is then ignored, as it is after the deadline of ctx.
//
// Arguments and results travel as JSON, except that a []byte travels as it is. If the
// caller sends bytes, Arg may also be an [encoding.BinaryUnmarshaler]; other types get
// base64 text. An argument that does not fit Arg fails the job as a [BadRequest].
// So does a member that Arg lacks, unless it has a zero value. A queued run first tries the
// other machines.
func Func[Arg, Ret any](name string, run func(ctx context.Context, arg Arg) (Ret, error)) Endpoint {
	return endpoint(name, false, func(ctx context.Context, _ *Job, arg Arg) (Ret, error) { return run(ctx, arg) })
}

// Stream returns an endpoint that callers open: run is like that of [Func], and can
// also exchange messages with its opener through job.
func Stream[Arg, Ret any](name string, run func(ctx context.Context, job *Job, arg Arg) (Ret, error)) Endpoint {
	return endpoint(name, true, run)
}

func endpoint[Arg, Ret any](name string, streams bool, run func(context.Context, *Job, Arg) (Ret, error)) Endpoint {
	return Endpoint{Declared: Declared{name, streams}, argument: reflect.TypeFor[Arg](), run: func(ctx context.Context, job *Job, call *Frame) (any, error) {
		var arg Arg
		if err := parseArg(call, &arg); err != nil {
			return nil, &badRequest{error: fmt.Errorf("argument of %q: %w", name, err), mismatchOf: job}
		}
		ret, err := run(ctx, job, arg)
		if _, isFloat := any(ret).(float64); isFloat { // Its JSON depends on whether Ret is an interface.
			return &ret, err
		}
		return ret, err
	}}
}

// parseArg stores the argument of call in the value that arg points to.
func parseArg(call *Frame, arg any) error {
	if call.Bytes != nil {
		switch arg := arg.(type) {
		case *[]byte:
			*arg = call.Bytes
			return nil
		case encoding.BinaryUnmarshaler:
			return arg.UnmarshalBinary(call.Bytes)
		}
	}
	text := asJSON(call.Arg, call.Bytes)
	if bytes.IndexByte(text, '{') < 0 { // It has no members, and a Decoder would copy a long text several times.
		return gojson.Unmarshal(text, arg)
	}
	return gojson.DecodeExactly(text, arg, func(text []byte, into any) error { return jsonzero.Decode(text, into, false /* useNumber */) })
}

// asJSON returns the argument or value of a frame as JSON: raw bytes become base64 text.
func asJSON(value json.RawMessage, raw []byte) json.RawMessage {
	if raw != nil {
		value, _ = json.Marshal(raw) // Bytes can always be encoded.
	}
	return value
}

// BadRequest wraps err to say that the job has failed by the fault of its caller. A
// gateway answers with status 422 and the text of err, and the failure does not count
// against the health of the worker. If err is nil, BadRequest returns nil.
func BadRequest(err error) error {
	if err == nil {
		return nil
	}
	return &badRequest{error: err}
}

type badRequest struct {
	error
	mismatchOf *Job // The job whose handler has not begun because of it, or nil.
}

// Unwrap returns the error that was given to [BadRequest].
func (e *badRequest) Unwrap() error { return e.error }

// Retire asks the node to replace this worker, for example because its device has
// failed. Jobs that are running go on to their end. ctx must be that of a job, or derived
// from it.
func Retire(ctx context.Context, reason string) {
	if j, ok := ctx.Value(jobKey{}).(*Job); ok {
		_ = j.conn.Write(&Frame{Kind: KindRetire, Reason: reason}) // If this fails, the node is gone.
	}
}

// Slot returns the number of this worker in its pool, counted from 0. No two live workers
// of a pool have the same slot. In a pool with slots, it can select a device. In others, a
// further worker has a number beyond those of the usual workers. Slot may be called before
// [Serve].
func Slot() int {
	slot, _ := strconv.Atoi(os.Getenv(EnvSlot))
	return slot
}

// Info says which job runs, where, and for whom.
type Info struct {
	// ID is the id of the job, as "tandem cancel" and "tandem explain" take it.
	ID string
	// Node is the name of the node that runs the job.
	Node string
	// Caller is the name of the caller. Behind a gateway, the caller's token proves
	// the part before the first slash, and the client claims the rest.
	Caller string
	// CallerID is the id of the caller. For a request to a gateway and for a run, it
	// is the id that the client knows.
	CallerID string
	// Token lets the job call other actors in the name of its caller, at the gateway
	// whose URL is in $TANDEM_JOB_GATEWAY. It is empty unless the pool has the setting
	// "calls", and is valid until the job ends. It is a secret, so JSON leaves it out.
	Token string `json:"-"`
}

// jobKey is the context key of the *Job.
type jobKey struct{}

// JobOf returns the job whose endpoint runs in ctx, or nil. It lets an endpoint made by
// [Func] read the trace of its job. Such an endpoint must not send messages.
//
// JobOf also works in an endpoint of package cluster, as do [InfoOf], [Report], [Retry], [Snooze] and
// [NoRetry]. Such a job has no messages, and in a run its [Info.ID] is that of the run.
func JobOf(ctx context.Context) *Job {
	if j, ok := ctx.Value(jobKey{}).(*Job); ok {
		return j
	}
	return actorJob(ctx)
}

// InfoOf returns the Info of the job whose endpoint runs in ctx.
func InfoOf(ctx context.Context) Info {
	if j := JobOf(ctx); j != nil {
		return j.info
	}
	return Info{}
}
