package pool

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/telemetry"
	"github.com/tandem-actors/tandem/worker"
)

// This file gives a job to its worker, and takes it back.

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
	f.Plain, f.Format = j.isPlain(), j.format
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
