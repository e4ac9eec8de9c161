package pool

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/worker"
)

// This file lets jobs lend their seats; see package lend.

// envLends tells the clients in a worker that a call to their own pool cannot wait forever.
const envLends = "TANDEM_JOB_LENDS"

// Limit (pools): Further workers of a pool: {}, or four times `workers` if that is more. A call that could never begin
// is refused with the code `cycle`. Setting: `further_workers`.
const defaultFurther = 64

// furtherWorkers returns how many extra workers may start for work that the pool's own jobs wait for. With PerKey or
// Slots there are none, because such a worker would have no key or slot. c has its defaults.
func (c Config) furtherWorkers() int {
	if c.PerKey || len(c.Slots) > 0 {
		return 0
	}
	// The default shrinks to what memory and user ids allow. A negative setting means none.
	n := cmp.Or(c.FurtherWorkers, c.defaultWorkers(max(defaultFurther, 4*c.Workers)))
	return min(max(0, n), maxWorkers)
}

// Lend gets a worker for the work of l, which a running job of this pool waits for, so that the two cannot deadlock. It
// calls held once a worker is reserved. It returns when the work arrives, the reservation is given up or ctx is done,
// and reports whether the work started here. It implements [lend.Pool].
func (p *Pool) Lend(ctx context.Context, l lend.Loan, held func(lend.Hold)) (hasBegun bool) {
	// j is a placeholder in the scheduler. It is notified of the reservation, and ends as Done when the work arrives.
	j := &job{ctx: ctx, borrower: l.Work.ID, notify: make(chan struct{}, 1), ended: make(chan struct{}), activeCtx: ctx, cancelActive: func() {}}
	p.addLoan(j, l)
	defer context.AfterFunc(ctx, func() { p.cancelJob(j) })()
	select {
	case <-j.notify:
		held(&Reservation{p, j})
		<-j.ended
	case <-j.ended:
	}
	return j.endReason == scheduler.Done
}

// addLoan asks the scheduler for a worker for the work of l, on behalf of the placeholder job j. It translates the ids
// in l to the scheduler's: that of the lender, which waits for the work, and that of the work itself if it has already
// arrived.
func (p *Pool) addLoan(j *job, l lend.Loan) {
	p.mu.Lock()
	defer p.mu.Unlock()
	loan, cfg := scheduler.Loan{IsUrgent: l.IsUrgent}, p.config()
	// The work takes the lender's place among the jobs that may run at once. A stream may last long, so it soon gives
	// that place back, and the lender's other calls can start. Plain programs (Lines) stream too, but do not count:
	// most end by themselves, and many at once would overload the host.
	loan.IsStream = cfg.Protocol != Lines && slices.Contains(cfg.serves, worker.Declared{Name: l.Work.Endpoint, Streams: true})
	for id, other := range p.jobs {
		// known.ID identifies the job in this pool, and known.Caller the request or run that it carries out.
		switch known := &other.grant.Waiter.Job; {
		case known.ID == l.Lender.ID:
			loan.Lender = id
		case known.Caller == l.Work.ID:
			loan.Job = id
		}
	}
	p.lastJob++
	j.id = p.lastJob
	p.jobs[j.id] = j
	p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Borrowed, Job: j.id, Caller: spread.Caller{ID: l.Work.ID}, Loan: &loan})
}

// hasLoan reports whether a running job of this pool waits for the call that is served in ctx, and has lent its place
// in the pool to that caller.
func (p *Pool) hasLoan(ctx context.Context) bool {
	state, _ := cluster.Current(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, j := range p.jobs {
		if j.borrower == state.Peer.UUID {
			return true
		}
	}
	return false
}

// Room says whether p could begin more work, and why it cannot start an extra worker to break a deadlock. Deadlock
// detection needs both, to decide whether waiting work can ever get a worker.
func (p *Pool) Room() lend.Room {
	p.mu.Lock()
	defer p.mu.Unlock()
	// Bring the scheduler up to the present time.
	p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Tick})
	isFull, obstacle := p.scheduler.Room()
	r := lend.Room{Running: p.scheduler.Stats().Running, IsFull: isFull}
	// This pool may serve an entity, an actor that is started on demand for one key. Then also report the actor that
	// starts such entities, if known yet, and how many of them it may run.
	if p.entity != nil {
		if host := p.entity.kind.host.Load(); host != nil {
			r.Host, r.Keys = *host, p.entity.kind.cfg.Workers
		}
	}
	if obstacle == scheduler.NoObstacle {
		return r
	}
	switch cfg := p.config(); {
	// startFailure is set only when the failed worker has exited. Until then, the text points to the node's log.
	case obstacle == scheduler.CannotStart:
		r.Obstacle = fmt.Sprintf("a further worker of %s could not start: %v", cfg.Name, cmp.Or(cfg.startFailure, errStillFailing))
	case cfg.PerKey:
		r.Obstacle = "an entity takes one call at a time; pass what the last call needs as an argument, or make it after the first has returned"
	// Slots give each worker a resource of its own, such as a GPU, so none is left for an extra worker.
	case len(cfg.Slots) > 0:
		r.Obstacle = fmt.Sprintf("all slots of %s are taken by jobs that wait; use a plain call, or move the caller to a pool without slots", cfg.Name)
	default:
		r.Obstacle = fmt.Sprintf("%s may start only %d further workers; nest fewer calls, or raise further_workers", cfg.Name, cfg.furtherWorkers())
	}
	return r
}
