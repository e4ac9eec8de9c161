package engine

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// Timing of a drain.
const (
	// DrainPoll is how often a drain checks whether anything still runs.
	DrainPoll = 50 * time.Millisecond
	// drainLinger is how long the node still accepts openings after its actors are deregistered, because
	// another node may have looked one up just before. The node then stays for at least as long again, so that
	// late openers get a refusal instead of silence.
	drainLinger = 300 * time.Millisecond
)

// A closeReason is the reason why a node refuses or cancels work. It matches [fault.ErrClosed] on every node. A
// refusal and the cause of a cancel are different errors, so ErrDraining always means that nothing has run.
type closeReason string

// The reasons.
const (
	ErrDraining closeReason = "the node drains"      // Openers are refused.
	errDrained  closeReason = "its node was drained" // The drain did not wait any longer.
	errStopping closeReason = "the node is stopping" // The node closes without a drain.
)

// Error returns the reason.
func (e closeReason) Error() string { return string(e) }

// Unwrap returns [fault.ErrClosed].
func (closeReason) Unwrap() error { return fault.ErrClosed }

// IsDrain reports whether a node requested the cancel c because it drains. It compares the text of the cause,
// because a cause from another node has no other sign. That text is a part of the protocol.
func IsDrain(c *fault.Canceled) bool { return c.Reason() == string(errDrained) }

// Drain prepares the node for its close. It deregisters the actors, refuses new work, and waits until no context runs
// and the peers have acknowledged the last messages. If ctx is done first, that is an error only if contexts still run.
func (n *Node) Drain(ctx context.Context) error {
	if n.closed.Load() {
		return fault.ErrClosed
	}
	isFirst := !n.drains.Swap(true) // Drain may be called again, but the journal gets one event.
	n.drain()                       // Before the event, so that its readers find the node draining.
	if isFirst {
		e := journal.Event{Kind: journal.NodeDraining, Actor: n.ID, Count: n.Links.working()}
		if deadline, ok := ctx.Deadline(); ok {
			e.Reason = "its work has " + time.Until(deadline).Round(time.Millisecond).String()
		}
		if n.terms.hasEntities() {
			e.Context = work.StopID(n.ID.UUID)
		}
		n.Observer.Record(&e)
		n.Go(n.terms.handOver)
	}
	n.awaitDeregistered(ctx, n.Registry.DrainExcept(discovery.Why{Reason: "its node drains"}, n.staysListed))
	n.refuse()
	linger := time.Now().Add(drainLinger)
	// isAcked reports whether the peers have acknowledged all that was sent before the node became idle. It is
	// nil while the node is not idle.
	var isAcked func() bool
	if !pollUntil(ctx, func() bool {
		n.dismissGuests()        // Repeated, because an actor becomes idle when its last task ends.
		if n.terms.count() > 0 { // Their actors are deregistered only when they end.
			linger = time.Now().Add(2 * drainLinger)
		}
		if n.Links.working() > 0 || time.Now().Before(linger) {
			isAcked = nil
		} else if isAcked == nil {
			isAcked = n.Port.Heard()
		}
		return n.closed.Load() || isAcked != nil && isAcked()
	}) {
		if left := n.Links.working(); left > 0 {
			return fmt.Errorf("drain node %v: contexts still run: %d: %w", n.ID, left, context.Cause(ctx))
		}
		if left := n.terms.count(); left > 0 {
			return fmt.Errorf("drain node %v: work still runs under names: %d: %w", n.ID, left, context.Cause(ctx))
		}
	}
	return nil
}

// staysListed reports whether a drain leaves an entry of this node in the registry. The actors of a term stay until it
// ends, because no other node can take their place before. The entries of topics, which have no actor, stay too.
func (n *Node) staysListed(actor identity.UUID) bool {
	if a := n.Actor(actor); a != nil {
		return a.term != nil
	}
	return n.Topics.entryName(actor) != ""
}

// HoldsNames reports whether the node has entities or singletons that have not given their names back.
func (n *Node) HoldsNames() bool { return n.terms.count() > 0 }

// IsWorking reports whether contexts or tasks run for which the stop of the node waits.
func (n *Node) IsWorking() bool {
	n.ExpandAll()
	return n.Links.working() > 0 || n.AwaitsTasks.Load()
}

// awaitDeregistered calls settled, which waits for the registrars to confirm a deregistration, for CancelGrace at most.
// It then waits for drainLinger, so that nodes that have just looked up an actor can still open it.
func (n *Node) awaitDeregistered(ctx context.Context, settled func(context.Context) error) {
	leave, cancel := context.WithTimeout(ctx, n.Cfg.CancelGrace)
	defer cancel()
	if err := settled(leave); err != nil && ctx.Err() == nil {
		// The drain goes on: openers that still find the actors get a refusal.
		// Log: No registrar answered. Callers are refused, and try other nodes.
		n.Cfg.Logger.Warn("drains without telling a registrar", slog.String("error", err.Error()))
	}
	linger := time.Now().Add(drainLinger)
	pollUntil(ctx, func() bool { return n.closed.Load() || !time.Now().Before(linger) })
}

// pollUntil calls done every DrainPoll until it returns true. It returns false if ctx is done first.
func pollUntil(ctx context.Context, done func() bool) bool {
	ticker := time.NewTicker(DrainPoll)
	defer ticker.Stop()
	for !done() {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// working counts the contexts that a drain waits for. These include the context that keeps a guest alive (see
// [Actor.SetGuest]), which lasts until the guest and all that it has started have ended.
func (t *LinkTable) working() (contexts int) {
	for _, l := range t.AllLinks() {
		contexts += l.working()
	}
	return max(contexts, int(t.host.Count.Sending.Load())) // Pending messages are work between their calls, too.
}

// working counts the contexts on l that a drain waits for.
func (l *Link) working() (contexts int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for s := range l.all.All() {
		// A local context has both sides on this link, and counts once.
		if isCounted := !s.IsLocal() || s.Which() == actorcontext.Child; !isCounted {
			continue
		}
		if s.OnlyWaits() {
			continue
		}
		// A context that only keeps an actor alive is skipped on the owner's side and in an actor's own process. On
		// the node of a guest it counts, so that the drain waits for the guest's end.
		if isGuest := s.Which() == actorcontext.Child && !l.table.host.Cfg.Isolated; isGuest || !s.HoldsActor() {
			contexts++
		}
	}
	return contexts
}

// dismissGuests cancels the actors that other nodes have started here and that run no task, so that their
// owners can start them elsewhere.
func (n *Node) dismissGuests() {
	n.mu.RLock()
	guests := slices.Collect(maps.Keys(n.guests))
	n.mu.RUnlock()
	for _, a := range guests {
		if !a.servesOthers(identity.UUID{}) {
			n.CancelActor(a, driver.NewCancel(n.ID, errDrained)) // Repeated calls do nothing.
		}
	}
}

// Retire reserves an actor of this node for the node owner. It deregisters the actor and refuses openings from all
// other nodes. It returns when their tasks on the actor have ended, or ctx is done. The owner asks for this when its
// own node drains: its running work may still need the actor.
func (n *Node) Retire(ctx context.Context, actor, owner identity.UUID) {
	a := n.Actor(actor)
	if a == nil {
		return
	}
	n.awaitDeregistered(ctx, n.Registry.Deregister(actor, discovery.Why{Reason: "its owner's node drains"}))
	a.only.Store(&owner)
	a.needExtras().needNotice().give()
	pollUntil(ctx, func() bool { return !a.servesOthers(owner) })
}

// DrainActor deregisters an actor and waits until it runs no task, or returns the cause of ctx. Unlike Retire, it
// refuses no openings. An actor that is not on this node counts as drained.
func (n *Node) DrainActor(ctx context.Context, actor identity.UUID) error {
	a := n.Actor(actor)
	if a == nil {
		return nil
	}
	n.awaitDeregistered(ctx, n.Registry.Deregister(actor, discovery.Why{Reason: "it takes no new work"}))
	if !pollUntil(ctx, func() bool { return !a.servesOthers(identity.UUID{}) }) {
		return context.Cause(ctx)
	}
	return nil
}

// servesOthers reports whether a runs a task that was opened from any node other than node. With the zero UUID, it
// reports whether a runs any task.
func (a *Actor) servesOthers(node identity.UUID) bool {
	a.node.ExpandAll()
	a.mu.Lock()
	defer a.mu.Unlock()
	for s := range a.tasks.All() {
		if s.Peer().Node.UUID != node {
			return true
		}
	}
	return false
}
