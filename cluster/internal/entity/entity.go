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

	mu         sync.Mutex  // Guards what follows.
	timer      *time.Timer // Checks whether the entity is idle. It is nil unless the entity is up and may become idle.
	isUp       bool        // A cancel must end the entity. Before that, begin does.
	isCanceled bool
}

// A start is what the callers of an entity wait for until it is up.
type start struct {
	canceled chan struct{} // Closed if the nursery is canceled first.
	done     chan struct{}
	answer   answer // Set before done is closed.
}

// Key returns the key of the entity in which ctx runs.
func Key(ctx context.Context) string {
	for t := engine.TermOf(ctx); t != nil; t = t.Outer() {
		if e, ok := t.Owner().(*entity); ok {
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
	terms := e.host.terms
	terms.Me, terms.Actor, terms.Term = &a.ID, &a.ID, e.term
	e.own, e.born = nurseries.New(context.WithValue(e.term.Context(), driver.SelfKey{}, &a.ID), terms, e.stopped), time.Now()
	e.term.SetOwner(e)
	a.SetTerm(e.term)
	isEntered, obstacle := e.serve(r)
	if obstacle != nil {
		e.own.Cancel(obstacle)
	}
	if isEntered && e.comeUp() {
		return answer{Verdict: running, Actor: a.ID}
	}
	cause := context.Cause(e.own.Ctx)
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

// serve creates the endpoints, and makes the actor reachable. obstacle is a failure that is not the entity's
// own. Every other failure has canceled the nursery.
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
	case <-e.start.Load().canceled:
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
	return true, n.Announce(n.Closing, e.actor)
}

// comeUp ends the start. It reports false if the nursery has been canceled.
func (e *entity) comeUp() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.isUp = !e.isCanceled; e.isUp && e.idle > 0 {
		e.Used()
		// However short its idle time, the entity waits for the call that has started it.
		e.timer = time.AfterFunc(max(e.idle, e.host.node.Cfg.LinkTimeout), e.endIfIdle)
	}
	return e.isUp
}

// stopped follows each cancel of the nursery. The first one begins the end of the entity.
func (e *entity) stopped() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.timer != nil {
		e.timer.Stop()
		e.timer = nil
	}
	switch {
	case e.isCanceled:
	case e.isUp:
		e.host.alive.Go(func() { e.logFailure(e.end(true)) })
	default:
		close(e.start.Load().canceled)
	}
	e.isCanceled = true
}

// Ended implements [engine.Owner].
func (e *entity) Ended(cause error) { e.own.Cancel(cause) }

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
