package job

import (
	"context"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/attempts"
	"github.com/tandem-actors/tandem/internal/base/spread"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/journal"
)

// errWouldWait refuses a job that waits for a worker while its table drains.
var errWouldWait = fmt.Errorf("%w: this gateway is stopping, and no worker is free", cluster.ErrDraining)

// errNoWorker refuses work with NoWait.
var errNoWorker = fmt.Errorf("%w: no worker is free, and the request does not wait for one", cluster.ErrBusy)

// Run waits for a worker, has it do w, and returns when the work has ended. ctx is that of j, or derived from it. When
// it is done, Run cancels the work, and still waits for its last output. Run is called once.
func (j *Job) Run(ctx context.Context, w *Work) End {
	defer close(j.done)
	j.mu.Lock()
	j.limited = ctx
	j.mu.Unlock()
	if sender, ok := parent.Of(j.ctx); ok {
		j.parent.Store(j.table.parents.Tie(j.ctx, j.node, sender, j.cancel))
	}
	trying, tried := attempts.Begin(ctx)
	r := &runner{ctx: trying, work: w, job: j, known: &j.table.known}
	j.failure = r.waitOrBorrow()
	tried(j.failure)
	end := r.conclude(j.failure)
	if end.Err != nil && !end.MayHaveBegun && ctx.Err() != nil {
		j.recordCancel(context.Cause(ctx))
	}
	end.ParentOwner, end.IsParentCanceled = j.parent.Load().Close()
	return end
}

// RunOn is [Job.Run] for work that has its actor already, as a run has in its manager.
func RunOn(ctx context.Context, p *cluster.Portal, w *Work) End {
	r := &runner{ctx: ctx, work: w, known: new(knownEndpoints)}
	return r.conclude(r.tryEndpoints(p))
}

// A runner takes one job from its wait for a worker to its end. It belongs to the goroutine of Run.
type runner struct {
	ctx   context.Context // That of Run.
	work  *Work
	job   *Job // nil in RunOn.
	known *knownEndpoints
	wait  *lend.Wait // nil unless a job has sent the request.
	end   End

	hasStarted bool // A task or a program has reported its start.
}

// waitForWorker offers the work to actors that have room, until one has not refused it. ctx ends only the wait.
func (r *runner) waitForWorker(ctx context.Context) error {
	if err := CheckPublic(r.work.Actor, r.work.wanted()...); err != nil {
		return err
	}
	// Canceling search ends only the wait, not work that has begun.
	search, refuse := context.WithCancelCause(r.work.Searching(ctx))
	defer refuse(nil)
	// A drain refuses only work that has to wait, so the watch begins when the wait does.
	unwatch := func() bool { return false }
	defer func() { unwatch() }()
	waits := func(position cluster.Waiting) {
		if r.work.NoWait {
			refuse(errNoWorker)
			return
		}
		if draining := r.job.table.Draining; draining != nil {
			unwatch()
			unwatch = context.AfterFunc(draining, func() { refuse(errWouldWait) })
			if draining.Err() != nil {
				return
			}
		}
		if r.work.Waits != nil {
			r.work.Waits(position)
		}
	}
	s := Search{Node: r.job.node, Name: r.work.Actor, Waits: waits}
	return s.Spread(search, func(p *cluster.Portal) (bool, error) {
		err := r.assignTo(p)
		return r.end.MayHaveBegun, err
	})
}

// assignTo gives the work to the actor of p, unless it has been canceled.
func (r *runner) assignTo(p *cluster.Portal) error {
	// Job.Stop cancels first and reads assigned then. So either it waits for the work, or the work never begins.
	r.job.assigned.Store(true)
	if r.ctx.Err() != nil {
		return context.Cause(r.ctx)
	}
	r.job.listed.IsAssigned.Store(true)
	r.wait.SentTo(p.ID())
	err := r.tryEndpoints(p)
	if !r.end.MayHaveBegun {
		r.wait.SentTo(identity.ActorID{})
	}
	r.job.listed.IsAssigned.Store(r.end.MayHaveBegun) // After a refusal, the job waits again.
	return err
}

// Searching returns the ctx with which [cluster.Node.Spread] looks for an actor that can do w.
func (w *Work) Searching(ctx context.Context) context.Context {
	if len(w.Avoid) > 0 {
		ctx = context.WithValue(ctx, spread.AvoidKey{}, w.Avoid)
	}
	if w.NoWait {
		ctx = context.WithValue(ctx, spread.NoWaitKey{}, true)
	}
	return context.WithValue(ctx, spread.WantedKey{}, w.wanted())
}

// recordCancel adds to the journal who has canceled a job that never reached an actor, so that its id can be explained.
func (j *Job) recordCancel(cause error) {
	me := identity.ActorID{Name: j.By, UUID: j.ID, Node: j.node.ID().Node}
	c, ok := errors.AsType[*cluster.Canceled](cause)
	if !ok { // A disconnect or a timeout names no canceller, so it counts as a cancel by the client.
		c = &cluster.Canceled{Canceller: me, Cause: cause, Wave: identity.New()}
		if j.Role == ForNode {
			c.Canceller = j.node.ID()
		}
	}
	j.node.Journal().Add(&journal.Event{
		Kind: journal.CancelReached, Actor: me, Peer: c.Canceller, Endpoint: j.Endpoint,
		Canceller: c.Canceller, Reason: c.Reason(), Wave: c.Wave,
	})
}
