package job

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/lend"
)

// errLent ends the search for a worker, because a pool holds one for the work.
var errLent = errors.New("a job has lent its seat")

// waitOrBorrow waits for a worker and runs the work. If a job has sent the request, the work may also run on an extra
// worker, in place of a job that waits for it (the lender). Otherwise nested calls could fill a pool with waiting jobs,
// and deadlock.
func (r *runner) waitOrBorrow() error {
	// granted describes the job that sent the request, and is nil if no job did. That job can lend its place only if
	// its node tracks what jobs wait for, in Waiter.Table.
	granted := grant.Of(r.job.ctx)
	callerLends := granted != nil && granted.Waiter.Table != nil
	// Work that must not wait, or that rules out certain actors, does not borrow. A loan may take time, and the work
	// has no say in which actor lends.
	if !callerLends || r.work.NoWait || len(r.work.Avoid) > 0 {
		return r.waitForWorker(r.ctx)
	}
	search, stop := context.WithCancelCause(r.ctx)
	defer stop(nil)
	work := lend.Work{ID: r.job.ID, Actor: r.work.Actor, Endpoint: r.work.Endpoint}
	// The ordinary search races with the loan. It stops when the lender's pool reserves a worker (Held). If the wait is
	// part of an unbreakable deadlock, the job is canceled (Refuse).
	r.wait = granted.Waiter.Wait(work, lend.Client{Held: func() { stop(errLent) }, Refuse: r.job.cancel})
	defer r.wait.Close()
	err := r.waitForWorker(search)
	if !r.end.MayHaveBegun && lacksWorker(err) {
		// The search found no free worker, or was stopped because an extra one is reserved. The work has certainly not
		// begun, so trying the extra worker cannot run it twice.
		err = r.useLoan(err)
	}
	// A job that was canceled to break a deadlock reports the cycle, not the cancel.
	if cycle, ok := errors.AsType[*lend.CycleError](context.Cause(r.ctx)); ok && err != nil {
		return cycle
	}
	return err
}

// lacksWorker reports whether a loan can help work whose search has ended with err.
func lacksWorker(err error) bool {
	mayBeDraining := errors.Is(err, cluster.ErrDraining) || errors.Is(err, cluster.ErrNotFound) // A pool that drains is not found.
	return mayBeDraining || errors.Is(err, errLent) || errors.Is(err, cluster.ErrBusy)
}

// useLoan runs the work on an extra worker that a pool reserves because one of its jobs, the lender, waits for this
// work or is deadlocked with it. refusal is the error of the ordinary search for a free worker, and is returned if no
// pool reserves an extra one. If the lender's pool refuses the work after all, useLoan goes back to the ordinary
// search.
func (r *runner) useLoan(refusal error) error {
	// If the pools were merely busy, Await also waits for a search for lenders on other nodes.
	actor := r.wait.Await(r.ctx, errors.Is(refusal, cluster.ErrBusy))
	switch {
	case r.ctx.Err() != nil:
		return context.Cause(r.ctx)
	case actor.IsZero():
		return refusal
	}
	err := r.assignTo(r.job.node.Portal(actor))
	// Nothing ran, so another actor may still take the work.
	if !r.end.MayHaveBegun && (lacksWorker(err) || errors.Is(err, cluster.ErrNoEndpoint)) {
		return r.waitForWorker(r.ctx)
	}
	return err
}
