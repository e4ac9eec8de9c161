// Package nurseries runs groups of goroutines, none of which outlives its [Scope]. The first failure cancels
// the others; under a [Supervisor], the failed child is restarted instead. The package knows neither actors nor
// contexts: to it, an actor is a goroutine that waits for the actor's end.
//
// The goroutines of a nursery are its tasks, the owners of its actors, and one that restarts
// children. The nursery waits for all of them before it returns, but for tasks that ignore their
// cancel, which it names.
package nurseries

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/actor/stacks"
)

// A Scope holds the goroutines and failures of one nursery.
type Scope struct {
	Host  Host
	Ctx   context.Context         // Done when the nursery is canceled or Open returns.
	stop  context.CancelCauseFunc // Cancels Ctx.
	Needs shutdown.Bound          // How long its goroutines may take to end after the cancel.
	tasks sync.WaitGroup          // All goroutines, also those that were abandoned.

	mu          sync.Mutex         // Guards what follows.
	running     map[*task]struct{} // The goroutines that the nursery still waits for.
	idle        chan struct{}      // Closed when the body has returned and nothing runs any more.
	isBodiless  bool               // It is from New. This never changes.
	isOfActor   bool               // See SetOfActor.
	over        bool               // idle is closed, so new tasks are not waited for.
	interrupted bool               // Canceling the scope has cut some work short.
	errs        shutdown.Failures  // What Open returns.
	supervisor  *Supervisor        // nil if children are not restarted. The pointer never changes.
}

// A task is a goroutine of a nursery.
type task struct {
	label   stacks.Label // Finds its stack if it is abandoned.
	bounded bool         // It runs Tandem's own code, which ends in bounded time.
}

// A Host says where a nursery runs.
type Host struct {
	*Node
	Me    *identity.ActorID // The canceller of the nursery's cancels.
	Actor *identity.ActorID // The actor that has opened it; zero outside of actors.
	Term  Term              // nil unless the nursery runs under the name of a singleton or an entity.
}

// A Node is what all nurseries of a node have in common.
type Node struct {
	EndLimits *shutdown.Limits
	Abandoned *shutdown.Abandoned
	Log       *slog.Logger
	IsClosed  func() bool     // Reports whether the node is closed, so that no actor can restart.
	Draining  <-chan struct{} // Closed when the node drains, so that endless tasks should end.
}

// A Term keeps a name while goroutines run under it, also abandoned ones.
type Term interface {
	Enter() bool // Adds a goroutine, unless the name has been given back.
	Leave()      // Undoes a successful Enter.
}

// New returns a scope without a body, so that no goroutine waits for it. ctx must never be done. The scope calls
// canceled, which must not block, after each cancel and failure. Its owner must then call [Scope.Close].
func New(ctx context.Context, h Host, canceled func()) *Scope {
	s := newScope(ctx, h, nil)
	s.isBodiless = true
	stop := s.stop
	s.stop = func(cause error) { stop(cause); canceled() }
	return s
}

func newScope(ctx context.Context, h Host, above func(time.Duration)) *Scope {
	scope, stop := context.WithCancelCause(ctx)
	s := &Scope{Host: h, stop: stop}
	s.Ctx = &scopeCtx{scope, s}
	s.Needs.Init(h.EndLimits, above)
	return s
}

// Close waits for the goroutines of a scope from [New], and returns their failures.
func (s *Scope) Close() error {
	s.finish()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.errs.Join()
}

// Open runs body in a new scope and waits for its goroutines; see Nursery of package cluster. su may be nil.
// above is called with the time that the shutdown may take; if it is nil, the [shutdown.Waiter] of ctx is used.
func Open(ctx context.Context, h Host, su *Supervisor, above func(time.Duration), body func(context.Context, *Scope) error) error {
	if above == nil {
		above = shutdown.Waiter(ctx)
	}
	s := newScope(ctx, h, above)
	defer s.stop(nil)
	s.supervisor = su
	if su != nil {
		defer su.start(s)()
	}
	returned := false
	defer func() {
		if !returned { // body panicked or exited: nothing may outlive it.
			s.stop(fault.ErrClosed)
			s.finish()
		}
	}()
	s.Fail(shutdown.Because(s.Ctx, body(s.Ctx, s)))
	s.finish()
	returned = true
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.errs.Join()
	// Work that the caller's ctx cut short must not look like a success. The nursery's own Cancel is no error.
	if err == nil && s.interrupted && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// Run runs f on a goroutine of the nursery and passes its error to end. Unless bounded is set, the goroutine is
// abandoned if it does not end in time after a cancel.
//
// An abandoned task may call Run after the nursery has finished. Run then reports false, and runs f only if it
// is bounded; f ends at once, because its ctx is done.
func (s *Scope) Run(bounded bool, f func() error, end func(error)) bool {
	t := &task{label: stacks.NewLabel(), bounded: bounded}
	s.mu.Lock()
	over := s.over
	if !over {
		if s.running == nil {
			s.running = make(map[*task]struct{})
		}
		s.running[t] = struct{}{}
	}
	s.mu.Unlock()
	if over && !bounded {
		return false
	}
	isInTerm := s.Host.Term != nil && s.Host.Term.Enter()
	s.tasks.Go(func() {
		if isInTerm {
			defer s.Host.Term.Leave()
		}
		// Only a goroutine that may be abandoned needs the label.
		if !bounded {
			t.label.Set()
		}
		defer s.ended(t)
		if s.Host.Actor.IsZero() {
			shutdown.Guard(f, end)
		} else {
			runActorTask(f, end)
		}
	})
	return !over
}

// ended removes t from the running tasks, or from the abandoned goroutines if it was abandoned.
func (s *Scope) ended(t *task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.running[t]; !ok {
		s.Host.Abandoned.Remove(t.label)
		return
	}
	delete(s.running, t)
	if len(s.running) == 0 && s.isBodiless {
		s.running = nil // Such a scope may last long, as one of very many.
	}
	s.checkIdle()
}

// checkIdle closes idle if the body has returned, no task runs and no restart is pending. s.mu is held.
func (s *Scope) checkIdle() {
	waits := s.supervisor != nil && s.supervisor.machine.Len() > 0 // For a restart.
	hasWork := len(s.running) > 0 || waits
	if !hasWork && s.idle != nil && !s.over {
		s.over = true
		close(s.idle)
	}
}

// finish waits until nothing runs any more: without a limit while the scope lives, and for as
// long as s.Needs says when it is canceled.
func (s *Scope) finish() {
	s.mu.Lock()
	s.idle = make(chan struct{})
	s.checkIdle()
	s.mu.Unlock()
	select {
	case <-s.idle:
	case <-s.Ctx.Done():
		if !s.Needs.Wait(s.idle) {
			// The bound has passed. Give up the program's tasks, and keep waiting for Tandem's own, under a watchdog.
			s.abandon()
			// Evidence waits twice the given time, so it fires after one more bound. s.tasks.Wait is skipped, because
			// it would wait for the abandoned tasks.
			defer s.Host.Abandoned.Evidence("nursery", s.Needs.Get()/2)()
			<-s.idle
			return
		}
	}
	s.tasks.Wait() // All tasks have ended, but their goroutines may not have exited yet.
}

// abandon abandons the tasks that did not end in time (scenario J-22).
func (s *Scope) abandon() {
	slow := &fault.TooSlow{Actor: *s.Host.Actor, Grace: s.Needs.Get().String()}
	s.mu.Lock()
	defer s.mu.Unlock()
	for t := range s.running {
		if !t.bounded {
			delete(s.running, t)
			s.Host.Abandoned.Add(t.label, slow)
			s.Host.Abandoned.Report(shutdown.Goroutine{Label: t.label, Slow: slow})
			s.errs.Add(slow) // Add ignores duplicates.
		}
	}
	s.checkIdle()
}

// isMine reports whether err says that the nursery itself has canceled an actor. A task that uses an actor of
// the nursery may get that error before its own ctx is done.
func (s *Scope) isMine(err error) bool {
	c, ok := fault.Cancellation(err) // A cancel that is joined with a failure is a failure.
	if !ok || c == nil {
		return false
	}
	return c.Canceller.Equal(*s.Host.Me) && fault.IsCancellation(err, c)
}

// Fail records err and cancels the scope. It does nothing if err is nil. An error that only repeats the scope's own
// cancel is not recorded. After the nursery has finished, err is logged, because Open can no longer return it.
func (s *Scope) Fail(err error) {
	if err == nil {
		return
	}
	err = fault.Sane(err)
	// An error that merely reports the scope's own cancel is no new failure.
	echo := s.Ctx.Err() != nil && (fault.IsCancellation(err, context.Cause(s.Ctx)) || s.isMine(err))
	s.mu.Lock()
	over := s.over
	switch {
	case echo:
		s.interrupted = true
	case !over:
		s.errs.Add(err)
	}
	s.mu.Unlock()
	if echo {
		return
	}
	if over { // It comes from an abandoned task.
		s.Host.Log.Error("failure not told", slog.String("error", err.Error()))
	}
	s.stop(err)
}

// Cancel ends everything in the scope because of cause, which may be nil.
func (s *Scope) Cancel(cause error) { s.stop(cmp.Or(cause, shutdown.ErrRequested)) }

// Interrupt records that a child has ended because its ctx was done. A child that returns no error in that case calls
// it, so that Open still reports a cancel of its ctx.
func (s *Scope) Interrupt() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.interrupted = s.interrupted || s.Ctx.Err() != nil // Otherwise it is a restart.
}
