package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/canceltrace"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// BeginCancel returns a ctx in which all cancels of c are one, with one id and one trace, until end is called. scope
// describes it in that trace. If scope is empty, the first thing that is canceled decides it.
func (c Client) BeginCancel(ctx context.Context, reason, scope string) (_ context.Context, end func()) {
	return c.beginAs(ctx, Cancellation{Reason: reason}, scope)
}

// beginAs begins a cancel, or continues the one that request passes on.
func (c Client) beginAs(ctx context.Context, request Cancellation, scope string) (_ context.Context, end func()) {
	why := cluster.Canceled{Canceller: cmp.Or(request.By, c.self(ctx)), Wave: cmp.Or(request.Wave, c.Wave), Span: request.Span}
	if request.Reason != "" {
		why.Cause = errors.New(request.Reason)
	}
	return c.Node.Internal(door.Key{}).CancelTracer().Begin(ctx, why, scope)
}

// stamp completes a cancel for the registrars. It gets an id of its own, and the wave and the span of the cancel that
// ctx has begun, which may take several such requests.
func (c Client) stamp(ctx context.Context, cancel queue.Cancel, scope string) queue.Cancel {
	cancel.ID = identity.New()
	cancel.Wave, cancel.Span = canceltrace.From(ctx).Step(scope)
	cancel.By = cmp.Or(cancel.By, c.self(ctx))
	cancel.Proof = queue.ProofOf(ctx)
	return cancel
}

// Cancel cancels run, and returns it when its work has ended. A run that is over stays as it is. If its node does
// not answer, the error is a [*SilentError].
func (c Client) Cancel(ctx context.Context, run journal.Run, reason string) (journal.Run, error) {
	return c.CancelAs(ctx, run, Cancellation{ID: run.ID, Reason: reason, Kill: c.Kill})
}

// CancelAs cancels run with the canceller and the reason of request, under the id that links all effects of that cancel
// (Wave), and returns the run when its work has ended. What it does depends on where the run is.
//
// A run that waits in the queue is canceled there, and never begins.
//
// A run that a node has gets the cancel in the store, and on that node (W12). If the run moves meanwhile, the cancel
// follows it. If the node does not answer, the error is a [*SilentError].
//
// If a Go handler outlasts its grace period, the run stays open, and the error is an [*OverdueError]. If the queue
// lacks that cancel, the error says so instead, because a crash could undo it.
//
// A run that is over stays as it is. But if it only counts as lost, as after a restore from a backup, its work may go
// on, and the error matches [cluster.ErrUnreachable].
func (c Client) CancelAs(ctx context.Context, run journal.Run, request Cancellation) (journal.Run, error) {
	ctx, end := c.beginAs(ctx, request, telemetry.ScopeRun)
	defer end()
	for !run.IsOver() {
		request.Wave, request.Span = canceltrace.From(ctx).Step(telemetry.ScopeRun)
		var err error
		if run, err = c.cancelOnce(ctx, run, request); err != nil {
			return run, err
		}
	}
	if IsInDoubt(&run) {
		return run, &refusalError{fmt.Sprintf("run %s was not canceled, and may go on: %s", journal.Short(run.ID), run.Reason), cluster.ErrUnreachable}
	}
	return run, nil
}

// cancelOnce sends request to the dispatcher, and to the node that has run. Without an error, the returned run is over or
// has moved elsewhere.
func (c Client) cancelOnce(ctx context.Context, run journal.Run, request Cancellation) (journal.Run, error) {
	stored := c.beginQueueCancel(ctx, request.forRegistrars())
	defer stored.abandon()
	if !IsInQueue(&run) && !needsStore(&run) {
		return c.cancelOnNode(ctx, run, request, stored)
	}
	// Running work on a node that answers must not wait long for a dispatcher.
	if run.Begun.IsZero() || run.IsSilent() {
		stored.await(ctx)
	} else {
		stored.awaitHeadStart(ctx)
	}
	now, err := stored.run()
	// The stored run does not show the silence of its node.
	isStillSilent := run.IsSilent() && now.Node == run.Node && !now.IsOver()
	if err == nil && !isStillSilent {
		run = now
	}
	if run.IsOver() || IsInQueue(&run) {
		return run, err
	}
	return c.cancelOnNode(ctx, run, request, stored)
}

// needsStore reports whether the end of its work alone would not stop run: it may get back to the queue, be withdrawn
// without a record (W2), or be given to a start with its unique text.
func needsStore(run *journal.Run) bool {
	mayReturn := run.MayRetry() || run.Unique != ""
	return run.Begun.IsZero() || run.Stored && mayReturn
}

// cancelOnNode cancels run on the node that has it, while the dispatcher stores the cancel.
func (c Client) cancelOnNode(ctx context.Context, run journal.Run, request Cancellation, stored *queueCancel) (journal.Run, error) {
	what, done := "run "+journal.Short(run.ID), func() {}
	c.watch.noteRun(&run)
	if !needsStore(&run) || stored.isConfirmed() { // Otherwise the node waits for the dispatcher, too.
		done = c.watch.awaitNode(run.Node, nodeCancel{what, stored})
	}
	now, err := c.cancelAt(ctx, run, request)
	done()
	if err == nil {
		return now, nil
	}
	isLinkLost := errors.As(err, new(*cluster.LinkLost))
	isOverdue := errors.As(err, new(*OverdueError))
	hasNoNews := isOverdue || isLinkLost && run.IsSilent() // The registrars cannot reach such a node either.
	// If the request failed because the run moved or ended, relocate updates run.
	if !hasNoNews && c.relocate(ctx, &run, err) {
		return run, nil
	}
	_, queueErr := stored.wait()
	if queueErr != nil && isOverdue && needsStore(&run) {
		if _, queueErr = c.sendQueueCancel(ctx, request.forRegistrars()); queueErr != nil { // The grace period has passed since.
			return run, &unstoredError{overdue: err, queueErr: queueErr}
		}
	}
	if isLinkLost {
		return run, &SilentError{What: what, Node: run.Node, Err: queueErr}
	}
	return run, err
}

// cancelAt sends request to the manager of run, and waits for the end of the work. It tries once more after a lost
// link, and cancels the work directly if the manager is too busy to answer.
func (c Client) cancelAt(ctx context.Context, run journal.Run, request Cancellation) (journal.Run, error) {
	ctx = telemetry.Extract(ctx, request.Span)
	request.Proof = queue.ProofOf(ctx)
	manager := c.Node.Internal(door.Key{}).Service(run.Node, Service)
	now, err := CancelRun.Call(ctx, manager, request)
	switch {
	case manager.Refused(err, cluster.ErrBusy):
		return Client{Node: c.Node, Kill: request.Kill}.cancelWork(ctx, run, request.Reason)
	case errors.As(err, new(*cluster.LinkLost)): // Its node may have stalled, and be back soon.
		now, err = CancelRun.Call(ctx, manager, request)
	}
	return now, asOverdue(run.ID, err)
}

// cancelWork cancels the work of run by its id, and polls until its attempt is over. Unlike a call of the manager, this
// needs no free task on the node, so it works when the node is overloaded.
func (c Client) cancelWork(ctx context.Context, run journal.Run, reason string) (journal.Run, error) {
	if _, err := c.StopWork(ctx, run, c.Node.StopID, c.cause(reason)); err != nil && !errors.Is(err, cluster.ErrNotFound) {
		return run, err
	}
	for { // The manager learns of the end a moment after the work's node.
		now, err := c.Find(ctx, run.ID.String())
		if err != nil || hasLeftWork(&run, &now) {
			return now, err
		}
		if queue.IsOverdue(&now) {
			return now, &OverdueError{now.ID, cluster.TooSlow{Actor: now.Actor}}
		}
		if sleep.For(ctx, findPause) != nil {
			return run, context.Cause(ctx)
		}
	}
}

// hasLeftWork reports whether a run that was at work has ended or has gone back to the queue by now.
func hasLeftWork(was, now *journal.Run) bool {
	hasReturned := IsInQueue(now) || now.Moves > was.Moves+queue.ReportVersionStep
	return now.IsOver() || now.Attempt > max(was.Attempt, 1) || hasReturned
}
