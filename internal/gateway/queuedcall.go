package gateway

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/tied"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
)

// A queuedCall is a call that waits in the queue. It is a run, which the gateway cancels when its caller ends.
type queuedCall struct {
	*call
	tie    *parent.Tie
	wanted context.Context // Done when the caller has ended. It outlasts the request.
	end    context.CancelCauseFunc
}

// tieToCaller watches the job that has sent c, if there is one. The caller must close the result.
func (c *call) tieToCaller() *queuedCall {
	q := &queuedCall{call: c}
	q.wanted, q.end = context.WithCancelCause(asClient(outlasting(c.to.j.Context()), c.node))
	if sender, ok := parent.Of(q.wanted); ok {
		q.tie = c.g.parents.Tie(q.wanted, c.node, sender, q.end)
	}
	return q
}

// close ends the watch. q may be nil.
func (q *queuedCall) close() {
	if q != nil {
		q.tie.Close()
		q.end(nil)
	}
}

// answer streams run to the client of r, and cancels the run if that client leaves, its job is canceled or fails, or
// reading fails. It returns when the run has ended, or its cancel has failed.
func (q *queuedCall) answer(r *http.Request, run journal.Run) {
	var wg sync.WaitGroup
	defer wg.Wait()
	over := make(chan struct{})
	wg.Go(func() {
		select {
		case <-q.wanted.Done():
			q.cancel(run)
		case <-over:
		}
	})
	err := q.g.follow(q.to, r, q.node, run, q.view())
	if err == nil {
		close(over)
		return
	}
	if r.Context().Err() != nil || errors.Is(err, job.ErrDisconnected) {
		q.tie.AwaitDeath()
		err = leftBecause(r.Context())
	}
	q.end(q.tie.Cause(err))
}

// cancel cancels run because its caller has ended. If that fails, the run ends later, because nobody reads it.
func (q *queuedCall) cancel(run journal.Run) {
	ctx, stop := context.WithTimeout(context.WithoutCancel(q.wanted), endTimeout)
	defer stop()
	_, wasCanceled := q.tie.Close()
	request := tied.Cancellation(run.ID, context.Cause(q.wanted), wasCanceled && q.lineage == "")
	if _, err := (runs.Client{Node: q.node}).CancelAs(ctx, run, request); err != nil {
		// Log: The caller of a queued call has ended, and the end of its run was not confirmed in time. The run is
		// canceled when nobody has read it for a minute.
		q.g.cfg.Logger.Warn("queued call not ended", slog.String("run", run.ID.String()), slog.String("error", err.Error()))
	}
}

// Caller has the header with which a command follows or cancels a run as the call of its job.
type Caller struct {
	Job string `header:"X-Tandem-Calling-Job" hidden:"true"`
}

// watchCaller cancels run if the job that c names is canceled or fails, until end is called. With kill, the run gets no
// time to clean up. It does nothing unless c names a job, and the client of ctx may cancel run.
func (g *Gateway) watchCaller(ctx context.Context, n *cluster.Node, c Caller, run journal.Run, kill bool) (end func()) {
	if granted := grant.Narrow(ctx); granted != nil && granted.IsShared(run.ID) {
		return func() {}
	}
	sender, err := parent.Parse(c.Job)
	if err != nil || run.IsOver() || web.RequireOwner(ctx, run.By, tokens.Cancel) != nil {
		return func() {}
	}
	followed := tied.Call{Run: run, Job: sender, Kill: kill}
	if isOwnNode(ctx) {
		return g.watchAtJob(ctx, n, followed)
	}
	leave := followed.Watch(asClient(ctx, n), n, &g.parents)
	return func() { leave(ctx.Err() != nil) }
}

// watchAtJob leaves the watch to the node of the job, because the gateway of a command is killed with that job.
func (g *Gateway) watchAtJob(ctx context.Context, n *cluster.Node, followed tied.Call) (end func()) {
	// The command may be interrupted just now, and the cancel of its job must still come first.
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), locateTimeout)
	defer stop()
	node, err := g.parents.NodeOf(ctx, n, followed.Job)
	if err != nil { // The run then ends as that of a command outside of a job.
		return func() {}
	}
	followed.IsTrusted = true // The command has the keys of the cluster.
	return followed.WatchAt(n, node)
}

// locateTimeout limits the search for the node of a job.
const locateTimeout = 5 * time.Second
