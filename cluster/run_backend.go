package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

const (
	// backendService is the service at which a node with a backend carries out the requests of nodes without one.
	backendService = "run requests"
	// askBackend is its endpoint.
	askBackend = Func[runapi.Request, runapi.Answer](calls.BackendEndpoint)
	// backendSearchTimeout is how long a registrar may take to name the nodes that may have a backend.
	backendSearchTimeout = 10 * time.Second
)

// isOfClient reports whether p is from package client. p may be nil.
func (p *Portal) isOfClient() bool { return p != nil && p.client != nil }

// backend returns what carries out the requests about runs of p.
func (p *Portal) backend() runapi.Backend {
	if p.isOfClient() {
		return *p.client
	}
	return nodeBackend{p.node, p.node.backends.own.Load()}
}

// backends says where the requests of a node go.
type backends struct {
	own    atomic.Pointer[runapi.Backend]  // nil unless the node has a manager of runs.
	chosen atomic.Pointer[identity.NodeID] // Otherwise the node that has answered last, or nil.
	turn   atomic.Uint32                   // Rises with each search, so that a failing node is not always asked first.
}

// A nodeBackend passes requests to the node's own backend, or else to that of another node.
type nodeBackend struct {
	*Node
	own *runapi.Backend // It may be nil.
}

// serve carries out the request of another node.
func (n nodeBackend) serve(ctx context.Context, r runapi.Request) (runapi.Answer, error) {
	a := n.Try(ctx, r)
	a.IsDraining = n.engine.IsDraining()
	if a.Failure != nil && n.engine.IsClosed() { // The caller is not closed, and can ask another node.
		return a, ErrClosed
	}
	return a, nil
}

// Try implements [runapi.Backend]. A wait would hold up a drain, so a node that drains only asks for the current state.
func (n nodeBackend) Try(ctx context.Context, r runapi.Request) (a runapi.Answer) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(n.engine.Closing, func() { cancel(ErrClosed) })()
	if n.engine.IsDraining() {
		r.Poll = 0
	} else if r.Poll > 0 {
		defer n.engine.OnDrain(func() { cancel(ErrDraining) })()
	}
	switch {
	case len(r.Arg) > n.MaxMessage():
		return tooLarge(&TooLarge{Size: len(r.Arg), Limit: n.MaxMessage()})
	case n.engine.IsClosed():
		return n.tryClosed(ctx, r)
	case n.own != nil:
		return (*n.own).Try(ctx, r)
	case n.fabric.Memory != nil:
		return runapi.Fail(runapi.Misuse, "a cluster in memory has no queue and no pools: set Config.Join, embed a server with package server, or use clustertest with Options.Queue")
	}
	return n.tryElsewhere(ctx, r)
}

// Watch implements [runapi.Watcher]. Such a wait holds up no drain.
func (n nodeBackend) Watch(ctx context.Context, r *runapi.Request, _ <-chan struct{}) (_ runapi.Answer, ok bool) {
	if n.own == nil || n.engine.IsClosed() {
		return runapi.Answer{}, false
	}
	return runapi.Watch(ctx, *n.own, r, n.engine.Closing.Done())
}

// tryClosed refuses r, unless it queues a run while Close still waits for handlers. A drain cancels the last handlers by
// closing the node, and they may have cleanup to queue. They get one try, which leaves them time to end.
func (n nodeBackend) tryClosed(ctx context.Context, r runapi.Request) runapi.Answer {
	const hint = "; to be sure of cleanup, queue it before the work, with After and AfterAny"
	switch {
	case r.Op != runapi.Queue || n.engine.Closing.Err() != nil:
		return runapi.Fail(runapi.Closed, "the node %v is closed", n.ID())
	case n.own == nil: // It can no longer call the node that has its backend.
		return runapi.Fail(runapi.Closed, "the node %v is closed"+hint, n.ID())
	}
	ctx, stop := context.WithTimeout(ctx, n.cfg.CancelGrace/2)
	defer stop()
	a := (*n.own).Try(ctx, r)
	if f := a.Failure; f != nil && f.IsTemporary {
		f.Kind, f.IsTemporary = runapi.Closed, false
		f.Text = fmt.Sprintf("the node %v is closed, and its last try has failed: %s"+hint, n.ID(), f.Text)
	}
	return a
}

// tryElsewhere sends r to the first node that offers a backend.
func (n nodeBackend) tryElsewhere(ctx context.Context, r runapi.Request) runapi.Answer {
	nodes, err := n.candidates(ctx)
	if err != nil {
		return runapi.Outage(false, "no registrar answers: %v", err)
	}
	a := runapi.Outage(false, "no node takes the requests of Go programs about runs: start a server with tandem server")
	for _, node := range nodes {
		p := n.Internal(door.Key{}).Service(node, backendService)
		if r.Op == runapi.Call {
			p = p.WithCancelGrace(runapi.CancelGrace)
		}
		answer, err := n.askAt(ctx, p, r)
		if err == nil {
			n.choose(node, &answer)
			return answer
		}
		n.backends.chosen.Store(nil)
		if large, ok := errors.AsType[*TooLarge](err); ok {
			return tooLarge(large)
		}
		if errors.As(err, new(*BadMessage)) {
			return runapi.Fail(runapi.Misuse, "the node %v cannot take this request: %v", node, err)
		}
		if p.Refused(err, ErrNotFound) { // It keeps runs, but offers no backend.
			continue
		}
		isRefused := p.Refused(err, ErrUnreachable) || p.Refused(err, ErrBusy) || p.Refused(err, ErrDraining)
		a = runapi.Outage(!isRefused, "ask the node %v: %v", node, err)
		if !isRefused {
			break
		}
	}
	return a
}

// askAt sends r to the backend at p. A canceled call waits for its end, which a frozen node never confirms. A request
// about runs must return at its deadline, so a goroutine of the node does that wait. ctx must end when the node closes.
func (n nodeBackend) askAt(ctx context.Context, p *Portal, r runapi.Request) (runapi.Answer, error) {
	if _, hasDeadline := ctx.Deadline(); r.Op == runapi.Call || !hasDeadline {
		return askBackend.Call(ctx, p, r)
	}
	var a runapi.Answer
	done := make(chan error, 1)
	n.engine.Go(func(context.Context) {
		var err error
		a, err = askBackend.Call(ctx, p, r)
		done <- err
	})
	select {
	case err := <-done:
		return a, err
	case <-ctx.Done():
		return runapi.Answer{}, context.Cause(ctx)
	}
}

// choose sends the next requests to node, unless its answer shows that another one may do better.
func (n nodeBackend) choose(node identity.NodeID, a *runapi.Answer) {
	if a.IsDraining || a.Failure != nil && a.Failure.IsTemporary {
		n.backends.chosen.Store(nil)
		return
	}
	n.backends.chosen.Store(&node)
}

// candidates returns the chosen node, or else some nodes with a manager of runs.
func (n nodeBackend) candidates(ctx context.Context) ([]identity.NodeID, error) {
	if chosen := n.backends.chosen.Load(); chosen != nil {
		return []identity.NodeID{*chosen}, nil
	}
	ctx, stop := context.WithTimeout(ctx, backendSearchTimeout)
	defer stop()
	list, err := n.engine.Observer.Journal.FindRuns(ctx, journal.RunQuery{Limit: 1})
	if err != nil || len(list.Keepers) == 0 {
		return nil, err
	}
	first := (n.backends.turn.Add(1) - 1) % uint32(len(list.Keepers))
	return append(list.Keepers[first:], list.Keepers[:first]...), nil
}

func tooLarge(e *TooLarge) runapi.Answer {
	text := fmt.Sprintf("%v: pass a path or a URL in place of large values, or raise Config.MaxMessage", e)
	return runapi.Answer{Failure: &runapi.Failure{Kind: runapi.TooLarge, Text: text, Size: e.Size, Limit: e.Limit}}
}
