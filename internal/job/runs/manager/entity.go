package manager

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	leases "github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// This file does the queued runs of entities. The dispatcher offers them to the hosts of their kind. The manager that
// gets one admits it first, so that cancels find it. It then finds or starts the entity as a caller would, on whichever
// node, and does the run in a slot there. Each entity has slots, also that of a pool with per_key.

const (
	// Limit (runs): Due runs of one owner and kind that wait on a node for their entities: {}. Further ones stay in the queue.
	maxAwaitingEntities = 256
	// A run that cannot begin returns to the queue after entityTimeout to twice that. A start goes on meanwhile, and with a
	// fixed time, the run could miss its failure again and again.
	entityTimeout = 20 * time.Second
	// crowdedTimeout replaces that while so many runs wait that they could keep out those of other keys.
	crowdedTimeout = 2 * time.Second
	warnEvery      = time.Minute // How often a node logs that an entity is not available.
	// A run whose entity has ended looks for the successor at once, and then after pauses that double.
	firstEntityPause = 2 * time.Millisecond
	maxEntityPause   = 250 * time.Millisecond
)

// isForEntities reports whether the actor of r is a host, which stands for the entities of its kind.
func (r *reserver) isForEntities() bool { return leases.IsEntity(r.key.Actor) }

// isForEntity reports whether a is the assignment of an entity's run. a may be nil.
func (a *assignment) isForEntity() bool { return a != nil && a.entity != "" }

// workAtEntity is [Manager.work] for a queued run of an entity. If that ends or moves before the run begins, the run goes
// on to its successor, as a call would. The way back through the queue takes seconds.
func (m *Manager) workAtEntity(r *run, _ *cluster.Portal, spec *job.Spec) answer {
	waiting, stop := m.limitWait(r)
	defer stop()
	for pause := time.Duration(0); ; pause = min(max(2*pause, firstEntityPause), maxEntityPause) {
		p, endpoint, err := m.awaitEntity(waiting, r, spec, pause > 0)
		if err != nil {
			return answer{err: err, looksRefused: errors.Is(err, errNoEntity)}
		}
		a, hasMoved := m.tryEntity(waiting, r, p, endpoint, spec)
		if !hasMoved || waiting.Err() != nil {
			return a
		}
		_ = sleep.For(waiting, pause) // The next search fails with waiting.
	}
}

// tryEntity does r at the entity p, unless waiting is done first. hasMoved says that p ends, and has run nothing.
func (m *Manager) tryEntity(waiting context.Context, r *run, p *cluster.Portal, endpoint *goworker.Endpoint, spec *job.Spec) (a answer, hasMoved bool) {
	s := m.openSlot(p, spec.Wanted())
	defer context.AfterFunc(waiting, s.Revoke)()
	m.mu.Lock()
	// The run keeps its name. That of the actor may also have the owner, and would lead a retry to another entity.
	r.Run.Actor.UUID, r.Run.Actor.Node = p.ID().UUID, p.ID().Node
	if !r.state.isFinal() { // Otherwise the stop of the node has ended the run.
		m.outbox.addBegin(r)
	}
	r.assignment.worker = s
	r.inGo.IsTask, r.inGo.Grace = endpoint.IsTask, endpoint.Grace
	r.deployWait = r.assignment.waiting.Rules(goPolicy(endpoint)).DeployWait
	m.mu.Unlock()
	a = m.workInSlot(r, p, spec)
	isEnding := errors.Is(a.err, cluster.ErrNotFound) || errors.Is(a.err, cluster.ErrDraining)
	hasMoved = isEnding && a.isRefusal() && !s.Report().HasBegun
	// No other actor could take the run, so a missing endpoint counts like an argument that does not fit.
	if errors.Is(a.err, cluster.ErrNoEndpoint) {
		a.IsMismatch = a.IsMismatch || a.isRefusal()
		a.looksRefused = false
	}
	return a, hasMoved
}

// limitWait returns a ctx that is done when r should return to the queue, unless it has begun.
func (m *Manager) limitWait(r *run) (_ context.Context, stop func()) {
	ctx, giveUp := context.WithTimeout(r.ctx, entityTimeout+rand.N(entityTimeout))
	unwatch := context.AfterFunc(m.taking, giveUp)
	stopChecks := repeatUntilBegun(crowdedTimeout, r, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if s := r.assignment.reserver; s.starting > maxAwaitingEntities/2 || m.roomFor(s.key.Owner) <= 0 {
			giveUp()
		}
	})
	return ctx, func() {
		stopChecks()
		unwatch()
		giveUp()
	}
}

// errNoEntity returns a run to the queue, which costs no attempt.
var errNoEntity = job.Refuse(job.CodeBusy, errors.New("its entity is not available"))

// awaitEntity returns the entity of r, which it starts in the name of the run's owner if need be. The error is errNoEntity
// if a later try may succeed.
//
// The node remembers where an entity ran, also after its end. With isUncached, the search does not rely on that.
func (m *Manager) awaitEntity(waiting context.Context, r *run, spec *job.Spec, isUncached bool) (p *cluster.Portal, endpoint *goworker.Endpoint, err error) {
	ctx := m.node.Internal(door.Key{}).As(waiting, r.assignment.run.By, identity.New()) // The id of the run is only for its work.
	if isUncached {
		ctx = context.WithValue(ctx, spread.UncachedKey{}, true)
	}
	w := job.Work{Spec: *spec}
	err = m.node.Spread(w.Searching(ctx), r.assignment.entity, func(found *cluster.Portal) error {
		p = m.node.Portal(found.ID())
		return nil
	})
	if err != nil && ctx.Err() == nil && !mayStartLater(err) {
		return nil, nil, fmt.Errorf("never begun: %w", err)
	}
	if err == nil {
		var isDeclared bool
		endpoint, isDeclared, err = describeEndpoint(ctx, p, spec.Wanted())
		if !isDeclared && !isUncached {
			return m.awaitEntity(waiting, r, spec, true)
		}
	}
	if err == nil {
		return p, endpoint, nil
	}
	if r.ctx.Err() != nil {
		return nil, nil, context.Cause(r.ctx)
	}
	m.warnOfEntity(r, err)
	return nil, nil, errNoEntity
}

// warnOfEntity logs why r has not reached its entity, unless this node stops or has just warned.
func (m *Manager) warnOfEntity(r *run, err error) {
	last := m.warnedOfEntity.Load()
	if m.taking.Err() != nil || last != nil && time.Since(*last) < warnEvery {
		return
	}
	if m.warnedOfEntity.CompareAndSwap(last, new(time.Now())) {
		// Log: A [reminder](actors.md#reminders) is due, but its entity `actor` has not started or answered, so it returns
		// to the queue. A node logs this at most once a minute.
		m.log.Warn("entity not available", slog.String("run", r.id.String()), slog.String("actor", r.assignment.run.Actor.Name), slog.String("error", err.Error()))
	}
}

// keyedPool returns the settings of the pool with per_key for whose entity t is. It is nil for other runs.
func (m *Manager) keyedPool(t *assignment) *queue.Pool {
	if !t.isForEntity() {
		return nil
	}
	return m.declarer.find(t.reserver.key.Actor)
}

// mayStartLater reports whether the search for an entity has failed with err for a reason that is neither in the code of
// its kind, nor in the rights of the caller.
func mayStartLater(err error) bool {
	var noHost interface{ IsNoHost() }
	switch {
	case errors.Is(err, cluster.ErrBusy), errors.Is(err, cluster.ErrDraining), errors.Is(err, cluster.ErrClosed), errors.As(err, new(*cluster.Canceled)):
		return true
	case errors.As(err, new(*cluster.RemoteError)): // Serve or Admit has returned it.
		return false
	}
	return errors.As(err, &noHost) || errors.Is(err, cluster.ErrUnreachable)
}
