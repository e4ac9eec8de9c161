package entity

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// An entity starts on the host that ranks first for its name. When a host joins, it ranks first for a share of the
// running entities. If the kind has Rebalance, their nodes move them there, so all hosts have about as many without
// comparing their numbers. An entity moves at most once for each host that joins.

const (
	moveEvery  = 5 * time.Second
	moveAfter  = 30 * time.Second // How long a host must have been there.
	moveRounds = 24               // How many rounds the moves to new hosts take, if the entities are idle.
	minIdle    = time.Second      // How long an entity must have been idle.
	maxMoving  = 64               // How many entities move at a time.
)

// errMoves is the reason of a rebalancing. Package fault recognizes its text.
var errMoves = errors.New("it moves to a node that has joined")

// A rebalancePlan says which entities of one kind are to move to hosts that have joined.
type rebalancePlan struct {
	seen    map[identity.UUID]time.Time // When each host was first seen, or zero once its share has been planned.
	planned []*entity
	pace    int // How many of them move in a round.
}

// arrivals takes the present hosts, and returns those whose share is to be planned now.
func (m *rebalancePlan) arrivals(now time.Time, hosts []identity.ActorID) (due []identity.ActorID) {
	seen := make(map[identity.UUID]time.Time, len(hosts))
	for _, h := range hosts {
		since, isKnown := m.seen[h.UUID]
		if !isKnown {
			since = now
		} else if !since.IsZero() && now.Sub(since) >= moveAfter {
			since, due = time.Time{}, append(due, h)
		}
		seen[h.UUID] = since
	}
	m.seen = seen
	return due
}

// MoveAll moves entities to the hosts that join, until ctx is done or the node drains.
func (r *Router) MoveAll(ctx context.Context) {
	h := r.Host
	// A fixed period might always meet the same phase of a timer.
	for sleep.For(ctx, moveEvery-rand.N(moveEvery/5)) == nil && !h.node.IsDraining() {
		h.mu.RLock()
		kinds := slices.Collect(maps.Values(h.kinds))
		kinds = slices.DeleteFunc(kinds, func(k *hosted) bool { return !k.rebalances() || k.count == 0 })
		h.mu.RUnlock()
		for _, k := range kinds {
			if hosts, _ := r.hostsOf(ctx, k.Name); len(hosts) > 0 { // After an error, there are none.
				k.plan(hosts)
				r.moveSome(ctx, k, hosts)
			}
		}
	}
}

// rebalances reports whether idle entities of k move to hosts that join. That needs a kind that other nodes may call,
// and whose entities may end while they are idle.
func (k *hosted) rebalances() bool { return k.Allow != nil && k.Rebalance && k.Idle >= 0 }

// plan adds the entities to the plan that belong to hosts that have lately arrived.
func (k *hosted) plan(hosts []identity.ActorID) {
	m := &k.rebalance
	due := slices.DeleteFunc(m.arrivals(time.Now(), hosts), func(h identity.ActorID) bool { return h.Node == k.host.node.ID.Node })
	if len(due) == 0 {
		return
	}
	for _, e := range k.entities() {
		if slices.Contains(due, slices.MinFunc(hosts, byRank(e.actor.ID.Name))) {
			m.planned = append(m.planned, e)
		}
	}
	m.pace = len(m.planned)/moveRounds + 1
}

// moveSome moves the next idle entities of the plan.
func (r *Router) moveSome(ctx context.Context, k *hosted, hosts []identity.ActorID) {
	n, m := r.Host.node, &k.rebalance
	var moving []*entity
	left := m.pace
	restart := func() {
		for _, e := range moving {
			r.restart(ctx, e, slices.MinFunc(hosts, byRank(e.actor.ID.Name)))
		}
		moving = moving[:0]
	}
	m.planned = slices.DeleteFunc(m.planned, func(e *entity) bool {
		switch {
		case left == 0 || ctx.Err() != nil:
			return false
		case !r.Host.has(e) || slices.MinFunc(hosts, byRank(e.actor.ID.Name)).Node == n.ID.Node:
			return true
		case !e.isUp() || r.Host.now()-e.lastUsed() < minIdle || !k.pace.Try(e.term, e.term.ShutIfIdle):
			return false
		}
		e.cancelFor(errMoves)
		left, moving = left-1, append(moving, e)
		if len(moving) == maxMoving || len(moving) == k.MaxEnding {
			restart()
		}
		return true
	})
	restart()
}

// restart waits for the end of e, and asks host to start it, so that its timers go on. If that fails, the next call
// starts it.
func (r *Router) restart(ctx context.Context, e *entity, host identity.ActorID) {
	n := r.Host.node
	_ = n.Wait(ctx, e.actor.ID) // It says why e has ended.
	s := search{Router: r, node: n, route: e.route(), inquiry: new(inquiry)}
	if s.route.Owner != "" {
		ctx = n.As(ctx, s.route.Owner, identity.New())
	}
	// The release of the name may still be on its way. The start goes on if the wait for it ends.
	ctx, stop := context.WithTimeout(ctx, maxPause)
	defer stop()
	for {
		a, err := s.ask(ctx, host)
		isStillHeldHere := err == nil && a.Verdict == held && a.Holder == n.ID.Node
		if !isStillHeldHere || sleep.For(ctx, firstPause) != nil {
			return
		}
	}
}
