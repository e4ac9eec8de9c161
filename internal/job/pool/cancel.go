package pool

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/pool/output"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/worker"
)

const (
	// leftoverWait is how long the processes of a canceled job may take to end after the worker has answered.
	leftoverWait = 200 * time.Millisecond
	// leftoverPoll is the pause before each look at them. The first pause is for the job's last lines of standard
	// error, which travel through another pipe than the answer. It ends early if the worker marks their end.
	leftoverPoll = 2 * time.Millisecond
	// deadlineSlack is how much earlier than the job's own deadline the cancel of a caller that has timed out may come.
	deadlineSlack = 50 * time.Millisecond
)

// cancel tells the scheduler that j was canceled, when its context ends. A cancel may later be escalated to a kill, so
// it then waits for that or for the end of j. A job that is killed from the start gets no graceful cancel.
func (p *Pool) cancel(j *job) {
	isKilled := cluster.Killed(j.ctx)
	select {
	case <-isKilled:
	default:
		p.abandon(j, scheduler.Canceled)
	}
	select {
	case <-isKilled:
		p.abandon(j, scheduler.Killed)
	case <-j.ended:
	}
}

// abandon tells the scheduler that j was canceled or killed, as event says. It does nothing if the job's answer is
// already being passed on, because the cancel then comes too late.
func (p *Pool) abandon(j *job, event scheduler.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !j.isTooLateToCancel {
		p.tellSchedulerLocked(scheduler.Input{Event: event, Job: j.id})
	}
}

// cancelJob cancels j for a reason of the pool's own.
func (p *Pool) cancelJob(j *job) { p.abandon(j, scheduler.Canceled) }

// sendCancel sends the cancel frame to w. It waits for the call frame first, so that the two arrive in order.
func (p *Pool) sendCancel(w *proc, j *job) error {
	// The wait is short: the job's goroutine is writing the call frame, or is giving up on fetching the argument.
	<-j.callSent
	// GraceMS tells the worker how long it may take to answer before the pool goes on to stop it.
	f := &worker.Frame{Kind: worker.KindCancel, ID: j.id, GraceMS: w.cfg.Ladder.Ask.Milliseconds()}
	f.Canceller, f.Reason = j.canceller()
	// A worker that is slow to read frames while it computes can ask for SIGURG before each cancel. The signal comes
	// first, so that it interrupts no system call of the job's cleanup. It is sent under the lock, and only for an
	// unanswered job, so that it cannot hit the worker's next job.
	p.mu.Lock()
	if j.answer == nil && w.has(worker.FeatureSignal) {
		w.tree.Alert()
	}
	p.mu.Unlock()
	return w.conn.Write(f)
}

// canceller returns who canceled j and why. For a relayed cancel, it names the original canceller. If the job's context
// is not done, the pool itself gave up on the job.
func (j *job) canceller() (who, why string) {
	cause := context.Cause(j.ctx)
	if c, ok := errors.AsType[*cluster.Canceled](cause); ok {
		first := c.Origin()
		return first.Canceller.String(), first.Reason()
	}
	if cause != nil {
		return "the caller", cause.Error()
	}
	return "the pool", "it stops the worker, or cannot pass on a message"
}

// isKeepable decides whether the new worker w may be reused after a cancel. It may not if the pool's setting keep is
// false, or if workers are never asked to cancel. By default, it may only if the pool can verify that a job left
// nothing running: the worker reports its threads, and the system lists processes. With keep: true, it is reused
// without that proof.
//
// isKeepable also records in w.checksProcesses whether to look for leftover processes.
func (w *proc) isKeepable() bool {
	cfg := w.cfg
	// A nil Keep is the default. A negative Ladder.Ask skips the request to cancel.
	if cfg.Keep != nil && !*cfg.Keep || cfg.Ladder.Ask < 0 {
		return false
	}
	// An HTTP server does not say which process belongs to which of its jobs, so it is kept unchecked.
	if cfg.Protocol == HTTP && cfg.Concurrency > 1 {
		return true
	}
	isWanted := cfg.Keep != nil
	// FeatureClean means that the worker reports leftover threads. With keep: true, processes are also checked for
	// other workers, except for a minimal one that announces no features.
	if w.has(worker.FeatureClean) || isWanted && len(w.features) > 0 {
		// This trial call shows whether the system lists processes.
		_, err := w.tree.StartedSince(w.tree.Mark(), nil)
		w.checksProcesses = err == nil
	}
	return isWanted || w.checksProcesses
}

// awaitClean reports whether the canceled job j, which w answered, left nothing running. If something is left, the
// scheduler is told, and gives w no new jobs. awaitClean keeps looking until w is stopped, because leftovers may still
// end, or turn out to belong to another job. The last argument of reportLeftover says whether the worker will report
// when the leftover is gone.
func (p *Pool) awaitClean(w *proc, j *job) bool {
	// An HTTP server never confirms that it stopped a request. j.guard, which only runs have, reports ErrLeaseEnded
	// when the node has been cut off from the registrars for so long that other work may start in the run's place. The
	// request must not go on beside that work, so the server is replaced.
	if w.cfg.Protocol == HTTP && j.guard != nil && errors.Is(j.guard.Err(), ErrLeaseEnded) {
		p.reportLeftover(w, j, "a request without a lease", false)
		return false
	}
	a := j.answer
	// The worker itself reports leftover threads. a.cleaned delivers its later report that they ended, and is nil if no
	// such report will come.
	if w.has(worker.FeatureClean) && !a.clean {
		p.reportLeftover(w, j, cmp.Or(a.left, "a thread or task"), a.cleaned != nil)
		if a.cleaned == nil {
			return false
		}
		select {
		case a = <-a.cleaned:
		case <-w.stopping:
			return false
		}
	}
	// If the pool cannot look for this worker's child processes, there is nothing more to check.
	if !w.checksProcesses {
		return true
	}
	// Poll for processes quickly until leftoverWait is over, then report them once, and poll slowly. The first pause
	// also lets the job's last standard error arrive, and ends early if the worker marks the end of that.
	isComplete := w.stderr.Complete()
	for pause, deadline := leftoverPoll, time.Now().Add(leftoverWait); ; isComplete = nil {
		select {
		case <-isComplete:
		case <-time.After(pause):
		case <-w.stopping:
			return false
		}
		left := w.leftover(j, a)
		if left == "" {
			return true
		}
		if pause == leftoverPoll && time.Now().After(deadline) {
			p.reportLeftover(w, j, left, false)
			pause = leftoverWait
		}
	}
}

// reportLeftover tells the scheduler that the canceled job j left something running, so that w is not reused yet. what
// names the leftover for the log. isSettling says that the worker will report when it is gone.
func (p *Pool) reportLeftover(w *proc, j *job, what string, isSettling bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	j.leftRunning = what
	p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Answered, Worker: w.id, Job: j.id, Dirty: true, Settling: isSettling})
}

// leftover names a process that j has started and that may still run, or returns "". a is the worker's latest
// report about j.
func (w *proc) leftover(j *job, a *answer) string {
	// a.others has the processes that the worker attributes to other jobs, or to none.
	pids, err := w.tree.StartedSince(j.startMark, a.others)
	if len(pids) > 0 && w.cfg.Concurrency > 1 {
		// Other jobs may have started processes after the answer, which could not list them. So ignore processes
		// that are younger than the answer. If one of them does belong to j, either an older ancestor still runs
		// and counts, or the process or a younger ancestor is an orphan, which counts too.
		younger, _ := w.tree.StartedSince(a.mark, a.others)
		pids = slices.DeleteFunc(pids, func(pid int) bool { return slices.Contains(younger, pid) && !w.tree.IsOrphan(pid) })
	}
	switch {
	case len(pids) > 0:
		// Only Linux lists processes, so /proc exists. The name stays empty if the process just ended.
		name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pids[0]))
		return fmt.Sprintf("the process %d (%s)", pids[0], bytes.TrimSpace(name))
	case err != nil:
		return "processes that cannot be listed"
	}
	return ""
}

// isTimedOut reports whether j was canceled by its deadline. The cancel of a caller that timed out may arrive slightly
// early, so deadlineSlack is allowed for.
func (j *job) isTimedOut() bool {
	deadline, ok := j.deadline()
	return ok && time.Until(deadline) < deadlineSlack
}

// whyNotKept returns, for the log, why the cancel of a job made the pool stop w instead of reusing it.
func (w *proc) whyNotKept() string {
	switch {
	case w.leftRunning != "":
		return fmt.Sprintf("a canceled job left %.*s running", output.MaxTail, w.leftRunning)
	case w.killCtx.Err() != nil:
		return "a job was killed"
	// The worker got time to answer the cancel, and could have stayed.
	case w.cancelWaited > 0:
		return "a canceled job " + w.replacedErr.fault()
	case w.cfg.Keep != nil && !*w.cfg.Keep:
		return "a job was canceled, and the pool has keep: false"
	case w.cfg.Ladder.Ask < 0:
		return "a job was canceled, and the pool skips ladder.ask"
	}
	return "a job was canceled, and the pool cannot tell whether it has left something running; see the setting keep"
}

// askToEnd is the first, gentle step of stopping w; if it returns while the process runs, SIGINT follows. ctx is done
// when the process exits or the time for this step is over.
//
// If the cause of the stop lets jobs clean up, each unanswered job gets a cancel frame, unless it already got one.
// askToEnd waits for the answers until Ladder.Ask after the latest cancel, and then tells the worker to exit. It
// returns early if a write fails or the answers are late.
func (p *Pool) askToEnd(ctx context.Context, w *proc) {
	var jobs, unasked []*job
	var latest time.Time // When the last of the jobs was asked.
	p.mu.Lock()
	for _, j := range w.jobs {
		if j.cancelSentAt.IsZero() && j.answer == nil && cancelsJobs(w.stopCause) {
			j.cancelSentAt, unasked = time.Now(), append(unasked, j)
		}
		if !j.cancelSentAt.IsZero() {
			jobs = append(jobs, j)
		}
		if j.cancelSentAt.After(latest) {
			latest = j.cancelSentAt
		}
	}
	p.mu.Unlock()
	// A worker that does not read must not block the writes.
	deadline, _ := ctx.Deadline()
	_ = w.in.SetWriteDeadline(deadline)
	for _, j := range unasked {
		if p.sendCancel(w, j) != nil {
			return
		}
	}
	if !latest.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, latest.Add(w.cfg.Ladder.Ask))
		defer cancel()
	}
	for _, j := range jobs {
		select {
		case <-j.answered:
		case <-ctx.Done():
			return
		}
	}
	// The end of its input pipe tells a worker to exit.
	_ = w.in.Close()
	// An HTTP server does not have that pipe, so only a signal ends it. Other workers get time to exit.
	if w.cfg.Protocol != HTTP {
		<-ctx.Done()
	}
}

// cancelsJobs reports whether a worker that is stopped for this cause still works, so that its jobs can clean up.
func cancelsJobs(cause scheduler.Cause) bool {
	return cause == scheduler.Cancel || cause == scheduler.Damaged || cause == scheduler.Closing
}
