package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// An Actor is a set of endpoints with a name and a UUID. Each run of an endpoint is one of its tasks.
type Actor struct {
	ID        identity.ActorID
	node      *Node
	endpoints []driver.Endpoint              // Sorted by name. A map would be a third of an idle actor.
	cause     atomic.Pointer[fault.Canceled] // nil until it is canceled.
	canceled  latch                          // Closed when cause is set.
	ended     latch                          // Closed when it is canceled and deregistered, and has no tasks.
	grace     shutdown.Bound                 // How long its tasks may take to end after a cancel.
	series    *observe.Series                // nil if metrics are off.
	only      atomic.Pointer[identity.UUID]  // If set, the only other node that may open it; see Retire.
	isEnding  atomic.Bool                    // Set just before stopped, for local calls, which do not lock mu.
	cleansUp  bool                           // It has work beside its tasks, such as a nursery.
	isService bool                           // It belongs to the node, and is not registered.
	hasFailed bool                           // Its end is in the EndReport of the node, whose mutex guards this field.
	wasHeld   bool                           // Its end has interrupted work under KeepAlive. mu guards it.
	extras    atomic.Pointer[extras]         // nil until it is needed. It is set under mu.
	cleanup   latch                          // Closed by EndCleanup.
	term      *Term                          // The term under which it runs, or nil.

	mu        sync.Mutex  // Guards what follows.
	termIndex int32       // Its index among the actors of its term. The mutex of the term guards it instead.
	stopped   bool        // It takes no new tasks.
	isEntered bool        // Its start has succeeded.
	isOver    bool        // Conclude has been called.
	isRoutine bool        // Its cancel has no event yet; see [Actor.RecordEnd].
	tasks     driver.List // The child's side of each endpoint that runs.
	idle      latch       // Closed when it is stopped and the last task has ended.
}

// Self returns the actor's ID. The caller must not modify it.
func (a *Actor) Self() *identity.ActorID { return &a.ID }

// IsEnding reports whether a takes no more tasks, or is about to.
func (a *Actor) IsEnding() bool { return a.isEnding.Load() }

// Begin adds a task, and reports false if the actor has been canceled.
func (a *Actor) Begin(s *driver.Side) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.stopped {
		a.tasks.Add(s)
	}
	return !a.stopped
}

// Finish removes a task that has ended. If that was the last task of a stopped actor, Finish wakes the goroutines that
// wait for the actor to be idle.
func (a *Actor) Finish(s *driver.Side) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.tasks.Remove(s) && a.stopped && a.tasks.Len() == 0 {
		close(a.idle.get())
	}
}

// stopTasks makes a refuse new tasks, and returns those that run. first is false if that was done before.
func (a *Actor) stopTasks() (tasks []*driver.Side, first bool) {
	// Local calls on the fast path are not in a.tasks. isEnding keeps new ones from starting, and ExpandAll adds those
	// that run. It must do so before stopped is set, or Begin would refuse them.
	a.isEnding.Store(true)
	a.node.ExpandAll()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.stopped {
		return nil, false
	}
	a.stopped = true
	if a.tasks.Len() == 0 {
		close(a.idle.get())
	}
	return slices.Collect(a.tasks.All()), true
}

// Canceled returns a channel that is closed when a is canceled.
func (a *Actor) Canceled() <-chan struct{} { return a.canceled.get() }

// AwaitEnd waits for the end of a, which was canceled, and returns a [*fault.TooSlow] if its tasks have not
// ended in time. A deregistration that is still unconfirmed by then is not an error.
func (a *Actor) AwaitEnd() error {
	if a.grace.Wait(a.ended.get()) || a.isIdle() {
		return nil
	}
	return a.tooSlow()
}

// AwaitTasks is [Actor.AwaitEnd] without the wait for the deregistration.
func (a *Actor) AwaitTasks() error {
	a.grace.Wait(a.canceled.get()) // An actor is idle a moment before it has its cause.
	if a.grace.Wait(a.idle.get()) || a.isIdle() {
		return nil
	}
	return a.tooSlow()
}

func (a *Actor) tooSlow() error { return &fault.TooSlow{Actor: a.ID, Grace: a.grace.Get().String()} }

// AwaitIdle waits until a is stopped and its last task has ended, or its grace period is over.
func (a *Actor) AwaitIdle() { a.grace.Wait(a.idle.get()) }

// SetGuest marks a as a guest: an actor that another node has started here and can start elsewhere. A drain
// ends guests.
func (a *Actor) SetGuest() {
	n := a.node
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.actors[a.ID.UUID] == a {
		n.guests[a] = struct{}{}
	}
}

// isIdle reports whether a is stopped and its last task has ended.
func (a *Actor) isIdle() bool {
	select {
	case <-a.idle.get():
		return true
	default:
		return false
	}
}

// names lists the actor's endpoints, for an error.
func (a *Actor) names() string {
	names := a.declared()
	if len(names) == 0 {
		return "none"
	}
	return `"` + strings.Join(names, `", "`) + `"`
}

// declared returns the names of the actor's endpoints. It leaves out the one at which jobs wait for a worker, because
// users do not call that.
func (a *Actor) declared() (names []string) {
	for _, e := range a.endpoints {
		if e.Name != spread.BacklogEndpoint {
			names = append(names, e.Name)
		}
	}
	return names
}

// EndpointsOf returns the names of the endpoints that an actor of n declares. The entry of a topic has none.
func (n *Node) EndpointsOf(actor identity.UUID) ([]string, error) {
	if a := n.Actor(actor); a != nil {
		return a.declared(), nil
	}
	if n.Topics.entryName(actor) != "" {
		return nil, nil
	}
	return nil, actorNotFound(actor)
}

// endpoint returns the endpoint of that name, or nil.
func (a *Actor) endpoint(name string) *driver.Endpoint {
	for i := range a.endpoints {
		if e := &a.endpoints[i]; e.Name == name {
			return e
		}
	}
	return nil
}

// Spawn starts an actor and registers its name. ctx bounds only the registration. above, if not nil, is called with the
// time that the actor may take to end, whenever that grows. With it, the nursery that owns the actor extends its own
// grace period.
func (n *Node) Spawn(ctx context.Context, name string, endpoints []driver.Endpoint, above func(time.Duration)) (*Actor, error) {
	a := n.NewActor(name, "")
	a.SetTerm(TermOf(ctx))
	if err := n.Enter(a, endpoints, above); err != nil {
		return nil, err
	}
	if err := n.Announce(ctx, a); err != nil {
		return nil, err
	}
	return a, nil
}

// NewActor returns an actor that cannot be reached until [Node.Enter]. kind is the name of its Kind, if it has one.
// Metrics are grouped by kind, or by name if kind is empty.
func (n *Node) NewActor(name, kind string) *Actor {
	a := &Actor{
		node:  n,
		tasks: driver.List{Sort: driver.ByActor},
		ID:    identity.ActorID{Name: name, UUID: identity.New(), Node: n.ID.Node},
	}
	if kind != "" {
		a.series = n.Observer.Meter.SeriesOf(kind)
	}
	return a
}

// Enter checks the endpoints and adds a to the node, so that it can be reached by its ID. above is as for
// Spawn.
func (n *Node) Enter(a *Actor, endpoints []driver.Endpoint, above func(time.Duration)) error {
	if err := identity.CheckNewName(a.ID.Name); err != nil {
		return err
	}
	// The caller may use endpoints for other actors, too, so Enter modifies a copy. Sorting puts duplicates next to
	// each other.
	a.endpoints = slices.Clone(endpoints)
	slices.SortFunc(a.endpoints, func(x, y driver.Endpoint) int { return strings.Compare(x.Name, y.Name) })
	for i, e := range a.endpoints {
		if err := identity.CheckName(e.Name); err != nil {
			return fmt.Errorf("endpoint: %w", err)
		}
		if i > 0 && e.Name == a.endpoints[i-1].Name {
			return fmt.Errorf("%w: endpoint %q is declared twice", fault.ErrMisuse, e.Name)
		}
		if err := driver.CheckBuffer(e.Buffer); err != nil {
			return fmt.Errorf("%w: endpoint %q: %w", fault.ErrMisuse, e.Name, err)
		}
		if err := errors.Join(e.Mailbox.Check(), a.checkPolicy(&a.endpoints[i])); err != nil {
			return fmt.Errorf("endpoint %q: %w", e.Name, err)
		}
		if e.Isolated && !n.Cfg.Isolated {
			return fmt.Errorf("%w: endpoint %q is isolated, it runs only in a process of its own: start its actor with Nursery.Start and Place.Process", fault.ErrMisuse, e.Name)
		}
		if e.Inline && e.Task != nil {
			return fmt.Errorf("%w: endpoint %q is a task, which runs beside its opener and cannot be inline", fault.ErrMisuse, e.Name)
		}
	}
	if i := slices.IndexFunc(a.endpoints, func(e driver.Endpoint) bool { return e.LacksHandler }); i >= 0 {
		// Log: The program has passed nil to `Serve`. Each call of that endpoint panics.
		n.Cfg.Logger.Warn("endpoint has no handler", slog.String("actor", a.ID.Name), slog.String("endpoint", a.endpoints[i].Name))
	}
	// The actor may take as long to end as its slowest endpoint.
	a.grace.Init(&n.EndLimits, above)
	for _, e := range endpoints {
		a.grace.Raise(e.Grace)
	}
	if a.isService || actorname.HostedQueue(a.ID.Name) != "" {
		a.series = n.Observer.Meter.SeriesOfOwn(a.ID.Name)
	} else if a.series == nil {
		a.series = n.Observer.Meter.SeriesOf(a.ID.Name)
	}
	if slices.ContainsFunc(endpoints, func(e driver.Endpoint) bool { return e.Name == spread.BacklogEndpoint }) { // It is a pool.
		n.Observer.Tracer.Declare(a.ID.Name)
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed.Load() { // Checked under the lock, so that End either sees a, or a is refused.
		return fault.ErrClosed
	}
	if n.actors[a.ID.UUID] != nil { // For example, a service is provided twice: its UUID follows from its name.
		return fmt.Errorf("%w: the node has it already", fault.ErrMisuse)
	}
	if err := n.checkSharedLimits(a); err != nil {
		return err
	}
	if err := a.term.adopt(a); err != nil {
		return err
	}
	n.actors[a.ID.UUID] = a
	a.bindMailboxes()
	a.setEntered()
	return nil
}

// Announce registers the name of a, and declares its schedules. If that fails, it cancels a. For an entity it does not
// wait for the registrars: its lease prevents a second actor, and [LookUp] finds it meanwhile.
func (n *Node) Announce(ctx context.Context, a *Actor) (err error) {
	if a.isEntity() {
		err = n.Registry.Internal(door.Key{}).RegisterSoon(a.ID, a.declared())
	} else {
		err = n.Registry.Register(ctx, a.ID, a.declared())
	}
	if err == nil {
		err = n.declarer.add(ctx, a)
	}
	if err != nil {
		n.CancelActor(a, driver.NewCancel(n.ID, err))
		return n.asNode(err)
	}
	// If a was canceled meanwhile, its deregistration may have preceded the registration, so it is repeated.
	if a.cause.Load() != nil {
		n.Registry.Deregister(a.ID.UUID, discovery.Why{Reason: "it ended before it was registered"})
	}
	n.Observer.Record(&journal.Event{Kind: journal.ActorRegistered, Actor: a.ID})
	return nil
}

// CancelActor ends a and all of its tasks, and reports whether it was the first to do so. It does not wait, see
// [Actor.AwaitEnd]. The actor keeps c and modifies it, so each actor needs its own.
func (n *Node) CancelActor(a *Actor, c *fault.Canceled) bool {
	return n.cancelActor(a, c, func() {})
}

// cancelActor ends a and its tasks without waiting for them. It calls done when every task has been interrupted and the
// deregistration has begun. If a was canceled before, it returns false and does not call done. done runs on another
// goroutine. killLocal acknowledges a Kill in it, so that the canceller cannot find the actor afterwards.
func (n *Node) cancelActor(a *Actor, c *fault.Canceled, done func()) bool {
	tasks, first := a.stopTasks()
	if !first {
		return false
	}
	c.Source, c.Path = a.ID, nil // The actor is what c cancels, and c has not been relayed from here yet.
	a.applyCancel(c, tasks)
	// Services are not registered, so the end of an idle one is left out of the journal.
	isJournaled := len(tasks) > 0 || !a.isService && !a.postponeEvents(c)
	a.cause.Store(c)
	a.extras.Load().stopTimers(c)
	close(a.canceled.get())
	if a.term != nil && a.term.owner != nil {
		a.term.owner.Canceled(a, c)
	}
	if isJournaled {
		n.Observer.RecordActor(a.ID, c, len(tasks))
	}
	// Deregister the actor, wait for the registrars and for its tasks, and only then forget it.
	n.tasks.Go(func() {
		defer close(a.ended.get())
		origin := c.Origin() // The registry records who asked first, not who passed the cancel on.
		awaitAcks := n.Registry.Deregister(a.ID.UUID, discovery.Why{Canceller: origin.Canceller.String(), Reason: origin.Reason()})
		done()
		ctx, cancel := context.WithTimeout(n.Closing, n.Cfg.CancelGrace)
		defer cancel()
		// A closing node has left the registry as a whole, so it needs no warning for each actor.
		if err := awaitAcks(ctx); err != nil && n.running.Err() == nil {
			// Log: No registrar confirmed that the actor has ended. They learn it when they are back.
			n.Cfg.Logger.Warn("actor not deregistered", slog.String("actor", a.ID.Name), slog.String("error", err.Error()))
		}
		<-a.idle.get()
		if !a.cleansUp { // Otherwise its nursery must end first.
			_ = a.Conclude() // It reports its failures itself.
		}
		a.term.forget(a)
		n.monitor.ends.add(a, c)
		n.forget(a)
		if isJournaled {
			n.Observer.Record(&journal.Event{Kind: journal.ActorGone, Actor: a.ID, Wave: c.Wave})
		}
	})
	return true
}

// CanceledBy returns the cancel that ended a, if there is one.
func (a *Actor) CanceledBy() (*fault.Canceled, bool) {
	c := a.cause.Load()
	return c, c != nil
}

// Raise allows a at least d to end after a cancel.
func (a *Actor) Raise(d time.Duration) { a.grace.Raise(d) }

// Dismiss ends an actor that was never announced, without canceling its tasks, so that they can still send their
// results. The actor takes no more tasks. Dismiss waits for those that run, at most for the actor's grace period, and
// forgets the actor.
func (n *Node) Dismiss(a *Actor) {
	a.stopTasks()
	a.AwaitIdle()
	a.term.forget(a)
	n.forget(a)
}

// forget removes an actor that has ended.
func (n *Node) forget(a *Actor) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.actors, a.ID.UUID)
	delete(n.guests, a)
}

// Actor returns the actor of that uuid, nil if there is none.
func (n *Node) Actor(id identity.UUID) *Actor {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.actors[id]
}
