package manager

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// An answer is what the manager has heard of the work of an attempt.
type answer struct {
	attempt.Facts // From the slot of a Go endpoint, or the tracker of a pool.

	end  runs.End // Its result or exit status, and its stack trace.
	err  error    // That of the call. It may join the manager's own cancel with sent.
	sent error    // What the actor has sent in place of a result, or the loss of its link.

	lateResult value.JSON // What a Go handler has returned, if a stop has then replaced that with its own error.

	hasResult    bool  // The actor has sent one. If err is set, too, the result is no JSON.
	isBytes      bool  // That result, or lateResult, is the base64 of bytes.
	looksRefused bool  // Judged by err alone, nothing has run.
	expired      error // The timeout or the lease at which the guard has ended the work, or nil.
	isUnreturned bool  // The handler has outlasted its call, and nobody has seen it return.
	isOverdue    bool  // The timeout has passed by the manager's clock.
}

// refused returns the answer for work that has not begun because of err.
func refused(err error) answer { return answer{err: err, looksRefused: true} }

// isRefusal reports whether the actor has done nothing. The error of a handler proves nothing, even if it looks so.
func (a *answer) isRefusal() bool {
	hasWish := a.NoRetry || a.RetryIn > 0 // Only a handler has one, and HasFailed is not set if it was disturbed.
	isStopped := a.Stop != nil || a.IsLate
	isOfHandler := a.HasFailed || hasWish || isStopped
	return a.looksRefused && !isOfHandler
}

// ownError returns the failure that the actor has sent. It is nil after a result, a cancel or a lost link.
func (a *answer) ownError() *cluster.RemoteError {
	own, _ := a.sent.(*cluster.RemoteError) //nolint:errorlint // A cancel may wrap one.
	return own
}

// isLost reports whether the link to the actor was lost. The error of a handler may only wrap such a loss.
func (a *answer) isLost() bool {
	_, isLost := a.sent.(*cluster.LinkLost) //nolint:errorlint // Must not unwrap.
	return isLost
}

// abandoned returns the error that says that a handler of actor has ignored a stop and may still run, or nil.
func (a *answer) abandoned(actor identity.ActorID) *cluster.TooSlow {
	if slow, ok := errors.AsType[*cluster.TooSlow](a.err); ok && slow.Actor.UUID == actor.UUID {
		return slow
	}
	return nil
}

// asksToSnooze reports whether the job wants to run again after RetryIn.
func (a *answer) asksToSnooze() bool {
	own := a.ownError()
	return own != nil && own.Type == attempt.SnoozedType && a.RetryIn > 0
}

// facts are all that decides the outcome of an attempt.
type facts struct {
	answer

	run         journal.Run
	node        identity.ActorID // That of the manager.
	timeout     time.Duration
	isQueued    bool
	isForEntity bool
	hadInput    bool
	mayRetry    bool // The dispatcher decides whether the end is final.
	mayMove     bool // The dispatcher takes the run back after a mismatch, and nothing shows that it has worked.

	repeatsLoss     bool // The dispatcher repeats the attempt if it is lost.
	retriesTimeout  bool // It retries the attempt after its timeout.
	isLocalHandler  bool // The work is a Go handler in the process of the manager.
	isLeasedHandler bool // The work is a Go handler whose own node enforces the lease of the run.

	stop       error // Why the manager has first asked the work to end, or nil.
	isNodeStop bool  // That was the stop of the manager's node.
	isCanceled bool  // These three are the fields of the run.
	isReplaced bool
	canceledBy *queue.Cancel
}

// outcomeOf decides how the attempt of r has ended with a. m.mu is held.
func (m *Manager) outcomeOf(r *run, a answer) outcome {
	f := facts{
		answer: a, run: r.Run, node: m.node.ID(), timeout: r.timeLimit,
		isQueued: r.assignment != nil, isForEntity: r.assignment.isForEntity(),
		hadInput: r.hadInput.Load(), mayRetry: r.mayRetry(), repeatsLoss: r.repeatsLoss, retriesTimeout: r.retriesTimeout,
		stop: context.Cause(r.ctx), isCanceled: r.isCanceled, isReplaced: r.isReplaced, canceledBy: r.canceledBy,
	}
	f.isNodeStop = m.stopCause != nil && errors.Is(f.stop, m.stopCause)
	f.isLocalHandler = r.inGo != nil && r.Run.Actor.Node == f.node.Node
	f.isLeasedHandler = r.inGo != nil && r.Run.LostAfter > 0
	// Input is not stored, and a value shows that a handler has worked after all.
	f.mayMove = r.mayMove() && !f.hadInput && r.output.last <= runs.FramesBefore(&r.Run)
	return decideOutcome(&f)
}
