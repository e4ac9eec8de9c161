package engine

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/lease"
)

// A termTable holds the terms of a node until they have given their names back. It ends them when the node drains or
// closes.
type termTable struct {
	host *driver.Host
	life *lifecycle

	mu   sync.RWMutex // Guards byID. No other lock is taken while it is held.
	byID map[identity.UUID]*Term
}

// add enters t into the table, or returns why the node begins no more terms.
func (tt *termTable) add(t *Term) error {
	tt.mu.Lock()
	defer tt.mu.Unlock()
	// Drain and End list the terms under the same lock, so they either see t, or it is refused.
	if err := tt.checkOpen(t.isNeeded); err != nil {
		return err
	}
	tt.byID[t.id.UUID] = t
	return nil
}

// remove forgets a term that has given its name back.
func (tt *termTable) remove(t *Term) {
	tt.mu.Lock()
	defer tt.mu.Unlock()
	delete(tt.byID, t.id.UUID)
}

// find returns the term with that id, or nil.
func (tt *termTable) find(id identity.UUID) *Term {
	tt.mu.RLock()
	defer tt.mu.RUnlock()
	return tt.byID[id]
}

// checkOpen returns why the node begins no more terms, or nil.
func (tt *termTable) checkOpen(isNeeded bool) error {
	switch {
	case tt.life.closed.Load():
		return fault.ErrClosed
	case tt.life.IsDraining() && !isNeeded:
		return fault.ErrDraining
	}
	return nil
}

// all returns the terms whose names have not been given back.
func (tt *termTable) all() []*Term {
	tt.mu.RLock()
	defer tt.mu.RUnlock()
	return slices.Collect(maps.Values(tt.byID))
}

// count returns how many terms have not given their names back.
func (tt *termTable) count() int {
	tt.mu.RLock()
	defer tt.mu.RUnlock()
	return len(tt.byID)
}

// named returns the term of name, or nil. Only cancels need it, so there is no index.
func (tt *termTable) named(name string) *Term {
	tt.mu.RLock()
	defer tt.mu.RUnlock()
	for _, t := range tt.byID {
		if t.id.Name == name {
			return t
		}
	}
	return nil
}

// hasEntities reports whether entities run on the node.
func (tt *termTable) hasEntities() bool {
	return slices.ContainsFunc(tt.all(), func(t *Term) bool { return t.Owner() != nil })
}

// handOver drains all terms. Each goes on serving until its turn comes. That goes on if [Node.Drain] returns early.
func (tt *termTable) handOver(context.Context) {
	terms := make(chan *Term)
	var workers sync.WaitGroup
	defer workers.Wait()
	defer close(terms)
	all := drainPaced(tt.all())
	for i, t := range all {
		if i < maxLeaving {
			workers.Go(func() {
				for t := range terms {
					tt.giveUp(t)
				}
			})
		}
		terms <- t
		all[i] = nil // Otherwise all that has ended would stay in memory until the last one has.
	}
}

// giveUp drains t. If that is idle, giveUp waits a moment for its end.
func (tt *termTable) giveUp(t *Term) {
	if tt.life.closed.Load() {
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
		case <-time.After(firstHoldback):
		case <-tt.life.running.Done():
		}
	}
}

// cancelAll cancels the terms of a closed node because of why. It returns those that have a Pace: they refuse calls from
// now on, and are canceled when they get their permit.
func (tt *termTable) cancelAll(why error) (paced []*Term) {
	for _, t := range tt.all() {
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

// awaitPaced waits for the terms from cancelAll, each of which holds its permit for its grace period at most. After
// [Node.Abort], it cancels the rest at once.
func (tt *termTable) awaitPaced(paced []*Term, why error) {
	pollUntil(tt.host.Hard, func() bool {
		return !slices.ContainsFunc(paced, func(t *Term) bool { return !t.pace().isIdle() })
	})
	for _, t := range paced {
		t.cancel(why)
	}
}

// releaseNames waits until the canceled terms have given their names back, or deadline has passed, and then until the
// registrars know it. The other names stay taken until their leases expire.
func (tt *termTable) releaseNames(leases *lease.Client, deadline time.Time) {
	ending, stop := context.WithDeadline(tt.host.Hard, deadline)
	defer stop()
	if !pollUntil(ending, func() bool { return tt.count() == 0 }) {
		// Log: The function of a singleton, or a goroutine of its term, ignores its cancel. The names move when their
		// leases expire.
		tt.host.Cfg.Logger.Warn("left without giving back names, because work under them still runs", slog.Int("names", tt.count()))
	}
	telling, stop := context.WithTimeout(tt.host.Hard, tt.host.Cfg.CancelGrace)
	defer stop()
	leases.Close(telling)
}
