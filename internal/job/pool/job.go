package pool

import (
	"context"
	"errors"
	"fmt"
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
	format   string   // That of arg; see package tagged. It may be empty.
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
	if err := p.admitJob(ctx); err != nil {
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
