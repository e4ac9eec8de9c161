package pool

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/process"
	"github.com/tandem-actors/tandem/internal/base/spread"
	"github.com/tandem-actors/tandem/internal/base/value"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/pool/output"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/telemetry"
	"github.com/tandem-actors/tandem/worker"
)

// child is the pool's end of a context with the opener of a job.
type child = cluster.Child[payload, value.Undecoded, payload]

// A job is one call of an endpoint. A caller that waits in the queue (see package spread) is a job too, with
// only id, ctx, owner, active, notify, ended, backlog, borrower and isReservation set.
type job struct {
	id       uint64
	ctx      context.Context // The context of the endpoint call.
	endpoint string
	owner    string
	info     worker.Info // What the job learns about itself.
	grant    grant.Grant // What it may call. It is issued when a process gets the job.
	arg      payload
	guard    *Guard   // nil unless the job is that of a run.
	tracker  *Tracker // nil unless it is that of a run, or its caller watches its output.
	opener   *child   // nil if the endpoint does not stream.
	stream   *duplex  // Its messages from and to a worker; nil if it has none.
	program  *program // What the job runs, if the program has no protocol.

	backlog       identity.UUID            // Set if the caller is a backlog.
	borrower      identity.UUID            // Set if it stands for a loan to that caller.
	isReservation bool                     // The caller waits for a [Reservation].
	cpu           atomic.Pointer[cpuStart] // nil until its processor time counts.

	// active is the ctx for messages from the opener. It is done when the job is canceled.
	active    context.Context
	endActive context.CancelFunc

	// output is the ctx for messages to the opener, who also gets those after a cancel. It ends soon after a
	// canceled job, so that an opener that does not read cannot hold up the pool.
	output    context.Context
	endOutput context.CancelFunc

	notify    chan struct{} // For a waiting caller: see signal. Otherwise nil.
	assigned  chan struct{} // Closed when a worker with the protocol gets the job.
	callSent  chan struct{} // Closed after the call frame was written to the worker, or that failed.
	answered  chan struct{} // Closed when answer is set.
	answering sync.Once
	ended     chan struct{} // Closed when reason is set.

	// The pool's mu guards these fields until the job has ended.
	worker   *proc
	began    time.Time // When it got the worker.
	isShared bool      // The worker has had another job at the same time.
	answer   *answer   // The worker's report of the job's end, or nil.
	delivery *delivery // Set if its result is large.
	askedAt  time.Time // When the pool decided to send the worker a cancel, or zero.
	complete bool      // The answer came before the pool asked the worker to end the job.
	settled  bool      // The answer is being passed to the machine, so a cancel comes too late.
	left     string    // What the canceled job has left running, or "".
	reason   scheduler.Reason

	// stderrMark is what the worker writes to its standard error where the lines of this job begin. It is set before
	// assigned is closed, and is empty if the worker runs other jobs.
	stderrMark string

	// These fields belong to the goroutine that runs the job.
	printed    output.Job // The router of its worker has it while getsOutput is set.
	getsOutput bool
	mark       process.Mark // The moment before the worker got the job.
	result     payload
	err        error   // The failure of the job itself.
	stderr     *string // The end of its standard error, if its worker has stayed for other jobs. Otherwise nil.
}

// outputWait is how long the opener of a canceled job may take to read the rest of its output, after the job's
// processes have ended.
const outputWait = time.Second

// limitOutput ends j.output d after the cancel of the job, or d from now if the job is canceled already. That
// bounds how long the opener may take to read the rest of the output.
func (j *job) limitOutput(d time.Duration) (stop func() bool) {
	return context.AfterFunc(j.active, func() {
		select {
		case <-time.After(d):
			j.endOutput()
		case <-j.output.Done():
		}
	})
}

// badArgument returns the error for an argument that cannot be given to a worker.
func badArgument(endpoint string, why error) error {
	if _, tooLarge := errors.AsType[*cluster.TooLarge](why); tooLarge {
		return fmt.Errorf("argument of %q: %w", endpoint, why)
	}
	return &cluster.BadMessage{What: "argument", Endpoint: endpoint, Want: "JSON", Why: why.Error()}
}

// runJob checks that the caller may use the pool, runs one job, and returns its result. For a plain program (Lines),
// arg holds the arguments and the input. opener is the caller's stream, or nil for a call.
func (p *Pool) runJob(ctx context.Context, endpoint string, arg payload, opener *child) (payload, error) {
	if err := p.Admit(ctx); err != nil {
		return null, err
	}
	j := &job{ctx: ctx, endpoint: endpoint, arg: arg, opener: opener}
	if p.config().Protocol == Lines {
		var run Run
		text, err := asJSON(arg, maxFrameValue)
		if err == nil {
			run, err = ParseRun([]byte(text))
		}
		if err != nil {
			return null, badArgument(endpoint, err)
		}
		j.program = &program{args: run.Args, client: &lineClient{opener: opener, input: run.Stdin, result: &j.result.JSON}}
	} else if opener != nil {
		j.stream = newDuplex()
	}
	if err := p.schedule(j); err != nil {
		return null, err
	}
	return j.result, nil
}

// schedule submits j to the scheduler, waits until it ends, and returns the error for its caller. Meanwhile gateways
// can watch the job, so that its own requests end with it.
//
// A job for a worker is driven from this goroutine, while a plain program has its own. A bad request is marked as not
// worth a retry.
func (p *Pool) schedule(j *job) error {
	ctx := j.ctx
	if ctx.Err() != nil { // It was canceled before.
		return context.Cause(ctx)
	}
	j.assigned = make(chan struct{})
	j.callSent = make(chan struct{})
	j.answered = make(chan struct{})
	j.ended = make(chan struct{})
	j.active = ctx
	j.endActive = func() {}
	j.output = ctx
	j.endOutput = func() {}
	if j.stream != nil || j.program != nil || j.arg.IsKept { // A plain call has no messages, and is faster without these contexts.
		j.active, j.endActive = context.WithCancel(ctx)
		defer j.endActive()
		j.output, j.endOutput = context.WithCancel(context.WithoutCancel(ctx))
		defer j.endOutput()
	}
	state, _ := cluster.Current(ctx)
	j.owner = ownerOf(state.Peer)
	p.findRun(j, state.Peer.UUID)
	j.info = worker.Info{ID: state.Context.String(), Node: state.Me.Node.Name, Caller: state.Peer.Name, CallerID: state.Peer.UUID.String()}
	j.grant = grant.Grant{Job: state.Context, Pool: state.Me, Caller: state.Peer.Name}
	j.grant.Waiter = lend.Waiter{Table: p.config().Waits, Pool: p, Job: lend.Job{
		ID: state.Context, Caller: state.Peer.UUID, Actor: state.Me, Endpoint: j.endpoint, Owner: j.owner,
	}}
	watched := p.config().Jobs
	watched.Add(ctx, state.Context)
	var failure error
	defer func() { watched.Remove(state.Context, failure) }()
	p.mu.Lock()
	p.lastJob++
	j.id = p.lastJob
	p.jobs[j.id] = j
	p.count.Jobs++
	p.advance(scheduler.Input{Event: scheduler.Submitted, Job: j.id, Caller: spread.Caller{ID: state.Peer.UUID, Owner: j.owner}, Node: state.Peer.Node.UUID})
	p.mu.Unlock()
	defer context.AfterFunc(ctx, func() { p.cancel(j) })()

	select {
	case <-j.assigned:
	case <-j.ended:
	}
	if j.program == nil && j.worker != nil {
		p.callWorker(j.worker, j)
	}
	err := p.outcome(j)
	if err != nil {
		p.logFailure(j, err)
		p.reportOutput(j)
	}
	if IsBadRequest(err) {
		j.tracker.setHint(true, 0)
	}
	failure = j.failure(err)
	p.meter.tally.add(j, failure)
	if p.key != nil {
		return p.key.explain(j, err)
	}
	return err
}

// findRun attaches to j what was registered for its caller beforehand: the guard, which enforces the deadlines of a
// run, and the tracker, which collects progress and output. An ordinary call has neither.
func (p *Pool) findRun(j *job, caller identity.UUID) {
	if g, ok := p.guards.Load(caller); ok {
		j.guard = g.(*Guard)
	}
	if t, ok := p.trackers.Load(sender{j.owner, caller}); ok {
		j.tracker = t.(*Tracker)
		j.tracker.watch(j.ctx)
	}
}

// failure returns the failure of j for statistics and for the job's open requests, given the error err that its caller
// gets. A job that never had a worker did not fail. A nonzero exit status is a failure, although an exec returns it as
// a result.
func (j *job) failure(err error) error {
	switch {
	case j.worker == nil:
		return nil
	case err == nil && j.program != nil && j.worker.exit.Code != 0:
		return errors.New(j.worker.exit.String())
	}
	if e, ok := errors.AsType[*JobError](err); ok && e.Type != "" && e.Message != "" {
		return fmt.Errorf("%s: %w", e.Type, err)
	}
	return err
}

// callWorker runs j in w, and returns when the job has ended and its caller has the output. It first fetches a large
// argument that the caller held back, and registers the job's kill deadline.
//
// If the call cannot be prepared, the job fails, but is reported as answered, so that the sound worker is free again.
// Every path closes j.callSent, for which a cancel waits.
func (p *Pool) callWorker(w *proc, j *job) {
	call, err := j.callFrame(w)
	if err == nil && j.arg.IsKept {
		if call, err = p.fetchArgument(w, j); err != nil {
			p.endUnsent(w, j, err)
			return
		}
	}
	if err == nil {
		err = j.armWorker(w)
	}
	defer j.guard.removeDeadline()
	if errors.Is(err, os.ErrProcessDone) { // The job fails with its worker.
		close(j.callSent)
		p.broken(w, os.ErrClosed)
		<-j.ended
		return
	}
	if err != nil {
		close(j.callSent)
		j.fail(err)
		j.stderr = new("")
		p.step(scheduler.Input{Event: scheduler.Answered, Worker: w.id, Job: j.id})
		<-j.ended
		return
	}
	call.Token = w.cfg.issueToken(j)
	w.begin(j)
	w.beginOutput(j)
	w.widenFor(len(call.Arg) + len(call.Bytes))
	err = w.conn.Write(call)
	close(j.callSent)
	if err != nil {
		p.broken(w, err)
	} else if j.stream != nil {
		p.startStream(w, j)
	}
	select {
	case <-j.answered:
		if j.complete { // A canceled job keeps its deadline until nothing is left of it.
			j.guard.removeDeadline()
		}
		j.revokeToken() // The opener may still take long to read the job's messages.
		p.conclude(w, j)
		<-j.ended
	case <-j.ended:
		j.revokeToken()
	}
	w.endOutput(j)
	if j.stream != nil {
		j.finishStream()
	}
	if j.answer != nil {
		j.result = j.answer.result
		j.fail(j.answer.err)
		j.noteTimeout()
	}
	j.awaitDelivery(w)
}

// closeAnswered may be called twice, because a faulty worker may answer a call that it has not got.
func (j *job) closeAnswered() { j.answering.Do(func() { close(j.answered) }) }

// label returns the ids that the log lines of j have.
func (j *job) label() string { return j.info.ID + "/" + j.info.CallerID }

// fail records why the job fails. Only the first error is kept.
func (j *job) fail(err error) {
	if j.err == nil {
		j.err = err
	}
}

// callFrame returns the frame that starts j on w, or an error if w cannot run j.
func (j *job) callFrame(w *proc) (_ *worker.Frame, err error) {
	if d := (worker.Declared{Name: j.endpoint, Streams: j.opener != nil}); !slices.Contains(w.endpoints, d) {
		return nil, fmt.Errorf("%w %q: the pool was reloaded", cluster.ErrNoEndpoint, j.endpoint)
	}
	f := &worker.Frame{Kind: worker.KindCall, ID: j.id, Endpoint: j.endpoint, Traceparent: traceparent(j.ctx), Baggage: telemetry.InjectBaggage(j.ctx)}
	f.JobID = j.info.ID
	f.Node = j.info.Node
	f.Caller = j.info.Caller
	f.CallerID = j.info.CallerID
	f.Plain = j.arg.IsPlain
	j.tracker.describe(f)
	if f.Arg, f.Bytes, err = w.encode(j.arg); err != nil {
		return nil, badArgument(j.endpoint, err)
	}
	f.MaxBytes, f.Mark = w.maxBytes(), j.stderrMark
	if j.stream != nil && w.has(worker.FeatureFlow) {
		f.Window = window
	}
	// A request to a server ends by the cancel. Its own timeout would come first, and count as a failure.
	if deadline, ok := j.deadline(); ok && w.cfg.Protocol == Worker {
		f.DeadlineMS = max(1, time.Until(deadline).Milliseconds())
	}
	return f, nil
}

// traceparent returns the trace of ctx in the format of W3C Trace Context, or "".
func traceparent(ctx context.Context) string {
	sc := trace.SpanContextFromContext(ctx)
	if !sc.IsValid() {
		return ""
	}
	return fmt.Sprintf("00-%s-%s-%s", sc.TraceID(), sc.SpanID(), sc.TraceFlags())
}

// assign gives j to w. The pool's mu is held.
//
// From now on, j fails if w dies, with an error that quotes standard error. So the lines of other jobs must be
// forgotten here, and not only when the goroutine of j gets to run.
func (w *proc) assign(j *job) {
	if len(w.jobs) > 0 {
		w.stderr.Share()
		j.isShared = true
		for _, other := range w.jobs { // If there are several, they are all marked already.
			other.isShared = true
			break
		}
	} else {
		j.stderrMark = w.stderr.Begin(j.label())
	}
	w.jobs[j.id] = j
	w.used = true
	j.worker = w
	j.began = time.Now()
	close(j.assigned)
}

// begin counts j as running in w, just before w gets its call frame.
//
// It notes the moment if the pool will later look for processes that j left behind: after a cancel, or after a job of
// an app's schedules, whose output users must not see.
func (w *proc) begin(j *job) {
	w.jobsMu.Lock()
	defer w.jobsMu.Unlock()
	w.running++
	if w.checksProcesses || isApp(j.owner) {
		j.mark = w.tree.Mark()
	}
}

// release undoes begin for a job that has left nothing running. After the last job, it clears the temporary
// directory: before that, it cannot tell whose files are there.
func (w *proc) release(j *job) error {
	w.endOutput(j)
	w.jobsMu.Lock()
	defer w.jobsMu.Unlock()
	j.stderr = new(w.quote())
	if w.running--; w.running > 0 {
		return nil
	}
	w.stderr.End()
	if w.cfg.PerKey { // The files are a part of the key's state.
		return nil
	}
	return w.tree.ClearTmp()
}

// conclude passes the answer of w to the machine, when the opener has read the job's messages and the job is
// cleaned up. It does nothing if w is being stopped, because j then ends with w.
//
// A canceled job must first be shown to have left nothing running. The worker is retired if its pipe is unusable, it
// exceeded a limit, or its temporary directory cannot be cleared.
func (p *Pool) conclude(w *proc, j *job) {
	// isFit says whether w can take another job. If not, it is retired.
	isFit := j.stream == nil || j.closeStream(w)
	if j.ctx.Err() != nil { // The machine may not know yet, and the job must not escape the search for leftovers.
		p.abandon(j, scheduler.Canceled)
	}
	p.mu.Lock()
	isLeaving, isCanceled := w.cause != 0, !j.askedAt.IsZero()
	j.settled = !isLeaving && !isCanceled
	p.mu.Unlock()
	if isLeaving || isCanceled && !p.awaitClean(w, j) {
		return
	}
	j.guard.removeDeadline() // It must not hit the next job, while the opener of this one still reads.
	in := scheduler.Input{Event: scheduler.Answered, Worker: w.id, Job: j.id, Outcome: j.answer.outcome(), Endpoint: j.endpoint}
	in.Interrupted, in.TimedOut = j.answer.interrupted, isCanceled && j.isTimedOut()
	if r := w.tree.Exceeded(); r != 0 { // The job may have caught the kernel's refusal.
		j.err = w.exceeded(r)
		in.Outcome = scheduler.Neutral
		isFit = false
	}
	if w.release(j) != nil || !isFit {
		p.step(scheduler.Input{Event: scheduler.Retired, Worker: w.id})
	}
	if limit := int64(w.cfg.Recycle.Memory); limit > 0 {
		in.Memory, _ = w.tree.Memory(limit)
	}
	p.step(in)
}
