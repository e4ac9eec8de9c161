package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/stopping"
)

const (
	// voterTimeout is how long registrars may answer lookups, but no claim, before a node concludes that they cannot vote.
	voterTimeout = 5 * time.Second
	rivalTimeout = 2 * time.Second // How long a draining node leaves a name to others.
)

var (
	errReturned = errors.New("its function has returned")
	errPanicked = errors.New("its function has panicked")
)

// Singleton waits until this node holds name, and runs body under it. If the node loses the name or gives it up,
// Singleton competes for it again. Otherwise it returns the result of body.
func (n *Node) Singleton(ctx context.Context, name string, body func(context.Context) error) error {
	if err := identity.CheckNewName(name); err != nil {
		return fmt.Errorf("singleton: %w", err)
	}
	hasOwner := TermOf(ctx) != nil || ActorOf(ctx) != nil // Its cancel is that of ctx, also within a task.
	if task := stopping.TaskOf(ctx); task != nil && !hasOwner && ctx.Err() == nil {
		return n.competeAsTask(ctx, task, name, body)
	}
	return n.compete(ctx, name, body)
}

// compete runs body in each term of name that the node gets.
func (n *Node) compete(ctx context.Context, name string, body func(context.Context) error) error {
	for {
		t, err := n.awaitTerm(ctx, name)
		if err != nil {
			return err
		}
		if wasTaken, err := t.run(ctx, body); !wasTaken {
			return err
		}
	}
}

// awaitTerm waits until the node has name. A node that drains does not compete; see [Node.awaitNeededTerm].
func (n *Node) awaitTerm(ctx context.Context, name string) (*Term, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	claiming, stop := context.WithCancel(ctx)
	defer stop()
	defer n.OnDrain(stop)()
	defer context.AfterFunc(n.running, stop)()
	w := wait{node: n}
	t, err := n.beginTerm(ctx, &identity.ActorID{Name: name, UUID: identity.New(), Node: n.ID.Node}, false, func(lost func(error)) (*lease.Hold, error) {
		return n.Leases.Take(claiming, name, lost, func(r *lease.RefusalError) error { return w.refused(claiming, r) })
	})
	if err == nil {
		return t, nil
	}
	if n.IsDraining() {
		if t := n.awaitNeededTerm(ctx, name); t != nil {
			return t, nil
		}
	}
	switch {
	case ctx.Err() != nil && w.obstacle != nil:
		return nil, fmt.Errorf("%w; %s", context.Cause(ctx), w.obstacle.Error())
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case n.closed.Load():
		return nil, fault.ErrClosed
	}
	return nil, err
}

// WaitFor waits until an actor has name.
func (n *Node) WaitFor(ctx context.Context, name string) (identity.ActorID, error) {
	n.waitingForNames.Add(1)
	defer n.waitingForNames.Add(-1)
	return n.Registry.WaitFor(ctx, name)
}

// awaitNeededTerm takes name on a draining node if no other node has done so, and its work waits for an actor, which may be
// one of the singleton. The term is drained when the work has finished. It returns nil when ctx is done or the node closes.
func (n *Node) awaitNeededTerm(ctx context.Context, name string) *Term {
	claiming, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(n.running, stop)()
	for sleep.For(claiming, rivalTimeout) == nil {
		if n.waitingForNames.Load() == 0 || !n.hasOwnWork() {
			continue
		}
		id := &identity.ActorID{Name: name, UUID: identity.New(), Node: n.ID.Node}
		t, err := n.beginTerm(ctx, id, true, func(lost func(error)) (*lease.Hold, error) { return n.Leases.Try(claiming, name, lost) })
		if err == nil {
			n.Go(func(context.Context) {
				for n.hasOwnWork() && sleep.For(t.ctx, rivalTimeout/10) == nil {
				}
				t.Drain()
			})
			return t
		}
	}
	return nil
}

// hasOwnWork reports whether an actor of this node runs a context, other than a service or an actor of a needed term.
// Pending messages count, too.
func (n *Node) hasOwnWork() bool {
	if n.Count.Sending.Load() > 0 {
		return true
	}
	n.mu.RLock()
	actors := slices.Collect(maps.Values(n.actors))
	n.mu.RUnlock()
	return slices.ContainsFunc(actors, func(a *Actor) bool {
		isOfNeededTerm := a.term != nil && a.term.isNeeded
		return !a.isService && !isOfNeededTerm && a.servesOthers(identity.UUID{})
	})
}

// A wait follows the refusals that a singleton gets.
type wait struct {
	node     *Node
	obstacle *lease.RefusalError // The last refusal, unless a rival was its reason.
	since    time.Time           // Since when registrars answer and none votes; zero if that is not so.
}

// refused logs r if it is news. It returns r if waiting cannot help.
func (w *wait) refused(ctx context.Context, r *lease.RefusalError) error {
	if r.Reason == lease.Held || r.Reason == lease.Stale {
		w.obstacle = nil
		return nil
	}
	if w.obstacle == nil || *w.obstacle != *r {
		// Log: `reason` says why the registrars grant no name. That is normal for 13 seconds after their start.
		w.node.Cfg.Logger.Warn("singleton waits for registrars", slog.String("reason", r.Error()))
	}
	w.obstacle = r
	if !w.node.LacksVoters(ctx) {
		w.since = time.Time{}
		return nil
	}
	if w.since = cmp.Or(w.since, time.Now()); time.Since(w.since) < voterTimeout {
		return nil
	}
	return r
}

// LacksVoters reports whether registrars answer, although none has ever voted.
func (n *Node) LacksVoters(ctx context.Context) bool {
	return !n.Leases.HasMetVoter() && n.reachesRegistrar(ctx)
}

// reachesRegistrar reports whether a registrar answers. Only a registrar can say that a name has no
// actor, and no cache has a new name.
func (n *Node) reachesRegistrar(ctx context.Context) bool {
	ctx, stop := context.WithTimeout(ctx, voterTimeout)
	defer stop()
	_, err := n.Registry.Query(ctx, identity.New().String())
	return errors.Is(err, fault.ErrNotFound)
}

// bodyFailure returns what is a failure in err, the result of the body of a singleton whose term ends, or nil.
func (t *Term) bodyFailure(err error) error {
	if t.ctx.Err() == nil && isTurnedAway(err) { // The term is shut, and has refused what the body needs.
		return nil
	}
	return t.node.CleanupFailure(t.ctx, err)
}

// reportSlowSingletons reports the singletons that still run when their node has closed, and has waited for grace.
func (n *Node) reportSlowSingletons(grace time.Duration) {
	for _, t := range n.terms.all() {
		if t.Owner() == nil { // An entity reports its own end.
			n.EndReport.addFailure(*t.id, new(bool), &fault.TooSlow{Actor: *t.id, Grace: grace.String()})
		}
	}
}

// run runs the body of a singleton and ends t. outer is the ctx of the singleton. wasTaken says that the node has ended
// the term, so that err is not a result.
func (t *Term) run(outer context.Context, body func(context.Context) error) (wasTaken bool, err error) {
	log := t.node.Cfg.Logger
	// Log: The node holds `name`, with the fencing number `fence`.
	log.Info("singleton began", slog.String("name", t.id.Name), slog.Uint64("fence", t.Fence()))
	why := errPanicked
	failure := errPanicked
	defer func() {
		if t.IsShut() || t.ctx.Err() != nil { // Otherwise body has ended by itself, which concerns only its caller.
			t.node.EndReport.addFailure(*t.id, new(bool), failure)
		}
		t.End(why)
		// Log: The function of the [singleton](actors.md) has returned. `reason` says why.
		log.Info("singleton ended", slog.String("name", t.id.Name), slog.String("reason", t.reason()))
	}()
	ctx := t.AsHolder(t.ctx)
	err = shutdown.Because(ctx, body(ctx))
	if FollowsDrain(ctx, err) { // The calls of its actors may still run, so the drain ends the term.
		<-ctx.Done()
		err = context.Cause(ctx)
	}
	why, failure = errReturned, t.bodyFailure(fault.Sane(err))
	if err != nil {
		why = fmt.Errorf("its function has failed: %s", fault.Sane(err).Error())
	}
	t.mu.Lock()
	isTaken := (t.gate.isShut || t.isNeeded) && !t.isDismissed // A node that drains may refuse what body needs.
	t.mu.Unlock()
	// After a freeze, body may notice the loss before the timer does. And a body may fail because the term is shut.
	if !t.hold.IsValid() {
		why = lease.Expired(t.id.Name)
	} else if !isTaken || err == nil && ctx.Err() == nil {
		return false, err
	}
	if outer.Err() != nil {
		return false, err
	}
	if err != nil && !fault.IsCancellation(err, context.Cause(ctx)) {
		// Log: The function returned an error after the node had ended its term. `Drain` or `Close` returns it,
		// too, if they have ended the term.
		log.Warn("singleton failed as its term ended", slog.String("name", t.id.Name), slog.String("error", err.Error()))
	}
	return true, nil
}
