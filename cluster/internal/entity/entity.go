package entity

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/cluster/internal/driver"
	"github.com/tandem-actors/tandem/cluster/internal/engine"
	"github.com/tandem-actors/tandem/cluster/internal/nurseries"
	"github.com/tandem-actors/tandem/cluster/internal/shutdown"
	"github.com/tandem-actors/tandem/fault"
)

// startTimeout is how long the Serve of a kind may take.
const startTimeout = 5 * time.Minute

var (
	errIdle      = errors.New("it was idle")
	errPanicked  = errors.New("one of its endpoints has panicked")
	errSlowStart = fmt.Errorf("it has not started within %v", startTimeout)
)

// An entity is an actor with its term and its nursery. It ends when the nursery is canceled, and everything else that
// ends it cancels the nursery.
type entity struct {
	host  *Host
	key   string
	idle  time.Duration
	actor *engine.Actor
	start atomic.Pointer[start] // nil once the actor is up.
	used  atomic.Int64          // When it was last used, as the time since born.

	// begin sets these fields before the actor can be reached.
	term *engine.Term
	own  *nurseries.Scope
	born time.Time

	mu    sync.Mutex  // Guards timer.
	timer *time.Timer // Checks whether the entity is idle. It is nil if the entity never is, or has ended.
}

// A start is what the callers of an entity wait for until it is up.
type start struct {
	done   chan struct{}
	answer answer // Set before done is closed.
}

// Key returns the key of the entity in which ctx runs.
func Key(ctx context.Context) string {
	for t := engine.TermOf(ctx); t != nil; t = t.Outer() {
		if e, ok := t.Owner.(*entity); ok {
			return e.key
		}
	}
	return ""
}

// begin claims the name and starts the actor. Unless the actor runs, begin removes the entity.
func (e *entity) begin(r *Route) answer {
	n, a := e.host.node, e.actor
	var err error
	if e.term, err = n.BeginTerm(n.Closing, r.Name); err != nil {
		defer e.host.remove(e)
		return e.host.explain(err)
	}
	e.term.Owner, e.born = e, time.Now()
	e.own = nurseries.New(context.WithValue(e.term.Context(), driver.SelfKey{}, &a.ID), nurseries.Host{
		Terms: n.Terms(), Abandoned: &n.Abandoned, Log: n.Cfg.Logger, IsClosed: n.IsClosed, Me: a.ID, Actor: a.ID, Term: e.term,
	}, nil)
	a.SetTerm(e.term)
	isEntered, obstacle := e.serve(r)
	cause := context.Cause(e.own.Ctx)
	if cause == nil {
		e.watch()
		return answer{Verdict: running, Actor: a.ID}
	}
	// If the node has ended the term, or could not register the actor, a start may succeed elsewhere or later.
	if e.term.Context().Err() != nil || obstacle != nil {
		e.logFailure(e.end(isEntered))
		return answer{Why: cause.Error()}
	}
	if err = e.end(isEntered); err == nil {
		err = driver.NewCancel(a.ID, cause) // It has canceled its own nursery.
	}
	return answer{Verdict: failed, Actor: a.ID, Failure: n.Marshal(err, a.ID)}
}

// serve creates the endpoints, and makes the actor reachable. If that fails, it cancels the nursery. obstacle
// is a failure that is not the entity's own.
func (e *entity) serve(r *Route) (isEntered bool, obstacle error) {
	n, own := e.host.node, e.own
	var endpoints []driver.Endpoint
	served := make(chan struct{})
	own.Run(false, func() (err error) {
		endpoints, err = e.host.kinds[r.Kind].Serve(own.Ctx, own, r.Arg)
		return shutdown.Because(own.Ctx, err)
	}, func(err error) {
		own.Fail(err)
		close(served)
	})
	timeout := time.NewTimer(startTimeout)
	defer timeout.Stop()
	select {
	case <-served:
	case <-own.Ctx.Done():
	case <-timeout.C:
		own.Fail(errSlowStart)
	}
	if own.Ctx.Err() != nil {
		return false, nil
	}
	if err := n.Enter(e.actor, endpoints, own.Needs.Raise); err != nil {
		if own.Fail(err); n.IsClosed() {
			return false, err
		}
		return false, nil
	}
	// Announce cancels the actor if it fails. It does not get the nursery's ctx, whose end would look like an obstacle.
	return true, n.Announce(e.term.Context(), e.actor)
}

// watch arranges the end of an entity that is up.
func (e *entity) watch() {
	if e.idle > 0 {
		e.Used()
		e.mu.Lock()
		// However short its idle time, the entity waits for the call that has started it.
		e.timer = time.AfterFunc(max(e.idle, e.host.node.Cfg.LinkTimeout), e.endIfIdle)
		e.mu.Unlock()
	}
	context.AfterFunc(e.own.Ctx, func() { e.logFailure(e.end(true)) })
}

// Used implements [engine.Owner].
func (e *entity) Used() { e.used.Store(int64(time.Since(e.born))) }

// Panicked implements [engine.Owner].
func (e *entity) Panicked(a *engine.Actor) {
	if a == e.actor {
		e.host.node.CancelActor(a, driver.NewCancel(a.ID, errPanicked))
	}
}

// Canceled implements [engine.Owner]. Other actors of the term belong to the nursery, which watches them itself.
func (e *entity) Canceled(a *engine.Actor, c *fault.Canceled) {
	if a == e.actor {
		e.own.Cancel(c)
	}
}

// endIfIdle cancels the entity if it has not been used for its idle time, and otherwise sets the timer again.
func (e *entity) endIfIdle() {
	left := e.idle - (time.Since(e.born) - time.Duration(e.used.Load()))
	if left <= 0 {
		if e.term.ShutIfIdle() {
			e.host.node.CancelActor(e.actor, driver.NewCancel(e.host.node.ID, errIdle))
			return
		}
		left = max(e.idle, engine.DrainPoll)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.timer != nil {
		e.timer.Reset(left)
	}
}

// end ends an entity whose nursery is canceled, gives its name back, and returns the failures of the nursery.
func (e *entity) end(isEntered bool) error {
	e.mu.Lock()
	if e.timer != nil {
		e.timer.Stop()
		e.timer = nil
	}
	e.mu.Unlock()
	cause := context.Cause(e.own.Ctx)
	var slow error
	if isEntered {
		if e.term.Context().Err() == nil { // Otherwise the term cancels the actor, in the name of the node.
			e.host.node.CancelActor(e.actor, driver.NewCancel(e.actor.ID, cause))
		}
		slow = e.actor.AwaitEnd()
	}
	err := shutdown.Join(e.own.Close(), slow)
	e.term.End(cause)
	e.host.remove(e)
	return err
}

// logFailure logs err, which no caller gets. err may be nil.
func (e *entity) logFailure(err error) {
	if _, isCancel := fault.Cancellation(err); err != nil && !isCancel {
		e.host.node.Cfg.Logger.Warn("entity failed", slog.String("actor", e.actor.ID.Name), slog.String("error", err.Error()))
	}
}
