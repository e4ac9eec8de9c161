package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// A node waits for an actor of another node by calling [observe.WaitEndpoint] on it. That node gives the call to its
// monitor instead of the actor, so it is no task of the actor. The result is the encoded reason.

// A node remembers at most maxEnds ends of actors, each for endMemory.
const (
	// Limit (go): Ended actors that `Portal.Wait` finds: {} on each node, each for {endMemory}. The call returns
	// `ErrNotFound`.
	maxEnds   = 16384
	endMemory = time.Minute
)

// An end says why an actor has ended.
type end struct {
	actor   identity.UUID
	cancel  *fault.Canceled
	cleanup <-chan struct{} // Closed when its work beside the tasks has ended; nil if it had none.
	at      time.Time
}

// ends holds the latest ends of a node's actors.
type ends struct {
	mu      sync.Mutex // Guards what follows.
	byActor map[identity.UUID]*end
	byAge   []*end // The oldest first.
}

// add records that c has ended a. The caller has not removed a from the node yet, so a waiter finds one of the two.
func (e *ends) add(a *Actor, c *fault.Canceled) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byActor == nil {
		e.byActor = make(map[identity.UUID]*end)
	}
	if len(e.byAge) == maxEnds {
		e.dropOldest()
	}
	latest := &end{a.ID.UUID, c, a.cleanedUp(), time.Now()}
	e.byActor[latest.actor], e.byAge = latest, append(e.byAge, latest)
}

// expire forgets the ends that are older than endMemory.
func (e *ends) expire(now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for len(e.byAge) > 0 && now.Sub(e.byAge[0].at) > endMemory {
		e.dropOldest()
	}
	if len(e.byAge) == 0 {
		e.byActor, e.byAge = nil, nil // A map never shrinks.
	}
}

// dropOldest forgets one end. e.mu is held.
func (e *ends) dropOldest() {
	delete(e.byActor, e.byAge[0].actor)
	e.byAge[0], e.byAge = nil, e.byAge[1:]
}

func (e *ends) find(actor identity.UUID) *end {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.byActor[actor]
}

// BeginCleanup says that a has work beside its tasks, such as a nursery, which ends in bounded time after a cancel.
// [Node.Wait] waits until [Actor.EndCleanup] is called. The caller has not yet called [Node.Enter].
func (a *Actor) BeginCleanup() { a.cleansUp = true }

// EndCleanup says that the work of [Actor.BeginCleanup] has ended.
func (a *Actor) EndCleanup() { close(a.cleanup.get()) }

// cleanedUp returns the channel that EndCleanup closes, or nil if a has no such work.
func (a *Actor) cleanedUp() <-chan struct{} {
	if !a.cleansUp {
		return nil
	}
	return a.cleanup.get()
}

// A monitor tells those who wait for an actor of this node why it has ended.
type monitor struct {
	host      *driver.Host
	findActor func(identity.UUID) *Actor // Returns nil once the actor has ended.
	actor     *Actor                     // Runs the calls of other nodes. It is not among the node's actors.
	ends      ends
	waiting   atomic.Int64  // How many of those calls wait.
	closed    chan struct{} // Closed when the node has stopped waiting for its actors.
}

// newMonitor returns the monitor of n. Its actor also tells other nodes which term holds a name.
func newMonitor(n *Node) *monitor {
	m := &monitor{host: n.Host, findActor: n.Actor, actor: n.NewActor(n.ID.Name, ""), closed: make(chan struct{})}
	m.actor.isService = true
	m.actor.grace.Init(&n.EndLimits, nil)
	m.actor.endpoints = []driver.Endpoint{
		{Name: observe.WaitEndpoint, Func: m.serveWait},
		{Name: observe.HolderEndpoint, Func: n.terms.serveHolder},
		{Name: observe.TopicEndpoint, Task: n.Topics.serve, Buffer: actorcontext.Buffer{Overrun: actorcontext.OverrunBlocks}},
	}
	return m
}

// close answers all who still wait, and returns when the answers are in the port. All actors are canceled.
func (m *monitor) close() {
	close(m.closed)
	m.actor.stopTasks()
	m.actor.AwaitIdle()
}

// acquireSlot counts s, a task of a, toward MaxTasks, and returns the node's new number of tasks. The calls of the
// monitor take no slot away from work; they have a limit of their own.
func (n *Node) acquireSlot(a *Actor, s *driver.Child) (tasks int64) {
	if a == n.monitor.actor {
		return 0
	}
	return s.AcquireSlot()
}

// serveWait is the endpoint of the monitor. arg is the UUID of an actor.
func (m *monitor) serveWait(ctx context.Context, _ driver.Peer, arg []byte) ([]byte, error) {
	defer m.waiting.Add(-1)
	if m.waiting.Add(1) > int64(m.host.Cfg.MaxTasks) {
		return nil, fmt.Errorf("%w: %d others wait for actors of node %v", fault.ErrBusy, m.host.Cfg.MaxTasks, m.host.ID)
	}
	if len(arg) != len(identity.UUID{}) {
		return nil, fmt.Errorf("%w: %q is only for Portal.Wait", fault.ErrMisuse, observe.WaitEndpoint)
	}
	why := m.wait(ctx, identity.UUID(arg))
	if c, ok := why.(*fault.Canceled); ok { //nolint:errorlint // wait does not wrap it.
		return m.host.Marshal(c, c.Source), nil
	}
	return m.host.Marshal(why, m.host.ID), nil
}

// wait waits until an actor of this node has ended and cleaned up, and returns the cancel that has ended it. It returns
// the cause of ctx if that is done first, and [fault.ErrNotFound] if the node does not remember the actor.
func (m *monitor) wait(ctx context.Context, actor identity.UUID) error {
	var known *end
	if a := m.findActor(actor); a != nil {
		if err := m.await(ctx, a.Canceled()); err != nil {
			return err
		}
		if err := m.await(ctx, a.ended.get()); err != nil { // Tasks that ignore the cancel are abandoned in time.
			return err
		}
		if c, ok := a.CanceledBy(); ok {
			known = &end{cancel: c, cleanup: a.cleanedUp()}
		}
	} else {
		known = m.ends.find(actor)
	}
	if known == nil {
		return fmt.Errorf("%w: node %v does not remember the actor %v, or why it has ended", fault.ErrNotFound, m.host.ID, actor)
	}
	if known.cleanup != nil {
		if err := m.await(ctx, known.cleanup); err != nil {
			return err
		}
	}
	own := *known.cancel // Each waiter gets its own.
	return &own
}

// await waits until done is closed or the node has closed. If ctx is done before, it returns its cause.
func (m *monitor) await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
	case <-m.closed:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

// Wait returns why the actor id has ended; see Portal.Wait of package cluster.
func (n *Node) Wait(ctx context.Context, id identity.ActorID) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if id.Node.UUID == n.ID.UUID {
		return n.monitor.wait(ctx, id.UUID)
	}
	for {
		box, err := n.callMonitor(ctx, id)
		switch {
		case err == nil:
			return shutdown.Join(n.Unmarshal(box, id))
		case IsRefusal(err, fault.ErrDraining, id), isRemoteClose(err): // The node is about to leave.
			if sleep.For(ctx, n.Cfg.Heartbeat) != nil {
				return context.Cause(ctx)
			}
		default:
			return err
		}
	}
}

// isRemoteClose reports whether err says that another node closes.
func isRemoteClose(err error) bool {
	remote, ok := err.(*fault.RemoteError) //nolint:errorlint // The cause of a ctx may wrap one.
	return ok && errors.Is(remote, fault.ErrClosed)
}

// callMonitor calls the monitor of id's node. Unlike Call, it returns as soon as ctx is done, because the monitor does
// no work whose end would matter.
func (n *Node) callMonitor(ctx context.Context, id identity.ActorID) ([]byte, error) {
	s, err := n.dial(ctx, actorcontext.Call, &Call{Actor: id, Endpoint: observe.WaitEndpoint, Arg: id.UUID[:]})
	if err != nil {
		return nil, err
	}
	if !s.AwaitEnd(ctx) {
		s.Cancel(ctx, context.Cause(ctx))
		s.Lose(context.Cause(ctx))
	}
	box, err := s.Leave(ctx, ctx, nil)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return box, err
}
