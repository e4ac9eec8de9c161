package nurseries

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/actor/supervision"
)

// A childFunc runs a child once, until it ends. It calls started when the child is up. Its error may be a
// [*Departure].
type childFunc func(ctx context.Context, started func()) (supervision.Ending, error)

// A Supervisor drives the machine of a supervised nursery: it tells the machine what has
// happened, and starts and stops the children that the machine names. The lock of the scope
// guards it.
type Supervisor struct {
	*Scope
	policy   supervision.Policy
	machine  *supervision.Machine
	children map[supervision.ID]*child
	wake     chan struct{} // Tells watch that the machine's state has changed.
}

// NewSupervisor returns a supervisor to pass to [Open].
func NewSupervisor(policy supervision.Policy) *Supervisor {
	return &Supervisor{policy: policy, machine: supervision.New(policy), children: make(map[supervision.ID]*child), wake: make(chan struct{}, 1)}
}

// A child is a task or an actor that may start again.
type child struct {
	id      supervision.ID // Its ID in the machine; zero without a supervisor.
	bounded bool           // See [Scope.Run].
	run     childFunc

	ctx       context.Context // The ctx of the current run, which stop cancels.
	stop      context.CancelCauseFunc
	stoppedAt time.Time // When it was stopped because of another child, or zero.
}

// Keep starts run as a child of the nursery. If the nursery has a supervisor, restart says when the child is
// restarted. bounded says that run ends by itself in time after a cancel, and so is never abandoned; see [Scope.Run].
func (s *Scope) Keep(restart supervision.When, bounded bool, run childFunc) {
	c := &child{bounded: bounded, run: run}
	c.ctx, c.stop = context.WithCancelCause(s.Ctx)
	s.admit(restart, c)
	s.begin(c)
}

// admit adds c, whose ctx must be set, to the supervisor, if there is one. From now on the end of another child
// may stop it.
func (s *Scope) admit(restart supervision.When, c *child) {
	if su := s.supervisor; su != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		c.id = su.machine.Add(restart)
		su.children[c.id] = c
	}
}

// begin runs c once on a goroutine of the nursery, and calls settle when it has ended.
func (s *Scope) begin(c *child) {
	ctx, stop := c.ctx, c.stop
	how := supervision.Failed // This value stays if c.run panics.
	s.Run(c.bounded, func() (err error) {
		how, err = c.run(ctx, func() { s.supervisor.update(func(m *supervision.Machine) { m.Up(c.id) }) })
		return shutdown.Because(ctx, err)
	}, func(err error) {
		cause := context.Cause(ctx)
		stop(nil)
		s.settle(c, how, err, cause)
	})
}

// update calls change with the machine, under the lock, and wakes watch. It does nothing if su is nil.
func (su *Supervisor) update(change func(*supervision.Machine)) {
	if su == nil {
		return
	}
	su.mu.Lock()
	defer su.mu.Unlock()
	change(su.machine)
	select {
	case su.wake <- struct{}{}:
	default: // A wakeup is pending already.
	}
}

// settle handles the end of a run of c, which returned err. cause is why its ctx was canceled, or nil. Without
// a supervisor, or once the scope is canceled, err fails the nursery. Otherwise the machine decides which
// children stop and restart.
func (s *Scope) settle(c *child, how supervision.Ending, err, cause error) {
	su := s.supervisor
	err, left := departure(err)
	// A child that only reports its stop for a restart has not failed.
	//nolint:errorlint // Only the cause itself is meant.
	if _, isRestart := cause.(*restarting); isRestart && fault.IsCancellation(err, cause) {
		err = context.Cause(s.Ctx) // nil, unless the scope was canceled during the restart.
	}
	if su == nil || s.Ctx.Err() != nil {
		s.Fail(err)
		return
	}
	// gaveUp says that the restart limit is exceeded, and again that c will start again.
	gaveUp, again := false, false
	su.update(func(m *supervision.Machine) {
		now := time.Now()
		var stop []supervision.ID
		switch {
		case left == nil: // The end has nothing to do with the child's node.
			stop, gaveUp = m.Ended(now, c.id, how)
		case left.IsPlanned:
			stop, gaveUp = m.Ended(now, c.id, supervision.Moved)
		default:
			stop, gaveUp = m.Lost(now, c.id, left.Fence)
		}
		c.stoppedAt = time.Time{}
		// stoppedAt lets dueChildren notice a child that ignores this cancel.
		for _, id := range stop {
			su.children[id].stoppedAt = now
			su.children[id].stop(&restarting{err})
		}
		if again = m.Has(c.id); !again {
			delete(su.children, c.id)
		}
	})
	// Only the first two cases fail the nursery. It survives any other end, which is at most logged.
	switch _, isCancel := fault.Cancellation(err); {
	case again && s.Host.IsClosed() && errors.Is(err, fault.ErrClosed): // It cannot start again.
		s.Fail(err)
	case gaveUp:
		s.Fail(fmt.Errorf("%w: %d within %v, and then: %w", fault.ErrRestarts, su.policy.Max, su.policy.Within, cmp.Or(err, errEnded)))
	case left != nil && left.IsPlanned && isCancel:
		// Log: The node of a supervised actor drains. `restart` says whether the actor starts elsewhere.
		s.Host.Log.Info("child left a draining node", slog.Int("child", int(c.id)), slog.Bool("restart", again))
	case err != nil && !fault.IsCancellation(err, cause):
		// Log: A supervised child failed. `restart` says whether it starts again.
		s.Host.Log.Warn("child failed", slog.Int("child", int(c.id)), slog.Bool("restart", again), slog.String("error", err.Error()))
	}
}

// A Departure is the error of an actor that has ended because its node drained, closed or was lost. Only
// the supervisor needs to know that: the program gets Err.
type Departure struct {
	Err       error
	IsPlanned bool          // The node has drained.
	Fence     time.Duration // How much longer the actor may run there.
}

// Error returns the text of Err.
func (d *Departure) Error() string { return d.Err.Error() }

// departure returns the error for the program, and the Departure if err is one.
//
//nolint:revive,staticcheck // The errors are its results, not its failure.
func departure(err error) (plain error, d *Departure) {
	if d, ok := err.(*Departure); ok { //nolint:errorlint // Nothing wraps it.
		return d.Err, d
	}
	return err, nil
}

// errEnded is the failure of a permanent child that returned none.
var errEnded = errors.New("it ended")

// A restarting is the cause with which a child is stopped for a restart after another child has ended.
type restarting struct{ cause error }

// Error includes the other child's failure, if it had one.
func (r *restarting) Error() string {
	return fmt.Sprintf("restarted, because another child ended: %v", cmp.Or(r.cause, errEnded))
}

// Unwrap returns the other child's failure.
func (r *restarting) Unwrap() error { return r.cause }

// start begins to supervise the children of s, until the returned function is called.
func (su *Supervisor) start(s *Scope) (end func()) {
	su.Scope = s
	var wg sync.WaitGroup
	wg.Go(su.watch) // Ends with the scope.
	return func() {
		s.stop(nil)
		wg.Wait()
	}
}

// watch starts children again when it is time, and fails the nursery if a child that must restart does not stop. It
// returns when the scope is canceled.
func (su *Supervisor) watch() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-su.wake:
		case <-timer.C:
		case <-su.Ctx.Done():
			su.mu.Lock()
			defer su.mu.Unlock()
			// Drop the pending restarts, or the nursery would wait for them forever.
			su.machine.GiveUp()
			su.checkIdle()
			return
		}
		due, wait := su.dueChildren(time.Now())
		if wait < 0 {
			su.Fail(&fault.TooSlow{Actor: *su.Host.Actor, Grace: su.Needs.Get().String()})
		}
		for _, c := range due {
			if su.Ctx.Err() == nil {
				su.begin(c)
			}
		}
		if wait > 0 {
			timer.Reset(wait)
		}
	}
}

// dueChildren returns the children that must start now. If wait is positive, it is when to call again. If wait is
// negative, a child that was stopped for a restart has not ended in time. If wait is zero, nothing is due before the
// machine changes. Each returned child has a fresh ctx.
func (su *Supervisor) dueChildren(now time.Time) (due []*child, wait time.Duration) {
	su.mu.Lock()
	defer su.mu.Unlock()
	defer su.checkIdle()
	start, wait := su.machine.Start(now)
	for _, id := range start {
		c := su.children[id]
		c.ctx, c.stop = context.WithCancelCause(su.Ctx)
		due = append(due, c)
	}
	for _, c := range su.children {
		// A bounded child ends in time by itself, so only the others get a deadline.
		if c.stoppedAt.IsZero() || c.bounded {
			continue
		}
		left := c.stoppedAt.Add(su.Needs.Get()).Sub(now)
		if left <= 0 {
			return due, -1
		}
		if wait == 0 || left < wait {
			wait = left
		}
	}
	return due, wait
}
