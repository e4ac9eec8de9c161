package engine

import (
	"sync"

	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/nurseries"
)

// extras are the parts of an actor that most actors never need.
type extras struct {
	actor *Actor

	conclude   sync.Once
	endFailure error // The result of [Actor.Conclude], once conclude is done.

	mu        sync.Mutex   // Guards what follows, and the timers. It is locked before the mutex of the term.
	isEntered bool         // Timers may fire, and hooks will run.
	isStopped bool         // No timer fires any more.
	isOver    bool         // No hook can be added any more.
	awake     int32        // How many goroutines of firings run or have failed.
	failure   error        // See [Actor.Failure].
	hooks     []Hook       // The oldest first.
	holdsTerm bool         // The hooks count as a user of the term.
	notice    *drainNotice // nil until it is needed.

	queues  map[*mailbox.Box]*timerQueue
	armed   int              // How many timers are in the queues.
	firings *nurseries.Scope // Runs the timers that are due. It is nil while none is.
}

// needExtras returns the extras of a, and creates them if it has none.
func (a *Actor) needExtras() *extras {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.extras.Load() == nil {
		a.extras.Store(&extras{actor: a, isEntered: a.isEntered, isStopped: a.stopped || a.isOver, isOver: a.isOver})
	}
	return a.extras.Load()
}

// setEntered puts into effect what the start of a has set up. Until now, no timer could run beside that start.
func (a *Actor) setEntered() {
	a.mu.Lock()
	a.isEntered = true
	x := a.extras.Load()
	a.mu.Unlock()
	if x == nil {
		return
	}
	x.mu.Lock()
	x.isEntered = true
	for _, q := range x.queues {
		q.setAlarm()
	}
	failure, hasHooks := x.failure, len(x.hooks) > 0
	x.mu.Unlock()
	if hasHooks {
		a.allowForHooks()
	}
	if failure != nil {
		a.node.tasks.Go(func() { x.fail(failure) }) // The caller holds the mutex of the node.
	}
}

// fail ends the actor with err, unless it is canceled already. An actor that still starts ends when it is entered.
func (x *extras) fail(err error) {
	a := x.actor
	if a.IsCanceled() {
		return
	}
	x.mu.Lock()
	x.failure = err
	isEntered := x.isEntered
	x.mu.Unlock()
	if isEntered {
		a.node.CancelActor(a, driver.NewCancel(a.ID, err))
	}
}

// newScope returns a scope for goroutines of a that may have to be abandoned.
func (a *Actor) newScope() *nurseries.Scope {
	h := nurseries.Host{Node: a.node.Nurseries, Me: &a.ID, Actor: &a.ID}
	if a.term != nil {
		h.Term = a.term
	}
	return nurseries.New(a.background(), h, func() {})
}
