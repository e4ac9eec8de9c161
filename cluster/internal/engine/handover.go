package engine

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"
)

// allTerms returns the terms whose names have not been given back.
func (n *Node) allTerms() []*Term {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return slices.Collect(maps.Keys(n.terms))
}

// countTerms is len(allTerms()).
func (n *Node) countTerms() int {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return len(n.terms)
}

// beginHandover starts to give up the names of a node that drains. That goes on if Drain returns early.
func (n *Node) beginHandover() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.terms) > 0 && !n.closed.Load() {
		n.service.Go(n.handOver)
	}
}

// handOver shuts all terms, and cancels each one when its calls and ticks have finished. Tasks get only CancelGrace,
// because a stream may never end, and nobody can use the name meanwhile.
func (n *Node) handOver() {
	terms, deadline := n.allTerms(), time.Now().Add(n.Cfg.CancelGrace)
	for _, t := range terms {
		t.isShut.Store(true)
	}
	pollUntil(n.running, func() bool {
		n.ExpandAll()
		terms = slices.DeleteFunc(terms, func(t *Term) bool {
			if calls, tasks := t.running(); calls > 0 || t.ticks.Load() > 0 || tasks > 0 && time.Now().Before(deadline) {
				return false
			}
			t.cancel(errDrained)
			return true
		})
		return len(terms) == 0
	})
}

// tick calls f, the function of a timer, and makes handOver wait for it. A term that is shut skips it, or a busy timer
// would keep the name forever. While calls still run, f runs too, because they may wait for it. t may be nil.
func (t *Term) tick(ctx context.Context, f func(context.Context) error) error {
	if t == nil {
		return f(ctx)
	}
	t.ticks.Add(1) // Before the check, so that handOver either sees the tick, or it is skipped.
	defer t.ticks.Add(-1)
	if t.isShut.Load() {
		t.node.ExpandAll()
		if calls, _ := t.running(); calls == 0 {
			return nil
		}
	}
	return f(ctx)
}

// releaseNames waits until the canceled terms have given their names back, or deadline has passed, and then until the
// registrars know it. The other names stay taken until their leases expire.
func (n *Node) releaseNames(deadline time.Time) {
	ending, stop := context.WithDeadline(n.Hard, deadline)
	defer stop()
	if !pollUntil(ending, func() bool { return n.countTerms() == 0 }) {
		n.Cfg.Logger.Warn("left without giving back names, because work under them still runs", slog.Int("names", n.countTerms()))
	}
	telling, stop := context.WithTimeout(n.Hard, n.Cfg.CancelGrace)
	defer stop()
	n.Leases.Close(telling)
}
