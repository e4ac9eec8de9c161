package manager

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/goworker"
	leases "github.com/tandem-actors/tandem/internal/base/lease"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

// This file does the queued runs of entities. The dispatcher offers them to the hosts of their kind. The manager that
// gets one admits it first, so that cancels find it. It then finds or starts the entity as a caller would, on whichever
// node, and does the run in a slot there. Each entity has slots, also that of a pool with per_key.

const (
	// Limit (runs): Due runs of one owner and kind that wait on a node for their entities: {}. Further ones stay in the queue.
	maxAwaitingEntities = 256
	// entityTimeout is how long a run waits for its entity before it returns to the queue. A start goes on meanwhile.
	entityTimeout = 20 * time.Second
	// entityPause delays the return of a run whose entity is not available, because it will come straight back.
	entityPause = time.Second
)

// isForEntities reports whether the actor of r is a host, which stands for the entities of its kind.
func (r *reserver) isForEntities() bool { return leases.IsEntity(r.key.Actor) }

// isForEntity reports whether a is the assignment of an entity's run. a may be nil.
func (a *assignment) isForEntity() bool { return a != nil && a.entity != "" }

// workAtEntity is [Manager.work] for a queued run of an entity.
func (m *Manager) workAtEntity(r *run, _ *cluster.Portal, spec *job.Spec) (end runs.End, isRefused bool, err error) {
	p, endpoint, err := m.awaitEntity(r, spec)
	if err != nil {
		return end, errors.Is(err, errNoEntity), err
	}
	m.mu.Lock()
	// The run keeps its name. That of the actor may also have the owner, and would lead a retry to another entity.
	r.Run.Actor.UUID, r.Run.Actor.Node = p.ID().UUID, p.ID().Node
	if !r.state.isFinal() { // Otherwise the stop of the node has ended the run.
		m.outbox.addBegin(r)
	}
	m.mu.Unlock()
	if endpoint != nil {
		r.inGo.IsTask = endpoint.IsTask
		end, isRefused, err = m.workInSlot(r, p, spec)
	} else {
		working, stop := context.WithCancel(r.ctx)
		defer stop()
		m.handlerBegun(working, r, spec)
		end, isRefused, err = m.work(r, p, spec)
	}
	// No other actor could take the run, so a missing endpoint fails the attempt.
	return end, isRefused && !errors.Is(err, cluster.ErrNoEndpoint), err
}

// errNoEntity returns a run to the queue, which costs no attempt.
var errNoEntity = job.Refuse(job.CodeBusy, errors.New("its entity is not available"))

// awaitEntity returns the entity of r, which it starts in the name of the run's owner if need be. The endpoint is nil if
// the entity's node is of release 0.5.0, and so has no slots. The error is errNoEntity if a later try may succeed.
func (m *Manager) awaitEntity(r *run, spec *job.Spec) (p *cluster.Portal, endpoint *goworker.Endpoint, err error) {
	// The id of the run is only for its work.
	ctx, stop := context.WithTimeout(m.node.As(r.ctx, r.assignment.run.By, identity.New()), entityTimeout)
	defer stop()
	defer context.AfterFunc(m.taking, stop)()
	w := job.Work{Spec: *spec}
	err = m.node.Spread(w.Searching(ctx), r.assignment.entity, func(found *cluster.Portal) error {
		p = m.node.Portal(found.ID())
		return nil
	})
	if err != nil && ctx.Err() == nil && !mayStartLater(err) {
		return nil, nil, fmt.Errorf("never begun: %w", err)
	}
	if err == nil {
		endpoint, err = describeEndpoint(ctx, p, spec.Wanted())
	}
	if err == nil {
		return p, endpoint, nil
	}
	_ = sleep.For(ctx, entityPause) // A cancel is noticed below.
	if r.ctx.Err() != nil {
		return nil, nil, context.Cause(r.ctx)
	}
	return nil, nil, errNoEntity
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
