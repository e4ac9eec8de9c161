package nurseries

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
)

// Begin runs task in the nursery in, as [Scope.Run] does, and waits until it has called started; see Begin of package
// cluster. first is the value that task passed to started. ctx can cancel the task only until then.
func Begin[T any](ctx context.Context, in *Scope, task func(ctx context.Context, started func(T)) error) (first T, err error) {
	if ctx.Err() != nil {
		return first, context.Cause(ctx)
	}
	scope, stop := context.WithCancelCause(in.Ctx)
	b := &beginning[T]{stop: stop, settled: make(chan struct{})}
	taskCtx, endWait := mailbox.KeepStart(scope, ctx) // The start of an entity may wait for the task, until that has started.
	defer endWait()
	started := func(first T) { endWait(); b.started(first) }
	if !in.Run(false, func() error { return shutdown.Because(scope, task(taskCtx, started)) }, func(err error) {
		defer stop(nil)
		err = b.end(scope, err)
		// If the nursery's cancel cut the task short, pass its cause to Fail, which records the interruption.
		if err == nil && b.interrupted {
			err = context.Cause(in.Ctx) // Nil, unless the nursery's scope has ended.
		}
		in.Fail(err)
	}) {
		// The nursery has finished, so the task was not run.
		stop(nil)
		return first, shutdown.Join(fault.ErrClosed, context.Cause(in.Ctx))
	}
	select {
	case <-b.settled:
		return b.first, b.err
	case <-scope.Done(): // The nursery was canceled, or task called started twice.
	case <-ctx.Done():
		b.cancel(context.Cause(ctx))
	}
	// The task is canceled now. Give it its grace period to end, and then return without it.
	timer := time.NewTimer(in.Host.EndLimits.Grace + in.Host.EndLimits.More)
	defer timer.Stop()
	select {
	case <-b.settled:
		return b.first, b.err
	case <-timer.C:
	case <-in.Host.EndLimits.Hard:
	}
	b.abandon(shutdown.Join(context.Cause(scope), &fault.TooSlow{Actor: *in.Host.Me, Grace: in.Host.EndLimits.Grace.String()}))
	return b.first, b.err
}

// A beginning is the handshake between a task and the caller of Begin, its starter, which waits for it.
type beginning[T any] struct {
	stop    context.CancelCauseFunc // Cancels the task.
	settled chan struct{}           // Closed when first or err is there; they do not change afterwards.
	first   T                       // The value that the task passed to started.
	err     error                   // Why the task has not started.
	// interrupted is set if the task was canceled before it called started. Only the task's goroutine uses it.
	interrupted bool

	mu       sync.Mutex // Guards what follows, and the closing of settled.
	done     bool       // settled is closed.
	refused  bool       // The starter does not want the first value any more.
	begun    bool       // The task has called started in time.
	repeated error      // Set if started was called twice.
}

// settle gives the starter its result, and reports false if it has one already. b.mu is held.
func (b *beginning[T]) settle(first T, err error) bool {
	if b.done {
		return false
	}
	b.first = first
	b.err = err
	b.done = true
	close(b.settled)
	return true
}

// started is the callback that the task gets. A second call cancels the task. A call after the starter has stopped
// waiting is ignored.
func (b *beginning[T]) started(first T) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.begun:
		b.repeated = fmt.Errorf("%w: started was called twice", fault.ErrMisuse)
		b.stop(b.repeated)
	case !b.refused && b.settle(first, nil):
		b.begun = true
	}
}

// cancel cancels the task because its starter has stopped waiting, unless the task is settled.
func (b *beginning[T]) cancel(cause error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.done {
		b.refused = true
		b.stop(cause)
	}
}

// abandon gives the starter err, unless the task is settled. The task keeps running, and the nursery still waits for
// it.
func (b *beginning[T]) abandon(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var none T
	b.settle(none, err)
}

// end handles the return of the task with err, and returns the error that must fail the nursery, or nil. After the
// task has called started, its error belongs to the nursery. Before that, it belongs to the starter, and the nursery
// gets it only if it is a real failure and the starter has stopped waiting.
func (b *beginning[T]) end(ctx context.Context, err error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.begun {
		// A second call of started fails the task whatever it returns. err may be that misuse already.
		if b.repeated != nil && !fault.IsCancellation(err, b.repeated) {
			err = shutdown.Join(err, b.repeated)
		}
		return err
	}
	failed := err != nil // Neither a cancel nor a missing call of started counts as a failure of the nursery.
	switch cause := context.Cause(ctx); {
	case cause != nil && (err == nil || fault.IsCancellation(err, cause)):
		err = cause
		failed = false
		b.interrupted = true
	case err == nil:
		err = fmt.Errorf("%w: the task did not call started", fault.ErrNotStarted)
	}
	var none T
	if b.settle(none, err) || !failed {
		return nil
	}
	return err // Its starter has given up, so the nursery gets it.
}
