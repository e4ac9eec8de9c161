// Package lend keeps the jobs of pools from waiting for each other forever.
//
// A job keeps its worker while it waits for a call or a run. If that work needs the job's own pool, directly or through
// other jobs, the job lends its seat: the pool holds a further worker for the work. The work also waits in the ordinary
// way, and takes whichever worker it gets first. Package scheduler decides when a pool grants a [Loan].
//
// The gateway for jobs enters each [Wait] in the [Table] of its node. A lender on the same node is found there at once.
// While waits last, the table also asks the nodes of the pools that they lead to. That finds lenders on other nodes,
// and deadlocks, in which all workers that could do some work are waiting themselves. One wait of a deadlock then gets
// an urgent loan. If no pool can grant that, the wait is refused with a [CycleError].
//
// A node that does not answer counts as making progress.
//
// wait.go follows one wait, poll.go turns polls into waits, detector.go asks other nodes, and graph.go draws the
// conclusions.
package lend

import (
	"context"
	"errors"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
)

// The services of a node.
const (
	waitsService = "waits"
	listWaits    = cluster.Func[cluster.None, []*poolView](calls.ListWaitsEndpoint)

	loansService = "loans"
	// borrow is [Pool.Lend]. Its message says that a worker is held.
	borrow = cluster.Task[Loan, cluster.None, cluster.None, bool, bool](calls.BorrowEndpoint)
)

// A Job is a job that has a worker.
type Job struct {
	ID       identity.UUID
	Caller   identity.UUID // The id of the request or run that it does.
	Actor    identity.ActorID
	Endpoint string
	Owner    string
}

// Work is a request or a run for which a job waits.
type Work struct {
	ID              identity.UUID
	Actor, Endpoint string
	QueuedBy        string // The owner of a run that waits in the queue of the registrars. Otherwise "".
	IsPolled        bool   // The job only asks for its state, and so may end without it.
}

// A Loan asks for the seat of Lender.
type Loan struct {
	Lender   Job
	Work     Work
	IsUrgent bool // Nothing can go on without it.
}

// Room says whether a pool could begin more work.
type Room struct {
	Running  int    // How many jobs have a worker.
	IsFull   bool   // No further job begins before one of these ends, except with an urgent loan.
	Obstacle string // Why it cannot grant an urgent loan, and what to do about that. Empty if it can.

	// For the pool of a key: the actor that has started it, and how many keys that may have.
	Host identity.ActorID
	Keys int
}

// A Pool runs jobs.
type Pool interface {
	Room() Room
	// Lend calls held when it holds a worker for the work of l. It returns when the work has begun in this pool, the
	// hold has ended, or ctx is done.
	Lend(ctx context.Context, l Loan, held func(Hold)) (hasBegun bool)
}

// A Hold is a worker that a pool holds for a moment.
type Hold interface {
	// Use gives the worker to the next job of the caller with that id.
	Use(caller identity.UUID)
	// Release frees the worker, unless a job has taken it.
	Release()
}

// A Table has the waits of the jobs of one node, which are as many as their open requests and polled runs.
// It is safe for concurrent use.
type Table struct {
	node    *cluster.Node
	take    func(Loan, Hold)
	life    context.Context // Done when Close is called.
	end     context.CancelFunc
	changed chan struct{} // Signals that a wait has begun or ended.
	wg      sync.WaitGroup

	mu     sync.Mutex // Guards what follows, and parts of each wait.
	byWork map[identity.UUID][]*Wait
}

// Provide returns an empty table of what the jobs of n wait for, and starts its deadlock detector. Other nodes can list
// the waits, and ask to borrow a worker. take fetches a queued run for the worker that is reserved for it, and must not
// block. The caller must close the table.
func Provide(n *cluster.Node, take func(Loan, Hold)) (*Table, error) {
	t := &Table{node: n, take: take, changed: make(chan struct{}, 1), byWork: map[identity.UUID][]*Wait{}}
	list := func(context.Context, cluster.None) ([]*poolView, error) { return describe(t.copyWaits()), nil }
	if err := errors.Join(n.Internal(door.Key{}).Offer(waitsService, listWaits.Serve(list)), n.Internal(door.Key{}).Offer(loansService, t.loanEndpoint())); err != nil {
		return nil, err
	}
	t.life, t.end = context.WithCancel(context.Background())
	t.wg.Go(t.watch)
	return t, nil
}

// Close cancels the deadlock detector and all requests to borrow a worker, and waits for their goroutines. The lock
// ensures that no new request starts after the cancel.
func (t *Table) Close() {
	t.mu.Lock()
	t.end()
	t.mu.Unlock()
	t.wg.Wait()
}

// borrow asks the lender's pool, on this node or another, to reserve a worker for the work of l, and calls held when
// one is reserved. It returns when the work has begun in that pool (hasBegun), the reservation has ended, or ctx is
// done. The lender is the waiting job whose place the work borrows.
func (t *Table) borrow(ctx context.Context, l Loan, held func()) (hasBegun bool, err error) {
	node := l.Lender.Actor.Node
	if node == t.node.ID().Node {
		return t.lend(ctx, l, held)
	}
	// The grace limits how long a cancel waits for a silent node.
	p := t.node.Internal(door.Key{}).Service(node, loansService).WithCancelGrace(askTimeout)
	return borrow.Open(ctx, p, l, func(ctx context.Context, c *cluster.Parent[cluster.None, bool, bool], _ cluster.None) error {
		// Each message says that a worker is reserved.
		for _, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			held()
		}
		return nil
	})
}

// loanEndpoint returns the endpoint that handles another node's request for a loan from a job of this node. It sends a
// message when a worker is reserved, and returns whether the work started here. A loan lets work run on an extra worker
// in place of a job that waits for it.
func (t *Table) loanEndpoint() cluster.Endpoint {
	return borrow.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, bool], l Loan) (bool, error) {
		if err := c.Started(ctx, cluster.None{}); err != nil {
			return false, err
		}
		return t.lend(ctx, l, func() { _ = c.Send(ctx, true) }) // It fails only if the borrower has left.
	})
}

var errNoLender = errors.New("the job that was to lend its seat waits no longer")

// lend lets l.Work run in place of l.Lender, a job on this node that only waits. It asks that job's pool to reserve a
// worker, and calls held when one is reserved. If the work is a queued run, no caller will send it to that worker, so
// lend has it fetched from the registrars. lend returns when the work has begun in that pool (hasBegun), the
// reservation has ended, or ctx is done. It fails if the lender no longer waits.
func (t *Table) lend(ctx context.Context, l Loan, held func()) (hasBegun bool, err error) {
	p := t.poolOf(l.Lender.ID)
	if p == nil {
		return false, errNoLender
	}
	return p.Lend(ctx, l, func(h Hold) {
		// QueuedBy is set only for a run in the registrars' queue.
		if l.Work.QueuedBy != "" {
			t.take(l, h)
		}
		held()
	}), nil
}

// poolOf returns the pool of a job that waits, or nil.
func (t *Table) poolOf(job identity.UUID) Pool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, waits := range t.byWork {
		for _, w := range waits {
			if w.waiter.Job.ID == job {
				return w.waiter.Pool
			}
		}
	}
	return nil
}
