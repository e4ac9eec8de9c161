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

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/pool/output"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/telemetry"
	"github.com/tandem-actors/tandem/worker"
)

// child is the pool's end of a context with the caller of a job.
type child = cluster.Child[payload, value.Undecoded, payload]

// A job is one call of an endpoint. A caller that waits in the queue (see package spread) is a job too, with
// only id, ctx, owner, activeCtx, notify, ended, backlog, borrower and isReservation set.
type job struct {
	id       uint64
	ctx      context.Context // The context of the endpoint call.
	endpoint string
	owner    string
	info     worker.Info // What the job learns about itself.
	grant    grant.Grant // What it may call. It is issued when a process gets the job.
	endAfter func()      // Ends its right to read what it has waited for. It may be nil.
	arg      payload
	format   string   // That of arg; see package tagged. It is empty if a node of an earlier release has sent the job.
	guard    *Guard   // nil unless the job is that of a run.
	tracker  *Tracker // nil unless it is that of a run, or its caller watches its output.
	opener   *child   // nil if the endpoint does not stream.
	stream   *duplex  // Its messages from and to a worker; nil if it has none.
	program  *program // What the job runs, if the program has no protocol.

	backlog       identity.UUID            // Set if the caller is a backlog.
	borrower      identity.UUID            // Set if it stands for a loan to that caller.
	isReservation bool                     // The caller waits for a [Reservation].
	cpu           atomic.Pointer[cpuStart] // nil until its processor time counts.

	// activeCtx is the ctx for messages from the caller. It is done when the job is canceled.
	activeCtx    context.Context
	cancelActive context.CancelFunc

	// outputCtx is the ctx for messages to the caller, who also gets those after a cancel. It ends soon after a
	// canceled job, so that a caller that does not read cannot hold up the pool.
	outputCtx    context.Context
	cancelOutput context.CancelFunc

	notify    chan struct{} // For a waiting caller: see signal. Otherwise nil.
	assigned  chan struct{} // Closed when a worker with the protocol gets the job.
	callSent  chan struct{} // Closed after the call frame was written to the worker, or that failed.
	answered  chan struct{} // Closed when answer is set.
	answering sync.Once
	ended     chan struct{} // Closed when endReason is set.

	// The pool's mu guards these fields until the job has ended.
	worker             *proc
	began              time.Time // When it got the worker.
	isShared           bool      // The worker has had another job at the same time.
	answer             *answer   // The worker's report of the job's end, or nil.
	delivery           *delivery // Set if its result is large.
	cancelSentAt       time.Time // When the pool decided to send the worker a cancel, or zero.
	answeredBeforeStop bool      // The answer came before the pool asked the worker to end the job.
	isDone             bool      // Its work has succeeded before any stop, but it has no answer that says so.
	isTooLateToCancel  bool      // The answer is being passed to the scheduler, so a cancel comes too late.
	leftRunning        string    // What the canceled job has left running, or "".
	endReason          scheduler.Reason

	// stderrMark is what the worker writes to its standard error where the lines of this job begin. It is set before
	// assigned is closed, and is empty if the worker runs other jobs.
	stderrMark string

	// These fields belong to the goroutine that runs the job.
	printed    output.Job // The router of its worker has it while getsOutput is set.
	getsOutput bool
	startMark  process.Mark // The moment before the worker got the job.
	result     payload
	isCutShort bool    // It has not succeeded before a signal reached its shim; see shutdown.go.
	isWhole    bool    // Its program has ended before any stop, and its caller has got all of the output.
	err        error   // The failure of the job itself.
	stderr     *string // The end of its standard error, if its worker has stayed for other jobs. Otherwise nil.
}

// outputWait is how long the caller of a canceled job may take to read the rest of its output, after the job's
// processes have ended.
const outputWait = time.Second

// limitOutput bounds how long the caller of a canceled job may take to read the remaining output. Sending is aborted d
// after the cancel, or d from now if the job is already canceled. stop withdraws the limit, unless the cancel came
// first.
func (j *job) limitOutput(d time.Duration) (stop func() bool) {
	return context.AfterFunc(j.activeCtx, func() {
		select {
		case <-time.After(d):
			j.cancelOutput()
		case <-j.outputCtx.Done():
		}
	})
}

// badArgument returns the error for an argument that cannot be given to a worker. A size error keeps its type, so that
// callers can recognize it. Anything else counts as a malformed message.
func badArgument(endpoint string, why error) error {
	if _, tooLarge := errors.AsType[*cluster.TooLarge](why); tooLarge {
		return fmt.Errorf("argument of %q: %w", endpoint, why)
	}
	return &cluster.BadMessage{What: "argument", Endpoint: endpoint, Want: "JSON", Why: why.Error()}
}

// runJob checks that the caller may use the pool, runs one job, and returns its result. With the protocol Lines, the
// job is a plain program, and arg holds its arguments and input. opener is the caller's stream, or nil for a call.
func (p *Pool) runJob(ctx context.Context, endpoint string, arg payload, format string, opener *child) (payload, error) {
	if err := p.Admit(ctx); err != nil {
		return null, err
	}
	j := &job{ctx: ctx, endpoint: endpoint, arg: arg, format: format, opener: opener}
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
		// This carries messages to and from the worker. A plain program uses its lineClient instead.
		j.stream = newDuplex()
	}
	// schedule returns only when the job has ended.
	if err := p.schedule(j); err != nil {
		return null, err
	}
	return j.result, nil
}

// schedule submits j to the scheduler, waits until it ends, and returns the error for its caller. Meanwhile the HTTP
// gateways through which the job calls other actors can watch it, so that these calls end with it.
//
// A job for a worker is driven from this goroutine, while a plain program has its own. A bad request is marked as not
// worth a retry.
func (p *Pool) schedule(j *job) error {
	ctx := j.ctx
	// A job that is already canceled is not queued.
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	j.assigned = make(chan struct{})
	j.callSent = make(chan struct{})
	j.answered = make(chan struct{})
	j.ended = make(chan struct{})
	j.activeCtx = ctx
	j.cancelActive = func() {}
	j.outputCtx = ctx
	j.cancelOutput = func() {}
	// A job with messages, or with a large argument still to fetch (IsKept), gets two contexts. The pool can cancel the
	// first by itself. The second outlasts a cancel, so that the last output is delivered. A plain call is faster
	// without them.
	if j.stream != nil || j.program != nil || j.arg.IsKept {
		j.activeCtx, j.cancelActive = context.WithCancel(ctx)
		defer j.cancelActive()
		j.outputCtx, j.cancelOutput = context.WithCancel(context.WithoutCancel(ctx))
		defer j.cancelOutput()
	}
	state, _ := cluster.Current(ctx)
	j.owner = ownerOf(state.Peer)
	// Pick up any deadlines and any collector of output (j.tracker) that were registered for this caller.
	p.findRun(j, state.Peer.UUID)
	j.info = worker.Info{ID: state.Context.String(), Node: state.Me.Node.Name, Caller: state.Peer.Name, CallerID: state.Peer.UUID.String()}
	// The grant identifies the job when it calls other actors. If the job waits for work that needs this same pool, its
	// Waiter gets that work an extra worker, to avoid a deadlock.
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
	p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Submitted, Job: j.id, Caller: spread.Caller{ID: state.Peer.UUID, Owner: j.owner}, Node: state.Peer.Node.UUID})
	p.mu.Unlock()
	defer context.AfterFunc(ctx, func() { p.cancel(j) })()

	select {
	case <-j.assigned:
	case <-j.ended:
	}
	// j.worker is nil if the job ended while it waited.
	if j.program == nil && j.worker != nil {
		p.callWorker(j.worker, j)
	}
	failure, err := p.settle(j)
	return err
}

// settle logs the ended job j. It returns why j has failed, if it has, and the error for its caller.
func (p *Pool) settle(j *job) (failure, err error) {
	defer j.passFacts()
	j.passTimes()
	if err := j.snoozed(); err != nil {
		return nil, err
	}
	err = p.outcome(j)
	j.noteEnd(err)
	j.noteOwnEnd()
	if j.isCutShort {
		err = p.explainSignal(j, err)
	}
	if err != nil {
		p.logFailure(j, err)
		p.reportOutput(j)
	}
	if IsBadRequest(err) {
		// true forbids a retry, so no delay is given.
		j.tracker.setRetryHint(true, 0)
	}
	// A failure cancels the job's unfinished calls. Unlike err, it includes the nonzero exit status of
	// an exec, and is nil if the job never had a worker.
	failure = j.failure(err)
	// If the worker keeps the state of one key (an entity), the error must also say when that state is lost.
	if p.entity != nil {
		return failure, p.entity.explain(j, err)
	}
	return failure, err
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
	if p.entity != nil {
		j.tracker = trackerIn(j.ctx, j.tracker)
	}
}

// failure returns why j failed, or nil, given the error err that its caller gets. A failure cancels the unfinished
// calls that j made. A job that never had a worker did not fail. A nonzero exit
// status is a failure, although the caller of an exec gets it as a result.
func (j *job) failure(err error) error {
	switch {
	case j.worker == nil:
		return nil
	case err == nil && j.program != nil && j.worker.exit.Code != 0:
		return errors.New(j.worker.exit.String())
	}
	// Name the type of the handler's error. Without a message, the text is already the type.
	if e, ok := errors.AsType[*JobError](err); ok && e.Type != "" && e.Message != "" {
		return fmt.Errorf("%s: %w", e.Type, err)
	}
	return err
}

// callWorker runs j in w, and returns when the job has ended and its caller has the output. It first fetches a large
// argument that the caller held back, and tells the worker's supervising process when to kill the job for taking too
// long.
//
// If the call cannot be prepared, the job fails, but is reported as answered, so that the sound worker is free again.
// Every path closes j.callSent, for which a cancel waits. j.ended is closed when the scheduler ends the job.
func (p *Pool) callWorker(w *proc, j *job) {
	call, err := j.callFrame(w)
	// The frame above shows that w can run the job, but lacks a held-back argument, so fetchArgument returns a new one.
	// If the transfer fails, endUnsent fails the job and frees the worker.
	if err == nil && j.arg.IsKept {
		if call, err = p.fetchArgument(w, j); err != nil {
			p.endUnsent(w, j, err)
			return
		}
	}
	if err == nil {
		err = j.registerDeadline(w)
	}
	defer j.guard.removeDeadline()
	// The worker is already dead, so the job fails with it.
	if errors.Is(err, os.ErrProcessDone) {
		close(j.callSent)
		p.reportBroken(w, os.ErrClosed)
		<-j.ended
		j.checkForSignal(w)
		return
	}
	if err != nil {
		close(j.callSent)
		j.fail(err)
		// The job never ran, so its error must quote none of the worker's standard error.
		j.stderr = new("")
		p.tellScheduler(scheduler.Input{Event: scheduler.Answered, Worker: w.id, Job: j.id})
		<-j.ended
		return
	}
	// The token lets the job call other actors until it ends.
	call.AfterURL, call.AfterToken, call.AfterProblem = w.cfg.issueAfterToken(j)
	call.Token = w.cfg.issueToken(j)
	w.beginJob(j)
	w.beginOutput(j)
	// A large frame passes faster through larger pipes.
	w.widenPipesFor(len(call.Arg) + len(call.Bytes))
	err = w.conn.Write(call)
	close(j.callSent)
	if err != nil {
		p.reportBroken(w, err)
	} else if j.stream != nil {
		p.startStream(w, j)
	}
	select {
	case <-j.answered:
		// A canceled job keeps its kill deadline until all that it started has stopped. A job that answered before any
		// cancel no longer needs the deadline.
		if j.answeredBeforeStop {
			j.guard.removeDeadline()
		}
		// conclude passes the answer to the scheduler, which then ends the job. Revoke the token first, because
		// conclude may wait long for the caller to read the job's messages.
		j.revokeToken()
		j.checkForSignal(w)
		p.conclude(w, j)
		<-j.ended
	case <-j.ended:
		j.revokeToken()
		j.checkForSignal(w)
	}
	w.endOutput(j)
	if j.stream != nil {
		j.finishStream()
	}
	if j.answer != nil {
		j.result = j.answer.result
		j.fail(j.answer.err)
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
	// A reload may have removed the endpoint while j waited. Only a streaming job has j.opener, its caller's stream,
	// and j.stream, which carries its messages to and from the worker.
	if d := (worker.Declared{Name: j.endpoint, Streams: j.opener != nil}); !slices.Contains(w.endpoints, d) {
		return nil, fmt.Errorf("%w %q: the pool was reloaded", cluster.ErrNoEndpoint, j.endpoint)
	}
	f := &worker.Frame{Kind: worker.KindCall, ID: j.id, Endpoint: j.endpoint, Traceparent: traceparent(j.ctx), Baggage: telemetry.InjectBaggage(j.ctx)}
	if f.Traceparent != "" {
		f.Tracestate = tracestate(j.ctx)
	}
	f.JobID = j.info.ID
	f.Node = j.info.Node
	f.Caller = j.info.Caller
	f.CallerID = j.info.CallerID
	// Plain keeps the worker from unpacking a value that only looks like packed Python arguments.
	f.Plain, f.Format = j.arg.IsPlain, j.format
	// If the job belongs to a run, tell it which attempt it is, and how many retries are allowed.
	j.tracker.addAttempt(f)
	if f.Arg, f.Bytes, err = w.encode(j.arg, j.format); err != nil {
		return nil, badArgument(j.endpoint, err)
	}
	// The worker writes Mark to its standard error where the lines of this job begin.
	f.MaxBytes, f.Mark = w.maxBytes(), j.stderrMark
	// With flow control, each side may send this many bytes before it needs credit from the other.
	if j.stream != nil && w.has(worker.FeatureFlow) {
		f.Window = window
	}
	// HTTP and MCP requests get no deadline: their own timeout would precede the cancel, and count as a failure. The
	// time is at least 1 ms, because zero means none.
	if deadline, ok := j.deadline(); ok && w.cfg.Protocol == Worker {
		f.DeadlineMS = max(1, time.Until(deadline).Milliseconds())
	}
	return f, nil
}

// assign gives j to w, and wakes the job's goroutine. The pool's mu is held.
//
// From now on, j fails if w dies, with an error that quotes standard error. So the saved lines of other jobs are
// dropped here, and not only when the goroutine of j gets to run.
func (w *proc) assign(j *job) {
	if len(w.jobs) > 0 {
		// The lines of concurrent jobs cannot be told apart, so none are saved.
		w.stderr.Share()
		j.isShared = true
		// Marking one is enough: if there are several other jobs, they are all marked already.
		for _, other := range w.jobs {
			other.isShared = true
			break
		}
	} else {
		// The worker will print this marker where the lines of j begin.
		j.stderrMark = w.stderr.Begin(j.label())
	}
	w.jobs[j.id] = j
	w.hasHadJob = true
	j.worker = w
	j.begin()
	close(j.assigned)
}

// beginJob counts j as running in w, just before w gets its call frame.
//
// It notes the moment if the pool will later look for processes that j left behind: after a cancel if checksProcesses
// is set, or after a job that stems from a schedule in any pool's code (isApp). The processes of a scheduled job may
// print any user's data, which must not appear in the output of later jobs.
func (w *proc) beginJob(j *job) {
	w.jobsMu.Lock()
	defer w.jobsMu.Unlock()
	w.running++
	if w.checksProcesses || isApp(j.owner) {
		j.startMark = w.tree.Mark()
	}
}

// releaseJob stops counting j, which left nothing running, as a job of w, and saves the end of its standard error.
// After the last running job, it drops the worker's saved lines and clears the temporary directory; before that, it
// cannot tell whose files are there.
func (w *proc) releaseJob(j *job) error {
	w.endOutput(j)
	w.jobsMu.Lock()
	defer w.jobsMu.Unlock()
	j.stderr = new(w.stderrTail())
	if w.running--; w.running > 0 {
		return nil
	}
	w.stderr.End()
	// With PerKey, one worker serves all jobs with the same key, and keeps state between them. Its files are part of
	// that state.
	if w.cfg.PerKey {
		return nil
	}
	return w.tree.ClearTmp()
}

// conclude passes the answer of w to the scheduler, when the caller has read the job's messages and the job is
// cleaned up. It does nothing if w is being stopped, because j then ends with w.
//
// A canceled job must first be shown to have left nothing running. The worker is retired if its pipe is unusable, it
// exceeded a limit, or its temporary directory cannot be cleared.
func (p *Pool) conclude(w *proc, j *job) {
	// isFit says whether w can take another job. If not, it is retired.
	isFit := j.stream == nil || j.closeStream(w)
	// Tell the scheduler of a cancel that it may not have seen yet. Otherwise the job would escape the check for
	// threads and processes left running.
	if j.ctx.Err() != nil {
		p.abandon(j, scheduler.Canceled)
	}
	p.mu.Lock()
	isLeaving, isCanceled := w.stopCause != 0, !j.cancelSentAt.IsZero()
	// That check is now decided, so a later cancel must be ignored.
	j.isTooLateToCancel = !isLeaving && !isCanceled
	p.mu.Unlock()
	// awaitClean reports false if something of the job is left running, which only the stop of w can end.
	if isLeaving || isCanceled && !p.awaitClean(w, j) {
		return
	}
	// Remove the deadline at which w is killed if j takes too long. Otherwise it could hit the worker's next job while
	// the caller of this one still reads.
	j.guard.removeDeadline()
	in := scheduler.Input{Event: scheduler.Answered, Worker: w.id, Job: j.id, Outcome: j.answer.outcome(), Endpoint: j.endpoint}
	// These tell the scheduler whether a cancel may have damaged the worker.
	in.Interrupted, in.TimedOut = j.answer.interrupted, isCanceled && j.isTimedOut()
	in.ErrorType = j.answer.errorType
	// A job that hit a resource limit fails even if it caught the error. That is the job's fault, so it does not count
	// toward the worker's failure rate.
	if r := w.tree.Exceeded(); r != 0 {
		j.err = w.limitError(r)
		in.Outcome = scheduler.Neutral
		isFit = false
	}
	if w.releaseJob(j) != nil || !isFit {
		p.tellScheduler(scheduler.Input{Event: scheduler.Retired, Worker: w.id})
	}
	// The scheduler replaces a worker whose memory exceeds this limit.
	if limit := int64(w.cfg.Recycle.Memory); limit > 0 {
		in.Memory, _ = w.tree.Memory(limit)
	}
	p.tellScheduler(in)
}
