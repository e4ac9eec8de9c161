package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// deadlockPause is how long waits must block an actor before the servers are asked whether that is a deadlock.
const deadlockPause = time.Second

// watchForDeadlock returns the ctx for the wait r, which ends with [ErrMisuse] if the handler in ctx keeps the run from
// ever beginning. The caller must call stop.
func (r *runRequest) watchForDeadlock(ctx context.Context) (_ context.Context, stop func()) {
	isDetached := ctx.Done() == nil // Such a wait is meant to outlast its handler.
	if r.err != nil || r.portal.isOfClient() || isDetached {
		return ctx, func() {}
	}
	n, handler := r.portal.node, driver.Running(ctx)
	if handler == nil || !r.isFor(ctx, handler.Me().Name) {
		return ctx, func() {}
	}
	w := &engine.RunWait{Actor: handler.Me(), Run: r.Run, IsQueued: r.isQueued}
	if !n.engine.Slots.BeginWait(ctx, w, r.Endpoint) {
		return ctx, func() {}
	}
	watched, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		defer n.engine.Slots.EndWait(w)
		if awaitDeadlock(watched, n, w) {
			cancel(fmt.Errorf("%w: deadlock: the run %v cannot begin, because waiting handlers hold the mailbox or the whole limit of %s/%s; "+
				"it stays queued: queue the next step with After instead of waiting, or wait in another actor", ErrMisuse, r.Run, r.Actor, r.Endpoint))
		}
	})
	return watched, func() {
		cancel(nil)
		watching.Wait()
	}
}

// isFor reports whether the run of r is for the actor of this node with that name. The name of an entity may be cut, or
// have an owner.
func (r *runRequest) isFor(ctx context.Context, name string) bool {
	n, route := r.portal.node, r.portal.route
	if route == nil || !route.IsEntity || lease.KindOf(name) != route.Kind {
		return name == r.Actor
	}
	return name == n.router.Own(n.Internal(door.Key{}).As(ctx, r.Owner, identity.New()), route).Name
}

// isQueued reports whether the run of r is known to be in the queue.
func (r *runRequest) isQueued(ctx context.Context) bool {
	find := *r
	find.Op = runapi.Find
	all, err := find.sendForInfos(ctx)
	return err == nil && all[0].State == "queued"
}

// awaitDeadlock returns true when w is part of a deadlock, and false when ctx is done.
func awaitDeadlock(ctx context.Context, n *Node, w *engine.RunWait) bool {
	mayEnd := func(other *engine.RunWait) bool { return !other.IsQueued(ctx) }
	for {
		before, wasBlocked := n.engine.Slots.Blocked(w)
		if sleep.For(ctx, deadlockPause) != nil {
			return false
		}
		if !wasBlocked || !isOnlyActor(ctx, n, w) || slices.ContainsFunc(before, mayEnd) {
			continue
		}
		if after, isBlocked := n.engine.Slots.Blocked(w); isBlocked && slices.Equal(before, after) {
			return true
		}
	}
}

// isOnlyActor reports whether it is known that no other actor than that of w can take its run.
func isOnlyActor(ctx context.Context, n *Node, w *engine.RunWait) bool {
	all, err := n.Actors(ctx, ActorFilter{Name: w.Actor.Name})
	return err == nil && len(all) == 1 && all[0].ID.Equal(w.Actor)
}
