package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool/output"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/worker"
)

// An ExitError is the failure of a job whose program has ended: a worker died during the
// job, or a program that ran only for the job failed.
type ExitError struct {
	Exit      string // The exit status or signal, as text.
	Status    int    // The exit status; -1 after a signal.
	Stderr    string // The end of its standard error.
	Leftovers int    // See [jobs.Exit].
}

func newExitError(exit process.Exit, stderr string) *ExitError {
	return &ExitError{Exit: exit.String(), Status: exit.Code, Stderr: stderr, Leftovers: exit.Leftovers}
}

// Error says how the program ended, warns if it left processes behind, and quotes the end of its standard error.
func (e *ExitError) Error() string {
	text := e.Exit
	if e.Leftovers > 0 {
		text += " (" + jobs.Exit{Leftovers: e.Leftovers}.Warning() + ")"
	}
	if e.Stderr != "" {
		text += ": " + e.Stderr
	}
	return text
}

// ErrorType returns the label of this error in telemetry.
func (*ExitError) ErrorType() string { return "process_exit" }

// A JobError is a failure of a job that its worker reported.
type JobError struct {
	Type, Message, Stack string
	BadRequest           bool // The handler blames the caller. See [IsBadRequest].
}

// Error returns the worker's message, or the type of the error if there is no message.
func (e *JobError) Error() string {
	if e.Message == "" {
		return e.Type
	}
	return e.Message
}

// ErrorType returns the type of the error in the worker's language, or the label by which other nodes recognize a
// bad request.
func (e *JobError) ErrorType() string {
	if e.BadRequest {
		return worker.CodeBadRequest
	}
	return e.Type
}

// Trace returns the stack trace in the worker's language.
func (e *JobError) Trace() string { return e.Stack }

// IsBadRequest reports whether the handler of a job, on any node, has rejected its input.
func IsBadRequest(err error) bool {
	if remote, ok := errors.AsType[*cluster.RemoteError](err); ok {
		return remote.Type == worker.CodeBadRequest
	}
	e, ok := errors.AsType[*JobError](err)
	return ok && e.BadRequest
}

// A ReplacedError is the failure of a job whose worker was replaced to end another job, which had been canceled.
type ReplacedError struct {
	Canceller, Reason string // Who canceled the other job, and why.
	Answered          bool   // The other job answered its cancel, but left threads or processes running.
	Damaged           bool   // The other job has ended, but its cancel has broken the worker. The other fields are not set.

	owner string // That of the other job.
}

// toldTo returns e for a job of owner. The reason of a cancel may be an error, which is not for other owners.
func (e *ReplacedError) toldTo(owner string) *ReplacedError {
	if owner == e.owner {
		return e
	}
	return &ReplacedError{Canceller: e.Canceller, Answered: e.Answered, Damaged: e.Damaged}
}

// Error says why the worker was replaced: another job's cancel broke it (Damaged), or that job did not end cleanly.
func (e *ReplacedError) Error() string {
	if e.Damaged {
		return "the worker was replaced, and this job ended with it, because the cancel of another job seems to have broken the worker"
	}
	text := fmt.Sprintf("the worker was replaced, and this job ended with it, because another job %s after it was canceled by %s", e.fault(), e.Canceller)
	if e.Reason == "" {
		return text
	}
	return text + ": " + e.Reason
}

// fault says what the canceled job did wrong. If it answered its cancel, its leftovers were the problem.
func (e *ReplacedError) fault() string {
	if e.Answered {
		return "left threads or processes running"
	}
	return "did not end in time"
}

// ErrorType returns the label of this error in telemetry.
func (*ReplacedError) ErrorType() string { return "worker_replaced" }

// maxTrace is how many bytes of a stack trace are logged.
const maxTrace = 16 << 10

// logFailure logs the error of j if its handler raised it with a stack trace. Long messages and traces are cut.
func (p *Pool) logFailure(j *job, err error) {
	if e, ok := errors.AsType[*JobError](err); ok && e.Stack != "" {
		// Log: The handler raised an error. The caller gets it, too.
		p.log.WarnContext(j.ctx, "job failed", slog.String("endpoint", j.endpoint), slog.String("context", j.info.ID), slog.String("caller_id", j.info.CallerID),
			slog.String("error", fmt.Sprintf("%s: %.*s\n%s", e.Type, output.MaxTail, e.Message, jobs.CutMiddle(e.Stack, maxTrace))))
	}
}

// errFull returns the error for a job that may not wait. why is OverShare if too many jobs of that owner wait, and
// otherwise the whole queue is full. A negative limit per owner allows none, and is shown as 0.
func (p *Pool) errFull(owner string, why scheduler.Reason) error {
	cfg := p.config()
	if p.IsCordoned() {
		return fmt.Errorf("%w: the machine with the pool of %s is cordoned", cluster.ErrBusy, cfg.commandLine())
	}
	if why == scheduler.OverShare {
		return fmt.Errorf("%w: %q has %d jobs waiting in the pool of %s, as many as per_owner.queue allows", cluster.ErrBusy, owner, max(0, cfg.PerOwner.Queue), cfg.commandLine())
	}
	return fmt.Errorf("%w: %d jobs running, %d waiting in the pool of %s", cluster.ErrBusy, cfg.Workers*cfg.Concurrency, cfg.Queue, cfg.commandLine())
}

// outcome returns the error that the caller of j gets, now that j has ended.
//
// A finished job keeps its own result, even if the caller canceled meanwhile. Otherwise the caller's cancel comes
// first, and then the scheduler's reason. In the remaining cases the job ended with its worker: by its own deadline, by
// the cancel of another job, or by a crash.
func (p *Pool) outcome(j *job) error {
	if j.endReason == scheduler.Done {
		return j.err
	}
	if cause := context.Cause(j.ctx); cause != nil {
		return j.withStack(cause)
	}
	cfg := p.config()
	switch j.endReason {
	// The caller did not cancel, so the pool did, because of j.err.
	case scheduler.JobCanceled:
		return j.err
	// Too many jobs wait, either in all (Refused) or of this job's owner (OverShare).
	case scheduler.Refused, scheduler.OverShare:
		return p.errFull(j.owner, j.endReason)
	// The caller took the job back while it waited.
	case scheduler.Returned:
		return fmt.Errorf("%w: no worker of the pool of %s has become free", cluster.ErrBusy, cfg.commandLine())
	case scheduler.NoWorker:
		p.mu.Lock()
		defer p.mu.Unlock()
		// j has a worker here only if a process was to start for j alone. The failure is recorded with that worker's
		// settings, which a reload may have replaced since.
		if j.worker != nil {
			cfg = j.worker.cfg
		}
		// With ErrBusy, the job may go to another pool. startFailure is nil until the failing worker has exited, and
		// errStillFailing then points to the node's log.
		return fmt.Errorf("%w: no worker can start: %w", cluster.ErrBusy, cmp.Or(cfg.startFailure, errStillFailing))
	case scheduler.PoolClosed:
		return fmt.Errorf("pool of %s: %w", cfg.commandLine(), cluster.ErrClosed)
	default:
	}
	switch w := j.worker; {
	// The job's answer stands, unless the worker exceeded a resource limit.
	case j.answeredBeforeStop && w.exit.Exceeded == 0:
		return j.err
	// The worker was killed at a deadline of this job. The test also records the error that Err returns.
	case j.guard.deadlineError(w) != nil:
		return j.guard.Err()
	// The worker was stopped because of another job's cancel.
	case j.endReason == scheduler.Collateral:
		return w.replacedErr.toldTo(j.owner)
	// The bad frame of a shared worker may contain another job's output, so it is not quoted.
	case w.cfg.Concurrency > 1 && errors.As(w.failure, new(*worker.BadFrame)):
		return errors.New("worker died: it sent a bad frame; the node's log has the details")
	default:
		return fmt.Errorf("worker died: %w", w.failure)
	}
}

// errWorkerExpired is the failure of a worker that its shim has killed at the deadline of a job.
var errWorkerExpired = errors.New("it was killed, because one of its runs went on past its timeout or its lost_after")

// errStillFailing stands in for the failure of a worker that has not exited yet.
var errStillFailing = errors.New("the node's log says why")

// A canceledError wraps the cause of a job's cancel, and adds the stack trace that the job reported.
type canceledError struct {
	error
	stack string
}

// Unwrap returns the cause.
func (e canceledError) Unwrap() error { return e.error }

// Trace returns what becomes the Stack of the [cluster.Canceled].
func (e canceledError) Trace() string { return e.stack }

// withStack returns cause with the stack trace of the canceled job, and the end of its standard error.
//
// If the worker went on to other jobs, the text saved at the end of j is used. Standard error is left out if the caller
// already received all of it.
func (j *job) withStack(cause error) error {
	var stack, stderr string
	if j.answer != nil {
		stack = j.answer.stack
	}
	switch {
	case j.stderr != nil:
		stderr = *j.stderr
	// j.program is set only if the job runs a plain command, and only such a job can stream its standard error.
	case j.worker != nil && (j.program == nil || !j.program.sendsStderr):
		stderr = j.worker.stderrTail()
	}
	stack = strings.TrimSpace(jobs.CutMiddle(strings.TrimSpace(stack), maxTrace) + "\n" + stderr)
	if stack == "" {
		return cause
	}
	return canceledError{cause, stack}
}
