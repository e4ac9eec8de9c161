package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/gojson"
	"github.com/tandem-actors/tandem/worker/internal/tracing"
)

// maxUnread is how many messages a job without flow control may leave unread. With one
// more, the worker stops reading, so it does not see a cancel either. The node then ends
// the worker by signals.
const maxUnread = 1024

// A Job is one run of an endpoint.
type Job struct {
	// Function is the name of the endpoint.
	Function string
	// Tick is the time for which a schedule has queued the job's run, in UTC. It is the same
	// in each attempt. It is zero for other jobs, and if somebody has run the schedule by hand.
	Tick time.Time
	// Traceparent is the trace of the job in the format of W3C Trace Context.
	// It may be empty. Package otelworker puts it into the ctx of the endpoint.
	Traceparent string
	// Tracestate is the header of that name which goes with Traceparent. It may be empty.
	Tracestate string
	// Baggage is the caller's baggage in the format of W3C Baggage. It may be empty.
	Baggage string
	// MaxBytes is the node's limit for the size of a result or message. If it is 0, [MaxFrame] is the limit.
	MaxBytes int
	// Attempt counts the attempts of the job's run, from 1. It is 1 for a plain call.
	Attempt int
	// Retries is how often the run may be repeated. The last attempt is Retries+1.
	Retries int
	// After is nil unless the run has waited for other work.
	After *After

	id      uint64
	info    Info
	conn    *Conn
	streams bool
	window  int // 0 if the job has no flow control

	afterURL, afterToken, afterProblem string

	ctx    context.Context // done when the job is canceled or over
	cancel context.CancelCauseFunc

	tellSpans func(canceller, reason string) // nil without package otelworker

	sending sync.Mutex // held during Send, so that only one message can overdraw the credit

	mu       sync.Mutex // guards what follows
	changed  sync.Cond  // signaled when one of these fields changes
	inbox    []message
	ended    bool // whether the opener has sent its last message
	consumed int  // the cost of the messages that were read, but not yet returned as credit
	credit   int  // how many more bytes the job may send
}

// A message is an unread message of the opener, with its cost in flow control.
type message struct {
	value json.RawMessage
	cost  int
}

func newJob(ctx context.Context, conn *Conn, call *Frame, streams bool) *Job {
	j := &Job{
		Traceparent: call.Traceparent, Tracestate: call.Tracestate, Baggage: call.Baggage, MaxBytes: call.MaxBytes,
		Attempt: max(1, call.Attempt), Retries: call.Retries, After: call.After,
		id: call.ID, info: Info{call.JobID, call.Node, call.Caller, call.CallerID, call.Token}, conn: conn, streams: streams,
		window: call.Window, credit: call.Window, Function: call.Endpoint,
		afterURL: call.AfterURL, afterToken: call.AfterToken, afterProblem: call.AfterProblem,
	}
	if call.TickMS != 0 {
		j.Tick = time.UnixMilli(call.TickMS).UTC()
	}
	j.changed.L = &j.mu
	if tracing.Join != nil {
		ctx, j.tellSpans = tracing.Join(ctx, call.Traceparent, call.Tracestate, call.Baggage)
	}
	j.ctx, j.cancel = context.WithCancelCause(context.WithValue(ctx, jobKey{}, j))
	return j
}

// Send sends v to the opener, encoded as JSON unless it is a []byte. It blocks while the
// opener does not keep up. If the job is canceled meanwhile, Send returns the cause.
func (j *Job) Send(v any) error {
	if j.conn == nil {
		return errActorSend
	}
	f, err := j.frame(KindMessage, v)
	if err != nil {
		return fmt.Errorf("send: %w", err)
	}
	if j.window == 0 {
		return j.conn.Write(f)
	}
	j.sending.Lock()
	defer j.sending.Unlock()
	j.mu.Lock()
	ok := j.wait(j.ctx, func() bool { return j.credit > 0 })
	j.mu.Unlock()
	if !ok {
		return context.Cause(j.ctx)
	}
	cost, err := j.conn.WriteSized(f)
	j.mu.Lock()
	j.credit -= cost
	j.mu.Unlock()
	return err
}

// Messages returns the messages from the opener, as JSON; bytes are base64 text. The
// sequence ends when the opener has sent its last message, or when ctx is done.
func (j *Job) Messages(ctx context.Context) iter.Seq[json.RawMessage] {
	return func(yield func(json.RawMessage) bool) {
		for ctx.Err() == nil {
			if v, ok := j.next(ctx); !ok || !yield(v) {
				return
			}
		}
	}
}

// next waits for a message and takes it from the inbox. It returns credit to the node when
// the job has consumed half a window.
func (j *Job) next(ctx context.Context) (v json.RawMessage, ok bool) {
	j.mu.Lock()
	if !j.wait(ctx, func() bool { return len(j.inbox) > 0 || j.ended }) || len(j.inbox) == 0 {
		j.mu.Unlock()
		return nil, false
	}
	m := j.inbox[0]
	j.inbox[0], j.inbox = message{}, j.inbox[1:]
	j.changed.Broadcast()
	var credit int
	if j.consumed += m.cost; j.window > 0 && j.consumed >= j.window/2 {
		credit, j.consumed = j.consumed, 0
	}
	j.mu.Unlock()
	if credit > 0 {
		_ = j.conn.Write(&Frame{Kind: KindCredit, ID: j.id, Credit: credit}) // If this fails, the node is gone.
	}
	return m.value, true
}

// wait blocks until ready returns true or ctx is done, and reports the last result of
// ready. j.mu is held.
func (j *Job) wait(ctx context.Context, ready func() bool) bool {
	if ready() {
		return true
	}
	defer context.AfterFunc(ctx, func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.changed.Broadcast()
	})()
	for !ready() && ctx.Err() == nil {
		j.changed.Wait()
	}
	return ready()
}

// receive handles a frame of the node for this job. size is the size of the frame.
func (j *Job) receive(f *Frame, size int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case f.Kind == KindCancel:
		cause := &Canceled{cmp.Or(f.Canceller, "somebody"), cmp.Or(f.Reason, "requested")}
		if j.tellSpans != nil {
			j.tellSpans(cause.Canceller, cause.Reason)
		}
		j.cancel(cause)
	case f.Kind == KindCredit:
		j.credit += f.Credit
	case f.Kind == KindMessage && j.streams && !j.ended:
		if f.End {
			j.ended = true
		} else if j.window > 0 || j.wait(j.ctx, func() bool { return len(j.inbox) < maxUnread }) {
			j.inbox = append(j.inbox, message{asJSON(f.Value, f.Bytes), size})
		}
	}
	j.changed.Broadcast()
}

// frame returns a message or result with the value v.
func (j *Job) frame(kind Kind, v any) (f *Frame, err error) {
	f = &Frame{Kind: kind, ID: j.id}
	if raw, _ := v.([]byte); raw != nil && j.MaxBytes > 0 {
		f.Bytes = raw
		return f, nil
	}
	f.Value, err = gojson.Marshal(v)
	return f, err
}
