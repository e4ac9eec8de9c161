package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
)

// Limit (go): Hooks of `OnEnd`: {} for each actor. `OnEnd` returns `ErrBusy`.
const maxHooks = 10_000

// A Hook runs in the last turn of an actor.
type Hook = func(ctx context.Context, reason error) error

// OnEnd adds a hook to a.
func (a *Actor) OnEnd(f Hook) error {
	needsTime, err := a.needExtras().addHook(f)
	if needsTime {
		a.allowForHooks()
	}
	if err != nil {
		return a.node.asNode(err)
	}
	return nil
}

// addHook adds f, and reports whether it is the first hook of an actor that has been entered.
func (x *extras) addHook(f Hook) (needsTime bool, err error) {
	a := x.actor
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.isOver:
		return false, fmt.Errorf("%w: OnEnd comes too late for %v", fault.ErrClosed, a.ID)
	case len(x.hooks) == maxHooks:
		return false, fmt.Errorf("%w: %v has %d hooks, which is the limit of OnEnd", fault.ErrBusy, a.ID, maxHooks)
	case len(x.hooks) == 0:
		x.holdsTerm = a.term != nil && a.term.Enter()
	}
	x.hooks = append(x.hooks, f)
	return x.isEntered && len(x.hooks) == 1, nil
}

// allowForHooks makes those who wait for the end of a wait for its hooks, too.
func (a *Actor) allowForHooks() { a.grace.Hold(a.grace.Get() + a.node.Cfg.Heartbeat) }

// HasHooks reports whether hooks wait for the end of a.
func (a *Actor) HasHooks() bool {
	x := a.needExtras()
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.hooks) > 0
}

// Discard ends a with c in place of [Node.Enter]. Its Serve has succeeded, so [Actor.Conclude] still runs its hooks.
func (a *Actor) Discard(c *fault.Canceled) { a.cause.Store(c) }

// Conclude follows the end of the tasks and the nursery of a, or its failed start. It waits for running timers, and runs the
// hooks. It logs their failures, reports them to Drain or Close, and returns them. Further calls wait for the same result.
func (a *Actor) Conclude() error {
	a.mu.Lock()
	a.isOver = true
	x := a.extras.Load()
	a.mu.Unlock()
	if x == nil {
		return nil
	}
	x.conclude.Do(x.end)
	return x.endFailure
}

// end does the work of [Actor.Conclude].
func (x *extras) end() {
	a, reason := x.actor, fault.ErrClosed
	c, isCanceled := a.CanceledBy()
	if isCanceled {
		reason = c
	}
	x.stopTimers(reason)
	if x.firings != nil { // It no longer changes.
		x.endFailure = a.node.CleanupFailure(x.firings.Ctx, x.firings.Close())
	}
	x.mu.Lock()
	x.isOver = true
	hooks, isEntered := x.hooks, x.isEntered
	x.hooks = nil
	if x.notice != nil {
		x.notice.detach()
	}
	x.mu.Unlock()
	isDiscarded := isCanceled && !a.IsEnding()
	if (isEntered || isDiscarded) && len(hooks) > 0 {
		x.endFailure = shutdown.Join(x.endFailure, x.runHooks(hooks, reason))
	}
	if x.endFailure != nil {
		// Log: A hook of `OnEnd` or the last timer of `actor` has failed, or the hooks could not run. State that they save
		// may be lost.
		a.node.Cfg.Logger.Warn("actor failed at its end", slog.String("actor", a.ID.Name), slog.String("error", x.endFailure.Error()))
		a.ReportEnd(x.endFailure)
	}
	if x.holdsTerm { // After the report, because a drain waits only for the name.
		a.term.Leave()
	}
}

// runHooks runs the hooks in one turn, and abandons them after CancelGrace.
func (x *extras) runHooks(hooks []Hook, reason error) error {
	a := x.actor
	ctx, stop := context.WithTimeout(a.background(), a.node.Cfg.CancelGrace)
	defer stop()
	scope := a.newScope()
	scope.Cancel(nil) // That starts the grace period.
	report := func(err error) { scope.Fail(hookFailure(err, reason)) }
	scope.Run(false, func() error {
		if _, hasPanicked := a.Failure().(*fault.Panic); hasPanicked { //nolint:errorlint // Not that of another actor.
			return errors.New("a hook has not run: a turn has panicked")
		}
		err := a.inTurns(ctx, a.mailboxes(), func(ctx context.Context) error {
			for _, f := range slices.Backward(hooks) {
				if a.term.Check() != nil {
					return fmt.Errorf("the node has lost the lease of %q, so another one may hold that name", a.term.id.Name)
				}
				if err := ctx.Err(); err != nil {
					return err
				}
				report(f(ctx, reason))
			}
			return nil
		})
		if err == nil || errors.As(err, new(*fault.Panic)) {
			return err
		}
		return fmt.Errorf("a hook has not run: %s", err.Error())
	}, report)
	return scope.Close()
}

// hookFailure returns err, which may be nil, in a form that no nursery takes for the echo of a cancel.
func hookFailure(err, reason error) error {
	if err = fault.Sane(err); err == nil {
		return nil
	}
	if _, isCancel := fault.Cancellation(err); isCancel || errors.Is(reason, err) {
		return fmt.Errorf("OnEnd: %s", err.Error())
	}
	return fmt.Errorf("OnEnd: %w", err)
}

// mailboxes returns those of the actor's endpoints, each once.
func (a *Actor) mailboxes() (boxes []*mailbox.Box) {
	for _, e := range a.endpoints {
		if e.Mailbox != nil && !slices.Contains(boxes, e.Mailbox) {
			boxes = append(boxes, e.Mailbox)
		}
	}
	return boxes
}

// inTurns calls f while it has the turns of all boxes.
func (a *Actor) inTurns(ctx context.Context, boxes []*mailbox.Box, f func(context.Context) error) error {
	if len(boxes) == 0 {
		return f(ctx)
	}
	turn := mailbox.New(boxes[0], mailbox.Chain(ctx), nil, &a.ID, "OnEnd")
	turn.Join()
	return turn.Run(ctx, func(ctx context.Context) error { return a.inTurns(ctx, boxes[1:], f) })
}
