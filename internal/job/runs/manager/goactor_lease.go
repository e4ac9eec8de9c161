package manager

import (
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// Nothing can kill a goroutine, so the lease and the timeout of a Go endpoint only cancel it. The store relies on them
// all the same, because the runs of a dead program would otherwise stay unknown for a week.

// goEnforcement returns which limits hold for the endpoints in a lane of a Go actor. If the actor is on another node and the
// endpoints declare nothing, a run gets no limit that it has not asked for.
func (c *actorCatalog) goEnforcement(actor identity.ActorID, d goworker.Description, lane string) *queue.Enforcement {
	e := &queue.Enforcement{Leases: true, ByEndpoint: make(map[string]time.Duration)}
	isLocal := actor.Node == c.node.ID().Node
	hasDefaults, hasMailbox := isLocal, false
	for name, declared := range d {
		if declared != nil && declared.Lane == lane {
			hasDefaults = hasDefaults || declared.IsDeclared
			hasMailbox = hasMailbox || declared.HasMailbox
			e.Ladder = max(e.Ladder, declared.Grace)
			e.ByEndpoint[name] = declared.Defaults.LostAfter
		}
	}
	if isLocal {
		e.LostAfter = c.lostAfter
	}
	if hasDefaults {
		// A run may wait in a mailbox for longer than the store allows for its begin.
		e.InGroup, e.Timeouts = runopt.DefaultLostAfter, !hasMailbox
	}
	return e
}

// enforceInGo sets the limits of the new run r of a Go endpoint, and guards its lease. m.mu is held.
func (m *Manager) enforceInGo(r *run, spec *job.Spec) {
	confirmed := m.now()
	if t := r.assignment; t != nil {
		r.Run.LostAfter, r.Run.KilledAfter = t.lostAfter, t.killedAfter
		confirmed = t.confirmed
	} else {
		name := spec.Wanted()
		e := m.actors.goEnforcement(r.Run.Actor, goworker.Description{name: r.inGo}, r.inGo.Lane)
		e.Apply(&r.Run, &queue.Waiting{Endpoint: name, Limits: &queue.Limits{LostAfter: spec.LostAfter, Timeout: timeoutOf(spec)}}, new(runopt.Rules))
	}
	l := m.leases.add(&r.Run, confirmed)
	if l == nil {
		return
	}
	cause := causeOf(pool.ErrLeaseEnded, &r.Run, spec)
	g := &goGuard{now: m.now, end: l.end(), cancel: func() { r.stop(cause) }}
	r.guard, l.guard = g, g
	g.check()
}

// guardPoll is how often a goGuard reads its clock, because timers stand still while the machine sleeps.
const guardPoll = time.Second

// A goGuard cancels a run of a Go endpoint at the end of its lease. It implements [guard].
type goGuard struct {
	now    func() process.Instant
	cancel func()

	mu       sync.Mutex // Guards what follows. It is locked after the manager's lock.
	end      process.Instant
	slot     *remoteSlot // It may be nil.
	timer    *time.Timer
	passed   error
	isClosed bool
}

// check cancels the run if its lease has ended, and otherwise arranges to be called again.
func (g *goGuard) check() {
	g.mu.Lock()
	left := g.end.Sub(g.now())
	if left > 0 && !g.isClosed {
		g.timer = time.AfterFunc(min(left, guardPoll), g.check)
	}
	g.mu.Unlock()
	if left <= 0 {
		g.Expire()
	}
}

// passOnTo has the actor's node enforce the lease too, in case it loses this one.
func (g *goGuard) passOnTo(s *remoteSlot) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.slot = s
	g.extendSlot()
}

// extendSlot gives the slot a little more than the lease, so that a live manager cancels first. g.mu is held.
func (g *goGuard) extendSlot() {
	if g.slot != nil {
		g.slot.extend(g.end.Sub(g.now()) + guardPoll)
	}
}

// Extend moves the end of the lease.
func (g *goGuard) Extend(end process.Instant) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.end = end
	g.extendSlot()
}

// Expire ends the lease now.
func (g *goGuard) Expire() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.isClosed {
		g.passed = pool.ErrLeaseEnded
		g.cancel()
	}
}

// Err returns [pool.ErrLeaseEnded] once the lease has ended.
func (g *goGuard) Err() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.passed
}

// Close stops the guard.
func (g *goGuard) Close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isClosed = true
	if g.timer != nil {
		g.timer.Stop()
	}
}
