package pool

import (
	"context"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// This file is for the manager of runs on the pool's own node. It asks for a queued run only when it has a worker, so
// it does not know the caller of the job when it waits for that.

// A Reservation is a worker that the pool holds for about a second.
type Reservation struct {
	pool   *Pool
	waiter *job
}

// Reserve waits in the queue in the name of owner until a worker is free, or is about to be. The caller must release
// the reservation. The error matches [cluster.ErrBusy] unless ctx is done.
func (p *Pool) Reserve(ctx context.Context, owner string) (*Reservation, error) {
	// j is a placeholder in the queue, which is notified when it gets a worker.
	j := &job{ctx: ctx, owner: owner, isReservation: true, notify: make(chan struct{}, 1), ended: make(chan struct{}), activeCtx: ctx, cancelActive: func() {}}
	p.mu.Lock()
	// The real caller is not known yet, so a fresh id stands in.
	p.joinQueue(j, scheduler.Input{Caller: spread.Caller{ID: identity.New()}})
	if p.IsCordoned() {
		p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Revoked, Job: j.id})
	}
	p.mu.Unlock()
	select {
	case <-j.notify:
		return &Reservation{p, j}, nil
	case <-j.ended:
		return nil, fmt.Errorf("%w: the pool is full, down, cordoned or closed", cluster.ErrBusy)
	case <-ctx.Done():
		p.cancelJob(j)
		return nil, context.Cause(ctx)
	}
}

// Use gives the worker to the next job of the caller with that id.
func (r *Reservation) Use(caller identity.UUID) {
	r.pool.tellScheduler(scheduler.Input{Event: scheduler.Confirmed, Job: r.waiter.id, Caller: spread.Caller{ID: caller}})
}

// Release frees the worker, unless a job has taken it.
func (r *Reservation) Release() { r.pool.cancelJob(r.waiter) }

// HasWorker reports whether a worker has a job of the caller with that id.
func (p *Pool) HasWorker(caller identity.UUID) bool {
	id := caller.String()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, j := range p.jobs {
		if j.info.CallerID == id && j.worker != nil {
			return true
		}
	}
	return false
}

// Revoke refuses the job of the caller with that id and owner, unless it has a worker.
func (p *Pool) Revoke(caller identity.UUID, owner string) { p.revoke(caller.String(), owner) }

// Capacity returns how many jobs the pool can run at once, with the further workers that it has now.
func (p *Pool) Capacity() int { return p.Stats().Capacity }

// EndpointNames returns the names of the endpoints that the pool offers now.
func (p *Pool) EndpointNames() []string { return strings.Split(p.currentEntrance().names, "\n") }
