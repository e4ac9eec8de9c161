package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/node/pool"
	"github.com/tandem-actors/tandem/internal/node/runs"
	"github.com/tandem-actors/tandem/internal/spread"
	"github.com/tandem-actors/tandem/internal/web"
	"github.com/tandem-actors/tandem/journal"
)

// errWouldWait refuses work that waits for a worker while the gateway drains.
var errWouldWait = fmt.Errorf("%w: this gateway is stopping, and no worker is free", cluster.ErrDraining)

// spread gives the work of j to an actor, as [cluster.Node.Spread] does, and follows it to its end. It
// calls waits if the work has to wait for a worker. It returns the problem with the work, or nil. If
// mayHaveRun is false, it is certain that nothing has run.
func (g *Gateway) spread(ctx context.Context, n *cluster.Node, j *job, waits func(cluster.Waiting), do func(p *cluster.Portal) error) (problem *web.Problem, mayHaveRun bool) {
	search, refuse := context.WithCancelCause(context.WithValue(ctx, spread.WantedKey{}, j.endpoint)) // Its end stops no work that has begun.
	defer refuse(nil)
	unwatch := func() bool { return false }
	defer func() { unwatch() }()
	search = cluster.OnWaiting(search, func(w cluster.Waiting) {
		if unwatch = context.AfterFunc(g.draining, func() { refuse(errWouldWait) }); g.draining.Err() == nil {
			waits(w)
		}
	})
	var target identity.ActorID // The actor that has taken the work.
	var stack string
	defer close(j.over)
	j.mu.Lock()
	j.work = ctx
	j.mu.Unlock()
	j.failure = n.Spread(search, j.actor, func(p *cluster.Portal) error {
		if j.given.Store(true); ctx.Err() != nil {
			return context.Cause(ctx)
		}
		err := do(pool.WaitForCleanup(p).OnEnd(func(s cluster.State) { stack = pool.StackOf(s) }))
		if j.startedStream() != nil || !isRefusal(p, j.endpoint, err) {
			target = p.ID()
		}
		return err
	})
	mayHaveRun = !target.IsZero()
	if j.failure == nil {
		return nil, mayHaveRun
	}
	if remote, ok := errors.AsType[*cluster.RemoteError](j.failure); ok && !mayHaveRun {
		target = remote.Source
	}
	if !mayHaveRun && ctx.Err() != nil {
		recordCancel(ctx, n, j)
	}
	problem = explain(j.failure, target)
	problem.Stack = stack
	if mayHaveRun && problem.Code == codeStopping {
		problem.Hint = "the work had begun, and was canceled; if it may run twice, try again at another node"
	}
	return problem, mayHaveRun
}

// recordCancel adds to the journal who has canceled work that no actor had got. ctx is that of the work.
func recordCancel(ctx context.Context, n *cluster.Node, j *job) {
	me, _ := cluster.Self(j.ctx)
	c, ok := errors.AsType[*cluster.Canceled](context.Cause(ctx))
	if !ok {
		c = &cluster.Canceled{Canceller: me, Cause: context.Cause(ctx), Wave: identity.New()}
	}
	n.Journal().Add(&journal.Event{Kind: journal.CancelReached, Actor: me, Peer: c.Canceller, Endpoint: j.endpoint, Canceller: c.Canceller, Reason: c.Reason(), Wave: c.Wave})
}

// isRefusal reports whether err proves that the actor of p has not run the endpoint.
func isRefusal(p *cluster.Portal, endpoint string, err error) bool {
	remote, isRemote := errors.AsType[*cluster.RemoteError](err)
	if own, ok := errors.AsType[*web.Problem](err); ok {
		return own.Status != http.StatusBadGateway
	}
	if bad, ok := errors.AsType[*cluster.BadMessage](err); ok {
		return bad.What == "argument" && bad.Endpoint == endpoint && (!isRemote || remote.Source.Equal(p.ID()))
	}
	switch {
	case p.Refused(err, cluster.ErrBusy), p.Refused(err, cluster.ErrDraining), p.Refused(err, cluster.ErrNoEndpoint), pool.Denied(p, err):
		return true
	case isRemote: // A node says in its own name that an actor is gone. In the actor's name, it is a failure of the work.
		return p.Refused(err, cluster.ErrNotFound) && remote.Source.Name != p.ID().Name
	case errors.As(err, new(*cluster.LinkLost)):
		return false
	}
	return errors.As(err, new(*cluster.TooLarge)) || errors.Is(err, cluster.ErrUnreachable) || errors.Is(err, runs.ErrNoManager) // It was not sent.
}
