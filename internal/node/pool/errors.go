package pool

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/process"
)

// An ExitError is the failure of a job whose program has ended: a worker died during the
// job, or a program that ran only for the job failed.
type ExitError struct {
	Exit      string // The exit status or signal, as text.
	Status    int    // The exit status; -1 after a signal.
	Stderr    string // The end of its standard error.
	Leftovers int    // See [Exit].
}

func newExitError(exit process.Exit, stderr string) *ExitError {
	return &ExitError{Exit: exit.String(), Status: exit.Code, Stderr: stderr, Leftovers: exit.Leftovers}
}

// Error says how the program ended, and quotes the end of its standard error.
func (e *ExitError) Error() string {
	text := e.Exit
	if e.Leftovers > 0 {
		text += " (" + Exit{Leftovers: e.Leftovers}.Warning() + ")"
	}
	if e.Stderr != "" {
		text += ": " + e.Stderr
	}
	return text
}

// ErrorType returns the label of this error in telemetry.
func (*ExitError) ErrorType() string { return "process_exit" }

// A JobError is a failure of a job that its worker reported.
type JobError struct{ Type, Message, Stack string }

// Error returns the worker's message.
func (e *JobError) Error() string {
	if e.Message == "" {
		return e.Type
	}
	return e.Message
}

// ErrorType returns the type of the error in the worker's language.
func (e *JobError) ErrorType() string { return e.Type }

// Trace returns the stack trace in the worker's language.
func (e *JobError) Trace() string { return e.Stack }

// maxTrace is how many bytes of a stack trace are logged.
const maxTrace = 16 << 10

// logFailure logs err with its stack trace, if it has one.
func (p *Pool) logFailure(j *job, err error) {
	if e, ok := errors.AsType[*JobError](err); ok && e.Stack != "" {
		p.log.Warn("job failed", slog.String("endpoint", j.endpoint), slog.String("context", j.info.ID),
			slog.String("error", fmt.Sprintf("%s: %.*s\n%.*s", e.Type, maxStderr, e.Message, maxTrace, e.Stack)))
	}
}

// outcome returns the error that the caller of j gets, given the reason why the job has ended.
func (p *Pool) outcome(j *job, why reason) error {
	if cause := context.Cause(j.ctx); cause != nil && why != done {
		return j.withStack(cause)
	}
	switch why {
	case done, jobCanceled: // A job may be canceled by the pool, because of j.err.
		return j.err
	case refused:
		return fmt.Errorf("%w: %d jobs running, %d waiting in the pool of %s", cluster.ErrBusy, p.cfg.Workers, p.cfg.Queue, p.name())
	case overShare:
		return fmt.Errorf("%w: %q has %d jobs waiting in the pool of %s, as many as per_owner.queue allows", cluster.ErrBusy, j.owner, max(0, p.cfg.PerOwner.Queue), p.name())
	case noWorker:
		p.mu.Lock()
		defer p.mu.Unlock()
		return fmt.Errorf("%w: no worker can start: %w", cluster.ErrBusy, p.failure) // Another pool may do the job.
	case poolClosed:
		return fmt.Errorf("pool of %s: %w", p.name(), cluster.ErrClosed)
	default:
		return fmt.Errorf("worker died: %w", j.worker.failure)
	}
}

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
func (j *job) withStack(cause error) error {
	var stderr string
	switch {
	case j.stderr != nil:
		stderr = *j.stderr
	case j.worker != nil && (j.program == nil || !j.program.sendsStderr):
		stderr = j.worker.stderr.String()
	}
	stack := strings.TrimSpace(fmt.Sprintf("%.*s\n%s", maxTrace, strings.TrimSpace(j.stack), stderr))
	if stack == "" {
		return cause
	}
	return canceledError{cause, stack}
}
