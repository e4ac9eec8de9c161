package engine

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
)

// takesNoNames returns why the node begins no more terms, or nil.
func (n *Node) takesNoNames(isNeeded bool) error {
	switch {
	case n.closed.Load():
		return fault.ErrClosed
	case n.IsDraining() && !isNeeded:
		return fault.ErrDraining
	}
	return nil
}

// allTerms returns the terms whose names have not been given back.
func (n *Node) allTerms() []*Term {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return slices.Collect(maps.Values(n.terms))
}

// countTerms is len(allTerms()).
func (n *Node) countTerms() int {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return len(n.terms)
}

// termNamed returns the term of name, or nil. Only cancels need it, so there is no index.
func (n *Node) termNamed(name string) *Term {
	n.mu.RLock()
	defer n.mu.RUnlock()
	for _, t := range n.terms {
		if t.id.Name == name {
			return t
		}
	}
	return nil
}

// hasEntities reports whether entities run on the node.
func (n *Node) hasEntities() bool {
	return slices.ContainsFunc(n.allTerms(), func(t *Term) bool { return t.Owner() != nil })
}

// handOver drains all terms. Each goes on serving until its turn comes. That goes on if [Node.Drain] returns early.
func (n *Node) handOver(context.Context) {
	terms := make(chan *Term)
	var workers sync.WaitGroup
	defer workers.Wait()
	defer close(terms)
	all := drainPaced(n.allTerms())
	for i, t := range all {
		if i < maxLeaving {
			workers.Go(func() {
				for t := range terms {
					n.giveUp(t)
				}
			})
		}
		terms <- t
		all[i] = nil // Otherwise all that has ended would stay in memory until the last one has.
	}
}

// giveUp drains t. If that is idle, giveUp waits a moment for its end.
func (n *Node) giveUp(t *Term) {
	if n.closed.Load() {
		return
	}
	isIdle := t.IsIdle()
	t.Drain()
	t.mu.Lock()
	ending := t.ending
	t.mu.Unlock()
	if isIdle && ending != nil {
		select {
		case <-ending.over:
		case <-time.After(firstPatience):
		case <-n.running.Done():
		}
	}
}

// cancelTerms cancels the terms of a closed node because of why. It returns those that have a Pace: they refuse calls from
// now on, and are canceled when they get their permit.
func (n *Node) cancelTerms(why error) (paced []*Term) {
	for _, t := range n.allTerms() {
		if t.pace() == nil {
			t.cancel(why)
			continue
		}
		t.Shut()
		t.Drain()
		paced = append(paced, t)
	}
	return paced
}

// awaitPaced waits for the terms from cancelTerms, each of which holds its permit for its grace period at most. After
// [Node.Abort], it cancels the rest at once.
func (n *Node) awaitPaced(paced []*Term, why error) {
	pollUntil(n.Hard, func() bool {
		return !slices.ContainsFunc(paced, func(t *Term) bool { return !t.pace().isIdle() })
	})
	for _, t := range paced {
		t.cancel(why)
	}
}

// releaseNames waits until the canceled terms have given their names back, or deadline has passed, and then until the
// registrars know it. The other names stay taken until their leases expire.
func (n *Node) releaseNames(deadline time.Time) {
	ending, stop := context.WithDeadline(n.Hard, deadline)
	defer stop()
	if !pollUntil(ending, func() bool { return n.countTerms() == 0 }) {
		// Log: The function of a singleton, or a goroutine of its term, ignores its cancel. The names move when their
		// leases expire.
		n.Cfg.Logger.Warn("left without giving back names, because work under them still runs", slog.Int("names", n.countTerms()))
	}
	telling, stop := context.WithTimeout(n.Hard, n.Cfg.CancelGrace)
	defer stop()
	n.Leases.Close(telling)
}
