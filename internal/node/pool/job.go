package pool

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/spread"
	"github.com/tandem-actors/tandem/internal/value"
	"github.com/tandem-actors/tandem/telemetry"
	"github.com/tandem-actors/tandem/worker"
)

// child is the pool's end of a context with the opener of a job.
type child = cluster.Child[value.JSON, value.JSON, value.JSON]

// A job is one call of an endpoint. A caller that waits in the queue (see package spread) is a job too, with
// only id, ctx, owner, active, called and ended set.
type job struct {
	id       uint64
	ctx      context.Context // The context of the endpoint call.
	endpoint string
	owner    string
	info     worker.Info // What the job learns about itself.
	arg      json.RawMessage
	opener   *child // nil if the endpoint does not stream.

	// active is the ctx for messages from the opener. It is done when the job is canceled.
	active    context.Context
	endActive context.CancelFunc

	// output is the ctx for messages to the opener, who also gets those after a cancel. It ends
	// soon after the worker, so that an opener that does not read cannot hold up the pool.
	output    context.Context
	endOutput context.CancelFunc

	called chan struct{} // For a waiting caller: closed when it should send its job. Otherwise nil.

	assigned chan *proc    // Gets the worker, if the job gets one.
	callSent chan struct{} // Closed after the call frame was written to the worker, or that failed.
	ended    chan reason   // Gets the reason why the job has ended.

	worker *proc // The worker that has the job.
	result value.JSON
	err    error   // The failure of the job itself.
	stack  string  // Where the job was when it was canceled, if its worker has said so.
	stderr *string // The end of its standard error, if its worker has stayed for other jobs. Otherwise nil.

	program *program // What the job runs, if the program has no protocol.
}

// pumpGrace is how long a worker that has answered may take to read messages that the
// opener had sent before.
const pumpGrace = time.Second

// outputWait is how long the opener of a canceled job may take to read the rest of its output, after
// its processes have ended.
const outputWait = time.Second

// limitOutput ends j.output d after the cancel of the job, or d from now if the job is canceled already. That
// bounds how long the opener may take to read the rest of the output.
func (j *job) limitOutput(d time.Duration) {
	context.AfterFunc(j.active, func() {
		select {
		case <-time.After(d):
			j.endOutput()
		case <-j.output.Done():
		}
	})
}

// endpoint returns the endpoint of the actor for the worker's endpoint d.
func (p *Pool) endpoint(d worker.Declared) cluster.Endpoint {
	if d.Streams {
		return cluster.Task[value.JSON, value.JSON, value.JSON, value.JSON, value.JSON](d.Name).Serve(func(ctx context.Context, c *child, arg value.JSON) (value.JSON, error) {
			return p.do(ctx, d.Name, arg, c)
		}).WithBuffer(cluster.Buffer{Overrun: cluster.OverrunBlocks}) // A worker is slower than an actor in Go.
	}
	return cluster.Func[value.JSON, value.JSON](d.Name).Serve(func(ctx context.Context, arg value.JSON) (value.JSON, error) {
		return p.do(ctx, d.Name, arg, nil)
	})
}

// badArgument returns the error for an argument that cannot be given to a worker.
func badArgument(endpoint string, why error) error {
	if _, tooLarge := errors.AsType[*cluster.TooLarge](why); tooLarge {
		return fmt.Errorf("argument of %q: %w", endpoint, why)
	}
	return &cluster.BadMessage{What: "argument", Endpoint: endpoint, Want: "JSON", Why: why.Error()}
}

// do runs a job. It returns when the worker has answered, or has ended.
func (p *Pool) do(ctx context.Context, endpoint string, arg value.JSON, opener *child) (value.JSON, error) {
	if err := p.admit(ctx); err != nil {
		return nil, err
	}
	data, err := checkSize(arg.OrNull())
	if err != nil {
		return nil, badArgument(endpoint, err)
	}
	j := &job{ctx: ctx, endpoint: endpoint, arg: data, opener: opener}
	if p.cfg.Protocol == Lines {
		run, err := parseRun(data)
		if err != nil {
			return nil, badArgument(endpoint, err)
		}
		j.program = &program{args: run.Args, client: &lineClient{opener: opener, input: run.Stdin, result: &j.result}}
	}
	if err := p.submit(j); err != nil {
		return nil, err
	}
	return j.result.OrNull(), nil
}

// submit hands j to the machine, and returns the error of j when it has ended.
func (p *Pool) submit(j *job) error {
	ctx := j.ctx
	if ctx.Err() != nil { // It was canceled before.
		return context.Cause(ctx)
	}
	j.assigned, j.callSent, j.ended = make(chan *proc, 1), make(chan struct{}), make(chan reason, 1)
	j.active, j.endActive = context.WithCancel(ctx)
	defer j.endActive()
	j.output, j.endOutput = context.WithCancel(context.WithoutCancel(ctx))
	defer j.endOutput()
	state, _ := cluster.Current(ctx)
	j.owner, j.info = ownerOf(state.Peer), worker.Info{ID: state.Context.String(), Node: state.Me.Node.Name, Caller: state.Peer.Name, CallerID: state.Peer.UUID.String()}
	p.mu.Lock()
	p.lastJob++
	j.id = p.lastJob
	p.jobs[j.id] = j
	p.count.Jobs++
	p.advance(input{event: submitted, job: j.id, caller: spread.Caller{ID: state.Peer.UUID, Owner: j.owner}})
	p.mu.Unlock()
	over := make(chan struct{})
	defer close(over)
	defer context.AfterFunc(ctx, func() { p.cancel(j, over) })()

	var why reason
	select {
	case w := <-j.assigned:
		p.runJob(w, j)
		why = <-j.ended
	case why = <-j.ended:
	}
	err := p.outcome(j, why)
	if err != nil {
		p.logFailure(j, err)
	}
	return err
}

// checkSize returns v as the payload of a frame, or an error if it is too large. It leaves 4 KiB for the other
// fields of the frame.
func checkSize(v value.JSON) (json.RawMessage, error) {
	if limit := worker.MaxFrame - 4<<10; len(v) > limit {
		return nil, &cluster.TooLarge{Size: len(v), Limit: limit}
	}
	return json.RawMessage(v), nil
}

// cancel reports to the machine that j was canceled. If j is killed before over is closed, it reports that too.
func (p *Pool) cancel(j *job, over <-chan struct{}) {
	isKilled := cluster.Killed(j.ctx)
	select {
	case <-isKilled:
	default:
		p.step(input{event: canceled, job: j.id})
	}
	select {
	case <-isKilled:
		p.step(input{event: killed, job: j.id})
	case <-over:
	}
}

// giveUp returns a function that cancels the job.
func (j *job) giveUp(p *Pool) func() {
	return func() { p.step(input{event: canceled, job: j.id}) }
}

// runJob sends j to w, and reads frames until w has answered or ended. After the machine has ordered w to stop,
// its messages are still passed on, as far as the opener takes them.
func (p *Pool) runJob(w *proc, j *job) {
	call := j.callFrame()
	call.Mark = w.stderr.begin(j.label())
	err := w.conn.Write(call)
	close(j.callSent)
	stopPump := func() (cut bool) { return false }
	if err == nil && j.opener != nil {
		_ = j.opener.Started(j.active, value.JSON(value.Null)) // It fails only if active is done.
		stopPump = j.pump(w, j.giveUp(p))
	}
	for err == nil {
		var f *worker.Frame
		if f, err = w.conn.Read(); err != nil {
			break
		}
		if f.ID != j.id || f.Kind == worker.KindPong {
			p.countLate()
			continue
		}
		var over bool
		if over, err = j.handleFrame(f); over {
			isCut := stopPump()
			p.endJob(w, input{event: answered, worker: w.id, job: j.id, retire: !p.cleanUpJob(w, j) || isCut}, nil)
			return
		}
		if err == nil && j.err != nil { // A message of the worker could not be sent to the opener.
			j.giveUp(p)()
		}
	}
	stopPump()
	p.endJob(w, input{event: broken, worker: w.id}, err)
}

// handleFrame handles a frame of the worker about the job. over is true if the frame ends the job. An error
// means that the worker has broken the protocol.
func (j *job) handleFrame(f *worker.Frame) (over bool, err error) {
	switch f.Kind {
	case worker.KindMessage:
		if j.opener == nil {
			return false, &worker.BadFrame{Why: fmt.Sprintf("a message of %q, which was not declared to stream", j.endpoint)}
		}
		v, err := value.ParseJSON(f.Value)
		if err != nil {
			return false, &worker.BadFrame{Why: err.Error()}
		}
		if err := j.opener.Send(j.output, v); err != nil && j.active.Err() == nil {
			j.fail(err) // It is too large, for example.
		}
		return false, nil
	case worker.KindResult:
		if len(f.Value) > 0 {
			if j.result, err = value.ParseJSON(f.Value); err != nil {
				return false, &worker.BadFrame{Why: err.Error()}
			}
		}
	case worker.KindError:
		j.fail(&JobError{Type: f.Type, Message: f.Message, Stack: f.Trace})
	case worker.KindCanceled:
		j.stack = f.Trace
		j.fail(errors.New("the worker reports the job as canceled, but nobody has canceled it"))
	default:
		return false, &worker.BadFrame{Why: fmt.Sprintf("a worker may not send %q here", f.Kind)}
	}
	return true, nil
}

// fail records why the job fails. Only the first error is kept.
func (j *job) fail(err error) {
	if j.err == nil {
		j.err = err
	}
}

// pump starts a goroutine that sends the messages of the opener to the worker, until stop is called. If a
// message is invalid or too large, it calls giveUp. stop reports whether a write failed, which may have left
// half a frame in the pipe, so that the worker cannot read any more frames.
func (j *job) pump(w *proc, giveUp func()) (stop func() (cut bool)) {
	ctx, cancel := context.WithCancel(j.active)
	var unfit, cut error
	var wg sync.WaitGroup
	wg.Go(func() { // Ends when ctx is done, or when the worker does not read any more.
		for v, err := range j.opener.All(ctx) {
			var data json.RawMessage
			if err == nil {
				data, err = checkSize(v)
			}
			if err != nil {
				if ctx.Err() == nil {
					unfit = fmt.Errorf("message of the opener: %w", err)
					giveUp()
				}
				return
			}
			if cut = w.conn.Write(&worker.Frame{Kind: worker.KindMessage, ID: j.id, Value: data}); cut != nil {
				return
			}
		}
		if ctx.Err() == nil {
			cut = w.conn.Write(&worker.Frame{Kind: worker.KindMessage, ID: j.id, End: true})
		}
	})
	return func() bool {
		cancel()
		_ = w.in.SetWriteDeadline(time.Now().Add(pumpGrace))
		wg.Wait()
		_ = w.in.SetWriteDeadline(time.Time{})
		if unfit != nil {
			j.err = unfit // This is why the job was canceled, whatever the worker has answered.
		}
		return cut != nil
	}
}

// callFrame returns the frame that starts j on a worker.
func (j *job) callFrame() *worker.Frame {
	f := &worker.Frame{Kind: worker.KindCall, ID: j.id, Endpoint: j.endpoint, Arg: j.arg, Traceparent: traceparent(j.ctx), Baggage: telemetry.InjectBaggage(j.ctx)}
	f.JobID, f.Node, f.Caller, f.CallerID = j.info.ID, j.info.Node, j.info.Caller, j.info.CallerID
	if deadline, ok := j.ctx.Deadline(); ok {
		f.DeadlineMS = max(1, time.Until(deadline).Milliseconds())
	}
	return f
}

// sendCancel sends the cancel frame to w. It waits for the call frame first, so that the two arrive in order.
func (j *job) sendCancel(w *proc) error {
	<-j.callSent // The wait is short: runJob writes the call frame first.
	return w.conn.Write(j.cancelFrame())
}

// cancelFrame returns the frame that says who canceled the job, and why.
func (j *job) cancelFrame() *worker.Frame {
	f := &worker.Frame{Kind: worker.KindCancel, ID: j.id, Canceller: "the pool", Reason: "it closes, or cannot pass on a message"}
	cause := context.Cause(j.ctx)
	if c, ok := errors.AsType[*cluster.Canceled](cause); ok {
		first := c.Origin()
		f.Canceller, f.Reason = first.Canceller.String(), first.Reason()
	} else if cause != nil {
		f.Canceller, f.Reason = "the caller", cause.Error()
	}
	return f
}

// traceparent returns the trace of ctx in the format of W3C Trace Context, or "".
func traceparent(ctx context.Context) string {
	sc := trace.SpanContextFromContext(ctx)
	if !sc.IsValid() {
		return ""
	}
	return fmt.Sprintf("00-%s-%s-%s", sc.TraceID(), sc.SpanID(), sc.TraceFlags())
}
