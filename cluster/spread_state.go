package cluster

import (
	"sync"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/spread"
)

// maxPlain limits how many actors are remembered as having no queue. At the limit, all are forgotten.
const maxPlain = 4096

// spreadState is the state that all calls of [Node.Spread] on a node share.
type spreadState struct {
	waiters sync.WaitGroup // The goroutines that wait in the queues of pools.

	mu     sync.Mutex // Guards what follows.
	load   spread.Load
	plain  map[identity.UUID]bool // Actors that have no queue.
	jobs   map[identity.UUID]int  // The number of running Spread calls, by caller.
	closed bool

	waiting map[*search]struct{} // Searches without a free worker so far. mu also guards their places.
}

// wait records that s waits at position p in the queue of actor.
func (g *spreadState) wait(s *search, actor identity.UUID, p spread.Place) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.waiting == nil {
		g.waiting = make(map[*search]struct{})
	}
	if s.places == nil {
		s.places = make(map[identity.UUID]spread.Place)
	}
	g.waiting[s], s.places[actor] = struct{}{}, p
}

// stopWaiting records that s no longer waits.
func (g *spreadState) stopWaiting(s *search) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.waiting, s)
	s.places = nil
}

// pick returns the index of the entry that gets the next job, and counts the job until done is called.
func (g *spreadState) pick(all []discovery.Entry, isSilent func(identity.ActorID) bool) (i int, done func()) {
	ids := make([]identity.ActorID, len(all))
	for i, e := range all {
		ids[i] = e.Actor
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	i = g.load.Pick(time.Now(), ids, isSilent)
	return i, g.count(ids[i].UUID)
}

// add counts a job of the actor until done is called.
func (g *spreadState) add(actor identity.UUID) (done func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.count(actor)
}

// count is like add, but g.mu must be held.
func (g *spreadState) count(actor identity.UUID) (done func()) {
	begun := time.Now()
	g.load.Begin(begun, actor)
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		now := time.Now()
		g.load.End(now, actor, now.Sub(begun))
	}
}

// setPass calls [spread.Load.SetPass].
func (g *spreadState) setPass(asked time.Time, actor identity.UUID, pass int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.load.SetPass(asked, actor, pass)
}

// hasPass calls [spread.Load.HasPass].
func (g *spreadState) hasPass(actor identity.UUID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.load.HasPass(time.Now(), actor)
}

// enter counts a job of caller until done is called, and reports whether it is the only one.
func (g *spreadState) enter(caller identity.UUID) (isSingle bool, done func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.jobs == nil {
		g.jobs = make(map[identity.UUID]int)
	}
	g.jobs[caller]++
	return g.jobs[caller] == 1, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.jobs[caller]--; g.jobs[caller] == 0 {
			delete(g.jobs, caller)
		}
	}
}

// isPlain reports whether the actor is known to have no queue.
func (g *spreadState) isPlain(actor identity.UUID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.plain[actor]
}

// setPlain records that the actor has no queue.
func (g *spreadState) setPlain(actor identity.UUID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.plain == nil || len(g.plain) >= maxPlain {
		g.plain = make(map[identity.UUID]bool)
	}
	g.plain[actor] = true
}

// begin runs f on a new goroutine. If the node is closed, it does not run f and returns false.
func (g *spreadState) begin(f func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.closed {
		g.waiters.Go(f)
	}
	return !g.closed
}

// close waits for the goroutines, whose contexts have ended with the node.
func (g *spreadState) close() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.waiters.Wait()
}
