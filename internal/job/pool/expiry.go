package pool

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/internal/process"
)

var (
	// ErrLeaseEnded ends a job whose lease was not extended in time.
	ErrLeaseEnded = errors.New("no registrar has confirmed the node within the lost_after of the run")
	// ErrTimedOut ends a job at [Deadlines].Timeout. It matches [context.DeadlineExceeded].
	ErrTimedOut = fmt.Errorf("the timeout of the run has passed: %w", context.DeadlineExceeded)
)

// Deadlines bound the job of a run. A zero moment does not apply.
type Deadlines struct {
	// Timeout is when the job is canceled. Its processes are killed Grace later; see [RunPolicy].
	Timeout process.Instant
	Grace   time.Duration
	// Lease is when the processes of the job are killed, unless it is extended. LostAfter is its whole length. The job
	// is canceled Grace earlier, but by no more than a quarter of LostAfter.
	Lease     process.Instant
	LostAfter time.Duration
	// Cancel must cancel the call of the job. It gets [ErrTimedOut] or [ErrLeaseEnded], once at most. The call should
	// have no deadline of its own, which after a freeze would drop a result that came in time.
	Cancel func(why error)
}

const (
	// clockPoll is the longest pause between two looks at the clock, because Go's timers stand during suspend.
	clockPoll = time.Second
	// lateness is by how much a cancel must be overdue to show that this process has not run for a while. The job may
	// have finished meanwhile, so the cancel then waits for its result.
	lateness = 250 * time.Millisecond
	// resultWait is how long it waits while the job may still run, and killedWait how long after the shim's deadline.
	resultWait = 500 * time.Millisecond
	killedWait = 5 * time.Second
)

// An expiry decides when a job with Deadlines is canceled. It does no I/O, and reads no clock.
type expiry struct {
	Deadlines
	isRevoked  bool // The lease has ended before its time.
	hasBegun   bool
	isCanceled bool
	waitsUntil process.Instant // For a result, see lateness. It is zero if there was no such wait.
}

// earlier returns the earlier of two moments, derived from the timeout and from the lease, with the matching error. A
// moment is ignored if d lacks that deadline. Both results are zero if d has neither.
func (d *Deadlines) earlier(timeout, lease process.Instant) (process.Instant, error) {
	switch {
	case d.Lease != 0 && (d.Timeout == 0 || lease < timeout):
		return lease, ErrLeaseEnded
	case d.Timeout != 0:
		return timeout, ErrTimedOut
	}
	return 0, nil
}

// killAt returns when and why the shim kills the job.
func (d *Deadlines) killAt() (process.Instant, error) {
	return d.earlier(d.Timeout.Add(d.Grace), d.Lease)
}

// cancelAt returns when and why the job is canceled; the error is nil if it never is. The cause is its timeout or its
// lease, whichever comes first. The lease lets the job run for LostAfter without contact to a registrar, and the job is
// killed when it ends. So the cancel comes earlier by Grace, the time for cleanup, but leaves at least three quarters
// of the lease for work. If the lease is revoked, the cancel is due at once.
func (e *expiry) cancelAt() (process.Instant, error) {
	if e.isRevoked {
		return 0, ErrLeaseEnded
	}
	return e.earlier(e.Timeout, e.Lease.Add(-min(e.Grace, e.LostAfter/4)))
}

// extend moves the end of the lease forward. An expired or revoked lease is never extended, because the job may already
// have been killed.
func (e *expiry) extend(now, lease process.Instant) {
	if now < e.Lease && !e.isRevoked {
		e.Lease = max(e.Lease, lease)
	}
}

// begin records that the job starts. If its cancel is already due, for its timeout or because its lease is about to
// end, begin returns that error instead. The lease is how long the job may run without contact to a registrar. A job
// with neither always starts.
func (e *expiry) begin(now process.Instant) error {
	if at, why := e.cancelAt(); why != nil && at <= now {
		return why
	}
	e.hasBegun = true
	return nil
}

// step returns why the job must be canceled now, or nil. It returns an error once at most.
//
// A cancel that is overdue by more than lateness shows that this process was frozen. A started job may have finished
// meanwhile, so the cancel is put off once, to let the result arrive.
func (e *expiry) step(now process.Instant) error {
	at, why := e.cancelAt()
	// A nil why means that the job has no deadline. A zero waitsUntil means that no cancel is being put off.
	if e.isCanceled || why == nil || now < at {
		e.waitsUntil = 0
		return nil
	}
	if e.hasBegun && e.waitsUntil == 0 && now.Sub(at) > lateness {
		e.waitsUntil = now.Add(e.resultTimeout(now))
	}
	if now < e.waitsUntil {
		return nil
	}
	e.isCanceled = true
	return why
}

// resultTimeout returns how long an overdue cancel waits for a result that may be in the pipe. After the kill deadline
// the job cannot be running, so a long wait is safe. Before it, half of the remaining time is left for cleanup. Without
// an enforced deadline, the wait is short, because the job may still run.
func (e *expiry) resultTimeout(now process.Instant) time.Duration {
	switch kill, _ := e.killAt(); {
	case kill == 0 || !process.EnforcesDeadlines:
		return resultWait
	case kill <= now:
		return killedWait
	default:
		return min(resultWait, kill.Sub(now)/2)
	}
}

// pause returns the time until the deadlines must be checked again: when the job's cancel is due, or at waitsUntil if
// the cancel was put off because the job's result may be about to arrive. It is at most clockPoll, because Go's timers
// stop while the system is suspended.
func (e *expiry) pause(now process.Instant) time.Duration {
	at, why := e.cancelAt()
	// No cancel is pending: it already happened, or the job has no deadline.
	if e.isCanceled || why == nil {
		return clockPoll
	}
	return min(clockPoll, max(at, e.waitsUntil).Sub(now))
}
