package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
)

// spread calls [cluster.Node.Spread] for the actor of e. While the work waits for a worker, it is registered as a
// request of this node, so that node cancel --by finds it. Otherwise the work would take a worker that the same cancel
// has just freed.
func (e *execution) spread(ctx context.Context, n *cluster.Node, do func(context.Context, *cluster.Portal) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	end := e.beginRequest(ctx, n, cancel)
	defer func() { end() }()
	return n.Spread(ctx, e.actor, func(p *cluster.Portal) error {
		if end(); ctx.Err() != nil {
			return context.Cause(ctx)
		}
		defer func() { end = e.beginRequest(ctx, n, cancel) }() // The actor may refuse the work.
		return do(ctx, p)
	})
}

// beginRequest registers a request, and calls cancel if the request is canceled before end is called. The work does not
// run in the request's context, because other nodes must see it under the name of this node, or the id of its run.
func (e *execution) beginRequest(ctx context.Context, n *cluster.Node, cancel context.CancelCauseFunc) (end func()) {
	request, release, err := n.BeginRequest(context.WithoutCancel(ctx), e.name, identity.New())
	if err != nil {
		cancel(err)
		return func() {}
	}
	pass := func() {
		if c, ok := errors.AsType[*cluster.Canceled](context.Cause(request)); ok {
			cancel(c)
		}
	}
	unwatch := context.AfterFunc(request, pass)
	return func() {
		unwatch()
		release()
		pass()
	}
}

// explainWait tells the user that the work has not begun because all workers are busy.
func (e *execution) explainWait(n *cluster.Node) {
	for _, w := range n.Waiting() {
		e.notes <- fmt.Sprintf("waiting for a worker: %d of %d are busy, jobs ahead: %d\n", w.Busy, w.Workers, w.Ahead)
	}
}
