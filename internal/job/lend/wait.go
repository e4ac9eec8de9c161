package lend

import (
	"context"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// A Waiter is a job that may wait for other work.
type Waiter struct {
	Table *Table // If nil, the job lends nothing.
	Pool  Pool
	Job   Job

	polls map[identity.UUID]*poll // By the id of the run. The table's mu guards it.
}

// A Client is the side of a [Wait] that talks to the job.
type Client struct {
	// Held, unless it is nil, is called when a worker is held for the work. It must not block.
	Held func()
	// Refuse ends the wait because of a [*CycleError]. It must not block. Polled work is never refused.
	Refuse func(error)
	// IsQueued is nil, except for a run. It reports whether that still waits for a worker.
	IsQueued func(context.Context) bool
}

// A Wait says that a job waits for some work. On a nil *Wait, SentTo, Begun and Close do nothing.
type Wait struct {
	waiter  *Waiter
	work    Work
	client  Client
	since   time.Time
	changed chan struct{} // Signals that what Await looks at has changed.

	// The table's mu guards what follows.
	at           site
	workHasBegun bool
	isScanned    bool               // Other nodes were searched for a lender.
	loan         *Loan              // nil while no lender is known.
	cancelLoan   context.CancelFunc // Gives up that loan; nil unless it is being asked for.
	holder       identity.ActorID   // The actor that has held a worker for the work, or zero.
}

// Wait records that the job waits for work, until the result is closed. Meanwhile the work may get a loan: an extra
// worker in the pool of a job that waits for it. Wait returns nil if the job has no Table, and so lends nothing.
func (j *Waiter) Wait(work Work, c Client) *Wait {
	t := j.Table
	if t == nil {
		return nil
	}
	w := &Wait{waiter: j, work: work, client: c, since: time.Now(), changed: make(chan struct{}, 1)}
	// The work is a direct call if IsQueued is nil, and otherwise a run, which may go through the queue. QueuedBy names
	// the owner of a run that is still queued. A run without it has left the queue, and so needs no extra worker.
	w.workHasBegun = c.IsQueued != nil && work.QueuedBy == ""
	w.change(func() {
		t.byWork[work.ID] = append(t.byWork[work.ID], w)
		// If a waiting job on this node runs in the pool that the work needs, that pool is asked at once. The deadlock
		// detector, which is woken below, also searches other nodes.
		w.loan = t.nearbyLoan(w)
	})
	chans.Signal(t.changed)
	return w
}

// nearbyLoan looks on this node for a waiting job that can lend its place in a pool to the work that w waits for. That
// is the job of w, or the nearest one up its chain of callers, that runs in the pool which the work needs. It returns
// nil if there is none. The loop is bounded in case the chain has a cycle. mu is held.
func (t *Table) nearbyLoan(w *Wait) *Loan {
	job := &w.waiter.Job
	for range len(t.byWork) {
		if job.Actor.Name == w.work.Actor {
			return &Loan{Lender: *job, Work: w.work}
		}
		// job.Caller is the id of the work that job does, so these are the waits for job. Only the oldest is followed.
		above := t.byWork[job.Caller]
		if len(above) == 0 {
			break
		}
		job = &above[0].waiter.Job
	}
	return nil
}

// SentTo records that the work was sent to actor. With the zero actor, it records that the work has come back.
func (w *Wait) SentTo(actor identity.ActorID) { w.change(func() { w.at = siteOf(actor) }) }

// Begun records that the work has a worker.
func (w *Wait) Begun() { w.change(func() { w.workHasBegun = true }) }

// HasBegun reports whether the work is known to have got a worker.
func (w *Wait) HasBegun() bool {
	t := w.waiter.Table
	t.mu.Lock()
	defer t.mu.Unlock()
	return w.workHasBegun
}

// Close removes w from its table, and wakes the deadlock detector. It may be called twice.
func (w *Wait) Close() {
	w.change(func() {
		t, id := w.waiter.Table, w.work.ID
		// Work that counts as begun needs no worker, so this cancels a pending request to borrow one.
		w.workHasBegun = true
		t.byWork[id] = slices.DeleteFunc(t.byWork[id], func(other *Wait) bool { return other == w })
		if len(t.byWork[id]) == 0 {
			delete(t.byWork, id)
		}
		chans.Signal(t.changed)
	})
}

// Await waits until a lender's pool reserves a worker for the work, and returns that pool's actor. It returns zero when
// no loan can be expected, ctx is done or the table closes. With anywhere, it does not give up before other nodes were
// scanned for a lender. A lender is a waiting job whose place in its pool the work may borrow.
func (w *Wait) Await(ctx context.Context, anywhere bool) identity.ActorID {
	for t := w.waiter.Table; ctx.Err() == nil && t.life.Err() == nil; {
		t.mu.Lock()
		holder := w.holder
		isAskingLender := w.cancelLoan != nil
		awaitsSearch := anywhere && !w.isScanned && !w.workHasBegun
		t.mu.Unlock()
		mayGetLoan := isAskingLender || awaitsSearch
		if !holder.IsZero() || !mayGetLoan {
			return holder
		}
		select {
		case <-w.changed:
		case <-ctx.Done():
		case <-t.life.Done():
		}
	}
	return identity.ActorID{}
}

// change runs edit under the table's lock, and then updates the request for an extra worker for the awaited work.
// w.loan says which pool to ask. change cancels the request if no worker is needed any more or edit replaced w.loan,
// and starts a missing one unless the table is closed. It does nothing if w is nil.
func (w *Wait) change(edit func()) {
	if w == nil {
		return
	}
	t := w.waiter.Table
	t.mu.Lock()
	defer t.mu.Unlock()
	before := w.loan
	edit()
	// This wakes Await.
	defer chans.Signal(w.changed)
	needsLoan := w.needsLoan()
	if w.cancelLoan != nil && (!needsLoan || w.loan != before) {
		w.cancelLoan()
		w.cancelLoan = nil
	}
	if w.cancelLoan == nil && needsLoan && t.life.Err() == nil {
		ctx, stop := context.WithCancel(t.life)
		w.cancelLoan = stop
		loan := w.loan
		t.wg.Go(func() { w.borrow(ctx, loan) })
	}
}

// needsLoan reports whether to ask for an extra worker for the awaited work. That takes a waiting job whose pool can
// run the work (w.loan.Lender). The work must not have started, or have been sent to another pool, where the worker
// would not help. The table's mu is held.
func (w *Wait) needsLoan() bool {
	// An entity is an actor that keeps the state of one key in one process, so it cannot have an extra worker.
	if w.loan == nil || w.workHasBegun || lease.IsEntity(w.work.Actor) {
		return false
	}
	// w.at is zero while the work is not at any pool.
	return w.at == site{} || w.at == siteOf(w.loan.Lender.Actor)
}

// borrow asks for an extra worker in the pool of l.Lender, a job that waits for the work of w or is deadlocked with it.
// It goes on until the work starts, that job is gone, or ctx is done. A worker is reserved only briefly, so the request
// is repeated with backoff.
func (w *Wait) borrow(ctx context.Context, l *Loan) {
	// held is called each time the pool has reserved a worker. It records where, and calls the optional Held hook.
	held := func() {
		w.change(func() { w.holder = l.Lender.Actor })
		if w.client.Held != nil {
			w.client.Held()
		}
	}
	for pause := minPause; ; pause = min(2*pause, maxPause) {
		hasBegun, err := w.waiter.Table.borrow(ctx, *l, held)
		switch {
		case ctx.Err() != nil:
			return
		// l.Lender no longer waits, or its node cannot be asked. With w.loan cleared, the deadlock detector's next scan
		// looks for another waiting job whose pool can provide a worker.
		case err != nil:
			w.change(func() { w.loan = nil })
			return
		case hasBegun:
			w.Begun()
			return
		// This pauses before the next try, and then asks the queue whether a run still waits.
		case sleep.For(ctx, pause) != nil || !w.mayNeedWorker(ctx):
			return
		}
	}
}

// mayNeedWorker returns false if the work is a run that has left the queue, and records that. Only runs have IsQueued,
// so other work always may need a worker.
func (w *Wait) mayNeedWorker(ctx context.Context) bool {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	if w.client.IsQueued == nil || w.client.IsQueued(ctx) {
		return true
	}
	w.Begun()
	return false
}
