package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// This file decides how an attempt has ended, for every kind of worker. It does no I/O, reads no clock and takes no
// lock. facts.go collects what it needs, and docs/guarantees.md states its rules for users.

// How many bytes are kept of the text of an error, and of its stack trace.
const (
	// Limit (history): Message and stack trace of a failed run: {bytes} and {maxStack bytes}. The middle is left out.
	maxText  = 8 << 10
	maxStack = 32 << 10
)

// doneText begins the reason of a run whose work has succeeded, and that has failed all the same.
const doneText = "its work was done, but the run failed afterwards: "

// exitPause is how long the process of a node that has stopped gets to exit, with the handlers that it has abandoned.
//
// Limit (failures): Pause before the next attempt, if a node has stopped while a Go handler ignored its cancel: {}. The
// attempts overlap if that process lives longer.
const exitPause = 20 * time.Second

var errUnreturned = errors.New("its handler has ignored a stop, and its node was lost before the handler returned")

// An outcome says how an attempt has ended.
type outcome struct {
	event event // One of workEnded, workRefused and mismatched.
	cause error // What has ended the attempt. It is nil after a result or an exit status.

	end        runs.End
	wave       identity.UUID // Of the cancel that has ended the attempt, if one has.
	cancelSpan [25]byte      // The latest span of that cancel.
	isDone     bool          // Its work was done, and something has failed after that.

	// Unless noRetry is set, the dispatcher retries the run if its options cover the end, or retryIn is set.
	noRetry bool
	retryIn time.Duration
}

// decideOutcome returns how the attempt with these facts has ended, who has canceled it, and whether a retry may follow.
func decideOutcome(f *facts) outcome {
	if f.isDoneInTime() {
		f.err, f.hasResult = nil, true
		f.end.Result = f.lateResult
	}
	o := outcome{event: workEnded, cause: f.cause(), end: f.end}
	o.end.Run = f.run
	o.end.Run.IsOverdue, o.end.Run.Reason = false, ""
	switch {
	case f.IsMismatch && f.mayMove && f.stop == nil:
		o.event = mismatched
	case f.isRefusal() && f.stop == nil && isTemporaryRefusal(o.cause):
		o.event = workRefused
	}
	// Once a stop has reached the handler, its error is that stop, and cannot ask for a retry. It can still forbid one,
	// because only the handler knows whether its work is safe to repeat.
	o.noRetry = f.NoRetry
	if f.HasFailed || f.Stop == nil && !f.IsLate {
		o.retryIn = f.RetryIn
	}
	isUnseen := f.isUnreturned || errors.Is(o.cause, errAbandoned)
	if isUnseen {
		o.retryIn = f.pauseForHandler()
	}
	if f.asksToSnooze() {
		o.takeSnooze(f)
	}
	hasSucceeded := f.IsDone || f.hasResult && !f.IsLate
	o.isDone = hasSucceeded && o.cause != nil && !f.asksToSnooze()
	// Whoever has canceled the run expects that state, and no retry follows in any case.
	if o.isDone && !f.isCanceled {
		o.describeDone(f)
	} else {
		o.describe(f)
	}
	if isUnseen {
		o.keepFirstStop(f)
	}
	if f.isCanceled && !o.isSnooze() {
		o.nameCancel(f)
	}
	// The bytes of a Python caller are a packed value, which others read as plain JSON.
	o.end.Run.ResultIsBytes = f.isBytes && o.cause == nil && f.run.Format != tagged.FormatTags
	o.noRetry = o.noRetry || o.isDone || f.forbidsRetry(o.cause)
	return o
}

// pauseForHandler returns how long the next attempt waits for work whose end nobody has seen. It is zero if nothing bounds
// that work.
func (f *facts) pauseForHandler() time.Duration {
	switch {
	case f.isUnreturned, f.isLocalHandler:
		return exitPause
	case f.isLeasedHandler: // As after a crash of the manager.
		return f.run.LostAfter + leaseMargin
	}
	return 0
}

// keepFirstStop lets the cancel or the timeout that a lost handler has ignored decide about its repeat.
func (o *outcome) keepFirstStop(f *facts) {
	c, _ := fault.Cancellation(f.Stop)
	timeout, isTimedOut := errors.AsType[timeoutError](f.stop)
	switch {
	case c != nil && f.isRequestedAtActor(c):
		queue.NameCancel(&o.end.Run, cancelOf(c))
		o.wave, o.cancelSpan = c.Wave, c.Span
		o.noRetry = true
	case isTimedOut:
		o.end.Run.Reason = timeout.Error() + "; " + o.end.Run.Reason
		o.noRetry = o.noRetry || !f.retriesTimeout
	}
}

// isRequestedAtActor reports whether somebody has asked for c past the manager.
func (f *facts) isRequestedAtActor(c *cluster.Canceled) bool {
	// A program cancels in the name of its node, as that node does when it closes, and at the end of the lease.
	isNodesOwn := f.IsClosing || errors.As(f.stop, new(*leaseError))
	if isNodesOwn && f.isHost(c.Origin().Canceller) {
		return false
	}
	return !f.isManagers(c) && !job.IsInterruption(c, f.run.Actor)
}

// isManagers reports whether the manager has sent c.
func (f *facts) isManagers(c *cluster.Canceled) bool {
	own, _ := errors.AsType[*cluster.Canceled](f.stop)
	return c.Canceller.UUID == f.run.ID || own != nil && own.Wave == c.Wave
}

// isHost reports whether by is the node of the actor. A cancel for a user has the name of that user.
func (f *facts) isHost(by identity.ActorID) bool {
	return by.UUID == f.run.Actor.Node.UUID && by.Name == f.run.Actor.Node.Name
}

// isDoneInTime reports whether a Go handler has returned its result just before a stop that nobody has asked for.
func (f *facts) isDoneInTime() bool {
	c, _ := fault.Cancellation(f.sent)
	if c == nil || !f.IsDone || f.lateResult == nil {
		return false
	}
	return !f.isCanceled && (f.isDrain(c) || job.IsInterruption(c, f.run.Actor))
}

// isInterrupted reports whether cause comes from a failure, a drain or a lost link around the attempt, other than the
// drain of its own node.
func (f *facts) isInterrupted(cause error) bool {
	if c, _ := fault.Cancellation(cause); c != nil {
		return !f.isManagers(c) && !f.isDrain(c) && job.IsInterruption(c, f.run.Actor)
	}
	hasWish := f.NoRetry || f.RetryIn > 0 // The handler has decided what its error means.
	if hasWish || f.ownError() == nil {
		return false
	}
	return f.IsInterrupted || f.HasFailed && job.IsInterruption(cause, f.run.Actor)
}

// isSnooze reports whether the run is to wait again, because its job has asked for that.
func (o *outcome) isSnooze() bool { return errors.Is(o.cause, errSnoozed) }

// cause returns the error that has ended the attempt, or nil if that has a result or an exit status.
func (f *facts) cause() error {
	switch {
	// A handler that returns no error after its timeout may have stopped early.
	case f.err == nil && !f.IsLate:
		return nil
	case f.isUnreturned:
		return errUnreturned
	// After an earlier cancel, the deadline has ended only the clean-up.
	case f.expired != nil:
		return cmp.Or(f.stopAtActor(), f.stop, f.expired)
	// Another actor may do the work, unless the run was canceled meanwhile.
	case f.isRefusal() && !f.isCanceled:
		return f.err
	case f.HasFailed && f.ownError() != nil:
		return f.sent
	case f.HasFailed && f.isOwnCancel():
		text := "nobody has canceled the run, but its handler has returned: " + f.sent.Error()
		return &cluster.RemoteError{Source: f.run.Actor, Type: "context.Canceled", Message: text}
	// Nobody has seen the work end.
	case f.isLost(), errors.Is(f.err, errAbandoned):
		return f.err
	}
	return cmp.Or(f.firstStop(), f.err)
}

// isOwnCancel reports whether the handler, or one that it has called, has returned the cancel of a ctx of its own.
func (f *facts) isOwnCancel() bool {
	c, _ := fault.Cancellation(f.sent)
	return c != nil && (c.Origin().Canceller.UUID == f.run.Actor.UUID || job.IsOwnCancel(c))
}

// stopAtActor returns the cancel that somebody has sent past the manager to a Go handler, which has then outlasted it, or nil.
func (f *facts) stopAtActor() error {
	c, _ := fault.Cancellation(f.Stop)
	if c == nil || f.abandoned(f.run.Actor) == nil {
		return nil
	}
	if by := c.Canceller.UUID; by == f.run.ID || by == f.run.Actor.Node.UUID { // That node cancels at the end of the lease.
		return nil
	}
	return c
}

// firstStop returns the cancel, the timeout or the end of a lease that has reached the attempt first, or nil.
func (f *facts) firstStop() error {
	// The work keeps only its first cancel. One in the name of the run is the manager's own, and f.stop has its cause.
	// The error of a stopped handler may wrap the cancel of other work.
	seen := []error{cmp.Or(f.Stop, f.err)}
	if f.abandoned(f.run.Actor) != nil && f.ownError() != nil {
		seen = append(seen, f.ownError().Members...)
	}
	for _, err := range seen {
		if c, _ := fault.Cancellation(err); c != nil && c.Canceller.UUID != f.run.ID {
			return err
		}
	}
	if f.stop != nil {
		return f.stop
	}
	// The actor may notice the timeout before the manager does.
	if f.IsLate || f.isOverdue && errors.Is(f.err, context.DeadlineExceeded) {
		return timeoutError(f.timeout)
	}
	return nil
}

// forbidsRetry reports whether no attempt may follow one that cause has ended.
func (f *facts) forbidsRetry(cause error) bool {
	switch {
	case f.isCanceled:
		return true
	case f.mayRetry && f.hadInput: // Input is not kept, so the next attempt would lack it.
		return true
	// The work may still be running. The retry of a Go handler waits for the exit of its process, or for its lease.
	case errors.Is(cause, errAbandoned):
		return f.pauseForHandler() == 0
	case cause == nil:
		return false
	}
	// An invalid or forbidden request would fail again. But a handler may get such errors from its own calls.
	code := job.CodeOf(cause, f.run.Actor)
	isRejected := code == job.CodeArgument || code == job.CodeNotAllowed
	return code == job.CodeBadRequest || isRejected && !f.HasFailed
}

// takeSnooze changes the cause to errSnoozed, or to why the run cannot snooze. A stop wins over that, except for the stop
// of the node, after which the run is to wait again anyway.
func (o *outcome) takeSnooze(f *facts) {
	isStopped := f.stop != nil && !f.isNodeStop
	switch {
	case isStopped, f.isCanceled, f.expired != nil:
		o.cause, o.retryIn = cmp.Or(f.stop, o.cause), 0
		return
	case !f.isQueued:
		o.cause = &attempt.Snooze{Delay: f.RetryIn}
	case f.hadInput:
		o.cause = errSnoozeInput
	case f.run.Attempt >= queue.MaxAttempts:
		o.cause = errSnoozeTooMany
	default:
		o.cause, o.retryIn = errSnoozed, f.RetryIn
	}
	o.noRetry = !o.isSnooze()
}

// describe sets the state, the reason and the canceller.
func (o *outcome) describe(f *facts) {
	r, exit := &o.end.Run, o.end.Exit
	if exit != nil {
		r.Exit = new(int(exit.Status))
	}
	remote, isRemote := errors.AsType[*cluster.RemoteError](o.cause)
	switch c, _ := fault.Cancellation(o.cause); {
	case o.cause == nil && exit != nil && exit.Status != 0:
		r.State, r.Reason = journal.RunFailed, fmt.Sprintf("exit status %d", exit.Status)
	case o.cause == nil && exit != nil: // The program has succeeded, possibly with a warning.
		r.State, r.Reason = journal.RunOK, exit.Warning()
	case o.cause == nil:
		r.State = journal.RunOK
	// The run went too long without contact to the registrars, or the node stopped without seeing the work end.
	case errors.As(o.cause, new(*leaseError)), errors.Is(o.cause, errAbandoned), errors.Is(o.cause, errUnreturned):
		r.State, r.Reason = journal.RunLost, o.cause.Error()
	case errors.As(o.cause, new(timeoutError)): // This comes before the cancel, because a timeout also cancels the work.
		r.State, r.Reason = journal.RunDeadline, o.cause.Error()
		o.addDetail(f)
	case f.isInterrupted(o.cause):
		o.describeInterruption(f, c)
	case c != nil:
		first := c.Origin() // Name who began the cancel, not who passed it on.
		r.State, r.Reason = journal.RunCanceled, first.Reason()
		r.Canceller = first.Canceller
		r.Drained, r.Replaced = f.isDrain(c), f.isReplaced
		o.wave, o.cancelSpan = c.Wave, c.Span
		o.addDetail(f)
	case isRemote: // The actor itself returned the error.
		r.State, r.Reason = journal.RunFailed, o.cause.Error()
		o.describeSource(remote)
		o.end.IsRejected = f.IsMismatch || job.IsRejection(remote, f.run.Actor)
	case errors.As(o.cause, new(*cluster.LinkLost)):
		r.State, r.Reason = journal.RunLost, o.cause.Error()
	default:
		r.State, r.Reason = journal.RunFailed, o.cause.Error()
	}
	r.Reason = job.CutMiddle(r.Reason, maxText)
}

// describeInterruption makes the run lost if the dispatcher then repeats it. Otherwise it is a failure, because its work is
// known to be over, and because the options may still retry errors. c is nil unless the cause is a cancel.
func (o *outcome) describeInterruption(f *facts, c *cluster.Canceled) {
	r := &o.end.Run
	r.State, r.Reason = journal.RunFailed, o.cause.Error()
	if c != nil {
		r.Reason = interruptionText(f, c)
		o.wave, o.cancelSpan = c.Wave, c.Span
		o.addDetail(f)
	} else {
		o.describeSource(f.ownError())
	}
	if f.repeatsLoss && !f.isCanceled {
		r.State = journal.RunLost
	}
}

// interruptionText says what has interrupted an attempt with c, without calling that a cancel.
func interruptionText(f *facts, c *cluster.Canceled) string {
	first := c.Origin()
	what := "it"
	if f.HasFailed {
		what = "work that it has called"
	}
	if first.Cause == nil {
		return fmt.Sprintf("%v has interrupted %s, by ending its actor", first.Canceller, what)
	}
	return fmt.Sprintf("%v has interrupted %s: %s", first.Canceller, what, first.Reason())
}

// nameCancel makes a canceled run name its canceller, also if something else has ended the attempt first.
func (o *outcome) nameCancel(f *facts) {
	by := f.canceledBy
	if c, ok := errors.AsType[*cluster.Canceled](f.stop); ok && by == nil && !f.isNodeStop { // The node cancels an unattended run.
		by = cancelOf(c)
	}
	if detail := queue.CrossCancel(&o.end.Run, by); detail != "" {
		o.end.Run.Replaced = f.isReplaced
		o.end.Source, o.end.ErrorType = "", ""
		o.end.Stack = job.CutMiddle(strings.TrimSpace(detail+"\n"+o.end.Stack), maxStack)
		if c, ok := errors.AsType[*cluster.Canceled](f.stop); ok {
			o.wave, o.cancelSpan = c.Wave, c.Span
		}
	}
}

// cancelOf returns who has begun c, and why.
func cancelOf(c *cluster.Canceled) *queue.Cancel {
	return &queue.Cancel{By: c.Origin().Canceller, Reason: c.Origin().Reason(), Wave: c.Wave, Span: c.Span}
}

// describeDone makes the run a failure that says that its work was done.
func (o *outcome) describeDone(f *facts) {
	r := &o.end.Run
	r.State, r.Reason = journal.RunFailed, doneText+o.cause.Error()
	if own := f.ownError(); own != nil { // Clients expect the source at the start of the reason.
		done := *own
		done.Message = doneText + own.Message
		r.Reason = done.Error()
		o.describeSource(own)
	}
	r.Reason = job.CutMiddle(r.Reason, maxText)
}

func (o *outcome) describeSource(remote *cluster.RemoteError) {
	o.end.Source, o.end.ErrorType = remote.Source.String(), remote.Type
	o.end.Stack = job.CutMiddle(remote.Stack, maxStack)
}

// addDetail adds what the work has made of the stop that has ended it. The handler's own error goes with the stack trace,
// which only those who may read the run see.
func (o *outcome) addDetail(f *facts) {
	o.end.Result = nil // It may be incomplete.
	own := f.ownError()
	switch slow := f.abandoned(f.run.Actor); {
	case slow != nil:
		o.end.Run.Reason += "; " + slow.Error()
	case o.isDone: // That is common, and programs compare the reason with the text of their cancel.
		o.end.Stack = "its work was done before the cancel reached it"
	case own != nil:
		o.end.Stack = job.CutMiddle(strings.TrimSpace(own.Type+": "+own.Message+"\n"+own.Stack), maxStack)
	}
}

// isDrain reports whether only the stop of a node has canceled the attempt with c.
func (f *facts) isDrain(c *cluster.Canceled) bool {
	by, host := c.Origin().Canceller, f.run.Actor.Node
	switch {
	case f.isCanceled:
		return false
	case f.isNodeStop && by.Equal(f.node):
		return true
	// The node of the actor need not be that of the manager.
	case by.Node == host && errors.Is(c, cluster.ErrMoved):
		return true
	}
	// A program cancels in the name of its node, too. But its node ends an entity also when it has lost the name.
	isEndOfEntity := f.isForEntity && f.stop == nil && c.Origin().Indirect
	isHostsOwn := f.IsClosing || isEndOfEntity
	return isHostsOwn && f.isHost(by)
}
