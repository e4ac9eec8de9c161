package entity

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/alarm"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/nurseries"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
)

const (
	// Limit (go): Start of an entity: {}. The start fails.
	startTimeout = 5 * time.Minute // How long the Serve of a kind may take.
	// neededFor is how long an entity lives at least if a draining node has started it for its work.
	neededFor = time.Second
)

var (
	errIdle      = errors.New("it was idle")
	errDone      = errors.New("it has ended after its turn")
	errPanicked  = errors.New("one of its endpoints has panicked")
	errSlowStart = fmt.Errorf("it has not started within %v", startTimeout)
)

// routineCauses are further reasons for which a node ends an entity that is in good order.
var routineCauses = []error{errIdle, errMoves, errRemoved}

// An entity is an actor with its term and its nursery. It ends when the nursery is canceled, and everything else that
// ends it cancels the nursery.
type entity struct {
	kind  *hosted
	key   string
	whole *Route // nil unless the route has an argument or an owner.
	actor *engine.Actor
	start atomic.Pointer[start] // nil once the actor is up.
	used  atomic.Int64          // When it was last used; see [Host.now].

	// begin sets these fields before the actor can be reached.
	term *engine.Term
	own  *nurseries.Scope

	alarm alarm.Alarm // Set while the entity is up and may become idle.

	mu         sync.Mutex // Guards hasStarted and isCanceled.
	hasStarted bool       // A cancel must end the entity. Before that, begin does.
	isCanceled bool

	hasSlot bool // It counts for the Max of its kind. The mutex of the host guards it.
}

// current returns the entity in which ctx runs, or nil.
func current(ctx context.Context) *entity {
	for t := engine.TermOf(ctx); t != nil; t = t.Outer() {
		if e, ok := t.Owner().(*entity); ok {
			return e
		}
	}
	return nil
}

// Key returns the key of the entity in which ctx runs.
func Key(ctx context.Context) string {
	if e := current(ctx); e != nil {
		return e.key
	}
	return ""
}

// EndAfterTurn ends the entity in which ctx runs when its running calls have returned.
func EndAfterTurn(ctx context.Context) {
	if e := current(ctx); e != nil {
		e.term.EndAfterTurn(ctx, func() { e.own.Cancel(driver.NewCancel(e.actor.ID, errDone)) })
	}
}

func (e *entity) route() *Route {
	if e.whole != nil {
		return e.whole
	}
	return To(e.kind.Name, e.key)
}

func (e *entity) isUp() bool { return e.start.Load() == nil }

func (e *entity) lastUsed() time.Duration { return time.Duration(e.used.Load()) }

// run carries out the start s.
func (e *entity) run(s *start) {
	defer close(s.done)
	if s.answer = e.begin(s); s.answer.Verdict == running {
		e.start.Store(nil)
	}
}

// begin claims the name and starts the actor. Unless the actor runs, begin removes the entity.
func (e *entity) begin(s *start) answer {
	h, a := e.kind.host, e.actor
	var err error
	if e.term, err = h.node.BeginTerm(h.node.Closing, &a.ID, s.isNeeded); err != nil {
		defer h.remove(e)
		return h.explain(err)
	}
	if s.isNeeded {
		defer time.AfterFunc(neededFor, e.term.Drain)
	}
	if err := e.kind.makeRoom(e); err != nil { // After the claim, because the entity may run elsewhere.
		defer h.remove(e)
		e.term.End(err)
		return answer{Verdict: unable, Why: err.Error()}
	}
	where := nurseries.Host{Node: h.node.Nurseries, Me: &a.ID, Actor: &a.ID, Term: e.term}
	e.own = nurseries.New(e.term.AsHolder(context.Background()), where, e.stopped)
	e.term.SetOwner(e)
	a.SetTerm(e.term)
	isEntered, obstacle := e.serve(s)
	if obstacle != nil {
		e.own.Cancel(obstacle)
	}
	if isEntered && e.comeUp() {
		return answer{Verdict: running, Actor: a.ID}
	}
	cause := context.Cause(e.own.Ctx)
	// If the node has ended the term, or could not register the actor, a start may succeed elsewhere or later.
	if e.term.Context().Err() != nil || obstacle != nil {
		err = e.end(isEntered)
		if _, isCancel := fault.Cancellation(err); !isCancel {
			e.logFailure(err)
		}
		if s.isUnfit {
			return h.unfitFor(s.wants)
		}
		return answer{Why: cause.Error()}
	}
	if err = e.end(isEntered); err == nil {
		err = e.cancelOf(cause)
	}
	_, isCancel := fault.Cancellation(err)
	s.hasFailed.Store(!isCancel && !errors.Is(err, fault.ErrBusy) && !errors.Is(err, fault.ErrDraining))
	return h.failure(a.ID, err)
}

// cancelOf returns the cancel of the actor after that of its nursery.
func (e *entity) cancelOf(cause error) *fault.Canceled {
	if c, ok := cause.(*fault.Canceled); ok { //nolint:errorlint // Not a wrapped cancel.
		same := *c
		return &same
	}
	return driver.NewCancel(e.actor.ID, cause)
}

// serve creates the endpoints, and makes the actor reachable. obstacle is a failure that is not the entity's
// own. Every other failure has canceled the nursery.
func (e *entity) serve(s *start) (isEntered bool, obstacle error) {
	n, own := e.kind.host.node, e.own
	var endpoints []driver.Endpoint
	served := make(chan struct{})
	s.tag.Context = own.Ctx
	own.Run(false, func() (err error) {
		defer s.tag.End()
		endpoints, err = e.kind.Serve(s.tag, own, s.route.Arg)
		return shutdown.Because(own.Ctx, err)
	}, func(err error) {
		own.Fail(err)
		close(served)
	})
	timeout := time.NewTimer(startTimeout)
	defer timeout.Stop()
	select {
	case <-served:
	case <-s.canceled:
	case <-timeout.C:
		own.Fail(errSlowStart)
	}
	if own.Ctx.Err() != nil {
		return false, nil
	}
	if s.isUnfit = !e.kind.keeps(endpoints, s.wants); s.isUnfit {
		e.actor.Discard(driver.NewCancel(n.ID, errMoves))
		return false, driver.NewCancel(n.ID, errMoves)
	}
	if err := n.Enter(e.actor, endpoints, own.Needs.Raise); err != nil {
		own.Fail(err)
		if n.IsClosed() {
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
	e.expectCall()
	if e.hasStarted = !e.isCanceled; e.hasStarted && e.kind.Idle > 0 {
		e.kind.host.alarms.Set(&e.alarm, max(e.kind.Idle, e.kind.host.node.Cfg.LinkTimeout), e)
	}
	return e.hasStarted
}

// expectCall keeps the entity from being idle until the call comes for which a router has asked.
func (e *entity) expectCall() {
	h := e.kind.host
	e.used.Store(int64(h.now() + h.node.Cfg.LinkTimeout))
}

// stopped follows each cancel of the nursery. The first one begins the end of the entity.
func (e *entity) stopped() {
	e.term.Shut()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.kind.host.alarms.Clear(&e.alarm)
	if e.isCanceled {
		return
	}
	if e.hasStarted {
		e.kind.host.alive.Go(func() { _ = e.end(true) }) // It reports the failure itself.
	} else {
		close(e.start.Load().canceled)
	}
	e.isCanceled = true
}

// cancelFor ends an entity that is up, in the name of its node.
func (e *entity) cancelFor(why error) {
	n := e.kind.host.node
	n.CancelActor(e.actor, driver.NewCancel(n.ID, why))
}

// Admit implements [engine.Owner].
func (e *entity) Admit(a *engine.Actor, caller identity.ActorID) error {
	if a != e.actor || caller.UUID == a.ID.UUID {
		return nil
	}
	return e.kind.admit(caller, e.owner(), e.key)
}

// Actor implements [engine.Owner].
func (e *entity) Actor() *engine.Actor { return e.actor }

// HasStopped implements [engine.Owner].
func (e *entity) HasStopped() bool { return e.own.Ctx.Err() != nil }

// IsRoutine implements [engine.Owner].
func (*entity) IsRoutine(cause error) bool {
	_, isReplaced := errors.AsType[replacedError](cause)
	return isReplaced || engine.IsOrderly(cause) || slices.Contains(routineCauses, cause)
}

// Pace implements [engine.Owner].
func (e *entity) Pace() *engine.Pace { return e.kind.pace }

// Ended implements [engine.Owner].
func (e *entity) Ended(cause error) { e.own.Cancel(cause) }

// Used implements [engine.Owner].
func (e *entity) Used() { e.used.Store(int64(e.kind.host.now())) }

// Panicked implements [engine.Owner].
func (e *entity) Panicked(a *engine.Actor) {
	if a == e.actor {
		e.kind.host.node.CancelActor(a, driver.NewCancel(a.ID, errPanicked))
	}
}

// Canceled implements [engine.Owner]. Other actors of the term belong to the nursery, which watches them itself.
func (e *entity) Canceled(a *engine.Actor, c *fault.Canceled) {
	if a == e.actor {
		e.own.Cancel(c)
	}
}

// Ring ends the entity if it is idle. It looks at the entity only when that may end, because a call may come during the wait.
func (e *entity) Ring() { e.kind.pace.Add(e.term, e.cancelIfIdle) }

// cancelIfIdle cancels the entity if it has not been used for its idle time, and otherwise sets the alarm again.
func (e *entity) cancelIfIdle() (isCanceled bool) {
	left := e.kind.Idle - (e.kind.host.now() - e.lastUsed())
	if left <= 0 {
		if e.term.ShutIfUnused() {
			e.cancelFor(errIdle)
			return true
		}
		left = max(e.kind.Idle, engine.DrainPoll)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.isCanceled {
		e.kind.host.alarms.Set(&e.alarm, left, e)
	}
	return false
}

// end ends an entity whose nursery is canceled, gives its name back, and returns the failures of the nursery.
func (e *entity) end(isEntered bool) error {
	cause := context.Cause(e.own.Ctx)
	var slow error
	if isEntered {
		if cause == shutdown.ErrRequested { //nolint:errorlint // The turn that has ended the entity may be about to answer.
			e.term.AwaitCalls(2 * e.kind.host.node.Cfg.Heartbeat)
		}
		if e.term.Context().Err() == nil { // Otherwise the term cancels the actor, in the name of the node.
			e.kind.host.node.CancelActor(e.actor, e.cancelOf(cause))
		}
		slow = e.actor.AwaitTasks()
	}
	err := shutdown.Join(e.own.Close(), slow)
	failure := e.failureIn(err)
	trouble := e.mishap(cause)
	if failure != nil {
		trouble = failure
	}
	if e.hasStarted { // Before the name is given back, for which a drain waits.
		e.logFailure(trouble)
		e.actor.ReportEnd(failure)
	}
	inHooks := e.actor.Conclude() // It reports its failures itself.
	e.actor.RecordEnd(trouble != nil || inHooks != nil)
	if isEntered && slow == nil {
		// The hooks have run beside the deregistration. But the next term must not overtake that, or lookups would get both
		// actors. This wait also keeps a large drain from flooding the registrars.
		_ = e.actor.AwaitEnd() // It fails only for tasks, and these have ended.
	}
	e.term.End(cause)
	e.kind.pace.Done(e.term)
	e.kind.host.remove(e)
	return err
}

// failureIn returns the failures in err, the result of the nursery, or nil. They include one that has ended the entity,
// because no owner gets that.
func (e *entity) failureIn(err error) error {
	n, cause := e.kind.host.node, context.Cause(e.own.Ctx)
	_, isCancel := fault.Cancellation(cause)
	// A task may notice that the node has closed before the entity is canceled.
	isClose := n.IsClosed() && errors.Is(cause, fault.ErrClosed)
	if isCancel || isClose {
		return n.CleanupFailure(e.own.Ctx, err)
	}
	return shutdown.Without(err, func(part error) bool {
		_, isCancel := fault.Cancellation(part)
		return isCancel
	})
}

// mishap returns cause, the cancel of the nursery, if it stands for a panic or for the loss of the lease. Other cancels
// are routine.
func (e *entity) mishap(cause error) error {
	if errors.Is(cause, errPanicked) || errors.As(cause, new(*fault.Panic)) || !e.term.IsValid() {
		return cause
	}
	return nil
}

// logFailure logs err, which may be nil.
func (e *entity) logFailure(err error) {
	if err != nil {
		// Log: The `Serve`, a task or the end of the [entity](actors.md) `actor` has failed, one of its endpoints has
		// panicked, or its node has lost its lease.
		e.kind.host.node.Cfg.Logger.Warn("entity failed", slog.String("actor", e.actor.ID.Name), slog.String("error", err.Error()))
	}
}
