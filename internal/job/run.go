package job

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/refusals"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/telemetry"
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
	// Unlike j.ctx, ctx may have a timeout, which IsCanceled must see.
	j.runCtx = ctx
	j.mu.Unlock()
	// If another job sent this request, a cancel or failure of that parent cancels j, too.
	if sender, ok := parent.Of(j.ctx); ok {
		j.parent.Store(j.table.parents.Tie(j.ctx, j.node, sender, j.cancel))
	}
	// Several actors may refuse the work before one takes it. seriesCtx keeps a refusal from counting as an error in
	// metrics until endSeries shows that it was final.
	seriesCtx, endSeries := refusals.Begin(ctx)
	// known caches what earlier jobs learned about the actors' endpoints, which saves round trips.
	r := &runner{ctx: calls.Unrecorded(seriesCtx), node: j.node, work: w, job: j, known: &j.table.known}
	// This finds a worker and runs the work. The work may take the place of a job that waits for it, so that nested
	// calls cannot deadlock a full pool.
	j.failure = r.waitOrBorrow()
	endSeries(j.failure)
	r.traceWait(j.node.Internal(door.Key{}).Tracer())
	end := r.conclude(j.failure)
	if end.Err != nil || end.Exit != nil {
		end.Span = r.span()
	}
	// No actor took this canceled job, so none has recorded the cancel.
	if end.Err != nil && !end.MayHaveBegun && ctx.Err() != nil {
		j.recordCancel(context.Cause(ctx))
	}
	// Close stops watching the parent, and reports who started it and whether it was canceled or failed. It accepts nil
	// if there is no parent.
	end.ParentOwner, end.IsParentCanceled = j.parent.Load().Close()
	return end
}

// RunOn has p do w, and returns when the work has ended. It is for work that already has its actor, as a run has in its
// manager. n is the node of p, and may be nil without w.Logs.
func RunOn(ctx context.Context, n *cluster.Node, p *cluster.Portal, w *Work) End {
	r := &runner{ctx: calls.Unrecorded(ctx), node: n, work: w, known: new(knownEndpoints)}
	return r.conclude(r.tryEndpoints(p))
}

// A runner takes one job from its wait for a worker to its end. It belongs to the goroutine of Run.
type runner struct {
	ctx   context.Context // That of Run. The job's entrance or manager records a failure, so the node does not.
	node  *cluster.Node
	work  *Work
	job   *Job // nil in RunOn.
	known *knownEndpoints
	wait  *lend.Wait // nil unless a job has sent the request.
	end   End

	hasStarted bool      // A task or a program has reported its start.
	hasWaited  bool      // No worker was free at first.
	assigned   time.Time // When it last went to an actor after that.
}

// waitForWorker offers the work to actors that have room, until one has not refused it. ctx ends only the wait.
func (r *runner) waitForWorker(ctx context.Context) error {
	// Clients must not reach endpoints that are only for nodes.
	if err := CheckPublic(r.work.Actor, r.work.endpointNames()...); err != nil {
		return err
	}
	// search carries the work's requirements for an actor. Canceling it ends only the wait, not started work.
	search, refuse := context.WithCancelCause(r.work.Searching(ctx))
	defer refuse(nil)
	if r.work.WhileWaiting != nil {
		defer r.work.WhileWaiting(refuse)()
	}
	// A gateway that is shutting down (Draining) refuses only work that has to wait, so the watch begins with the wait.
	unwatch := func() bool { return false }
	defer func() { unwatch() }()
	onWait := func(position work.Waiting) {
		if r.work.NoWait {
			refuse(errNoWorker)
			return
		}
		if draining := r.job.table.Draining; draining != nil {
			// onWait may be called repeatedly, so an earlier watch is replaced.
			unwatch()
			unwatch = context.AfterFunc(draining, func() { refuse(errWouldWait) })
			// The job is about to be refused, so the client is not told that it waits.
			if draining.Err() != nil {
				return
			}
		}
		r.hasWaited = true
		if r.work.Waits != nil {
			r.work.Waits(position)
		}
	}
	s := Search{Node: r.job.node, Name: r.work.Actor, Waits: onWait}
	// p is the handle for calls to the actor that Spread picked. Spread must know whether the work may have begun, so
	// that it does not run it twice.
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
	// Lists of jobs (listed) and the deadlock detector (wait) both track where the work is. A refusal resets both,
	// because the job then waits again.
	r.job.listed.IsAssigned.Store(true)
	r.wait.SentTo(p.ID())
	if r.hasWaited {
		r.assigned = time.Now()
	}
	err := r.tryEndpoints(p)
	if !r.end.MayHaveBegun {
		r.wait.SentTo(identity.ActorID{})
	}
	r.job.listed.IsAssigned.Store(r.end.MayHaveBegun)
	return err
}

// Searching adds the requirements of w to ctx, where [cluster.Node.Spread] reads them to choose an actor: the actors to
// avoid, whether to fail if no worker is free, and the endpoints of which the actor needs one. A failed search is not
// recorded as a call of Go code.
func (w *Work) Searching(ctx context.Context) context.Context {
	if len(w.Avoid) > 0 {
		ctx = context.WithValue(ctx, spread.AvoidKey{}, w.Avoid)
	}
	if w.NoWait {
		ctx = context.WithValue(ctx, spread.NoWaitKey{}, true)
	}
	return context.WithValue(calls.Unrecorded(ctx), spread.WantedKey{}, w.endpointNames())
}

// recordCancel adds to the journal who has canceled a job that never reached an actor, so that its id can be explained.
func (j *Job) recordCancel(cause error) {
	me := identity.ActorID{Name: j.By, UUID: j.ID, Node: j.node.ID().Node}
	c, ok := errors.AsType[*cluster.Canceled](cause)
	if !ok { // A disconnect or a timeout names no canceller, so it counts as a cancel by the client.
		// Wave is the id of the cancel.
		c = &cluster.Canceled{Canceller: me, Cause: cause, Wave: identity.New()}
		// A command runs its jobs under the identity of its own node (ForNode), so that node is the client.
		if j.Role == ForNode {
			c.Canceller = j.node.ID()
		}
	}
	tracer, traced := j.node.Internal(door.Key{}).CancelTracer(), *c // Other jobs may share c.
	defer tracer.Open(j.ctx, &traced, telemetry.ScopeContext)()
	tracer.Apply(&traced, telemetry.Inject(j.ctx).SpanContext(),
		telemetry.KeyActorID.String(j.ID.String()), telemetry.KeyRPCMethod.String(j.Actor+"/"+j.Endpoint))
	j.node.Internal(door.Key{}).Journal().Add(&journal.Event{
		Kind: journal.CancelReached, Actor: me, Peer: c.Canceller, Endpoint: j.Endpoint,
		Canceller: c.Canceller, Reason: c.Reason(), Wave: c.Wave, Trace: journal.TraceID(traced.Span[:]),
	})
}
