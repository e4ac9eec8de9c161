package manager

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/lag"
	"github.com/tandem-actors/tandem/internal/base/process"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/work"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// A manager takes runs from the queue of the registrars in exchanges, one at a time. Each exchange also carries the ends
// of earlier runs, and a worker counts as free only with that. So a crash loses no more runs than there are workers.

const (
	// holdLasts is how long a pool holds a worker. An older reservation is of no use.
	holdLasts = time.Second
	// revokeAfter is how long a run may wait at its pool before it goes back to the queue, because other work has taken
	// its worker.
	revokeAfter = 500 * time.Millisecond
	// maxEnd is the size of the largest record that an exchange carries whole, unless its run may be retried.
	maxEnd = 128 << 10
)

// A runHost holds the runs that a taker gets from the queue. [Manager] implements it.
type runHost interface {
	// roomFor returns how many more runs of owner the node may have. The manager's lock is held.
	roomFor(owner string) int
	// admit starts a run, or refuses it. The manager's lock is not held.
	admit(ctx context.Context, by string, s *runs.StartRequest, taken *assignment) (*run, error)
	// decide says whether the dispatcher retries a run whose attempt has ended. The manager's lock is held.
	decide(id identity.UUID, isRetried bool)
}

// A taker is a node's end of the queue. It reserves workers for the runs that the dispatcher offers, asks for these runs,
// and hands them to its host. It is responsible for each run until the dispatcher confirms its end or its return.
type taker struct {
	host       runHost
	node       *cluster.Node
	dispatcher *queue.Client
	actors     *actorCatalog
	leases     *leaseTable
	outbox     *outbox
	now        func() process.Instant
	maxArgs    int             // A run with larger arguments can never start on this node.
	working    *sync.WaitGroup // Waits for the goroutine of each seeker.
	wake       chan struct{}   // Signals that there is something to send.
	isClosed   atomic.Bool     // The node takes no more runs.

	mu       *sync.Mutex // The manager's lock, so that a run and its end change in one step. It guards what follows.
	caughtUp time.Time   // When the registrars last delivered the cancels that they keep for this node.
	isUnsure bool        // An exchange has failed that may have given it runs. It asks for no more until it has returned these.
	seekers  map[seekKey]*seeker

	// These wait for the next exchange.
	reservations []*reservation // The oldest first.
	lacks        map[seekKey]queue.Want
	ended        []ended
	returned     []queue.Return
	unbegun      map[identity.UUID]int // The runs that the dispatcher has asked about, and their Moves.

	held      map[identity.UUID]bool // The runs whose end or return the dispatcher has not confirmed.
	busy      map[*pool.Pool]int     // How many of them each pool has.
	took      time.Duration          // How long the last exchange has taken.
	lastStart time.Time              // When the last run was started.
	pending   chan struct{}          // Closed when the exchange that may bring runs is over; nil if there is none.
}

// An ended is the end of a run that was taken.
type ended struct {
	record     journal.RunRecord
	pool       *pool.Pool
	isReported bool // The journal has it, too.
}

// notify takes the offers of a notice, and its questions about assigned runs that have not begun. The search for workers
// ends with ctx. t.mu is held.
func (t *taker) notify(ctx context.Context, n *queue.Notice) {
	for _, o := range n.Offers {
		t.takeOffer(ctx, o)
	}
	for _, r := range n.Unbegun {
		t.unbegun[r.Run] = r.Version
		signal(t.wake)
	}
}

// close stops reserving workers. Ends and returns are still sent. t.mu is held.
func (t *taker) close() {
	t.isClosed.Store(true)
	for _, s := range t.seekers {
		s.stop()
	}
	signal(t.wake)
}

// isOpen reports whether the node still takes runs. It needs no lock.
func (t *taker) isOpen() bool { return !t.isClosed.Load() }

// holds reports whether a run is from the queue, and the dispatcher has yet to confirm its end or return. t.mu is held.
func (t *taker) holds(id identity.UUID) bool { return t.held[id] }

// addReservation makes the next request ask for a run for the reserved worker. t.mu is held.
func (t *taker) addReservation(p *reservation) {
	t.reservations = append(t.reservations, p)
	signal(t.wake)
}

// decline makes the next request tell the dispatcher why an actor does not take offered runs. t.mu is held.
func (t *taker) decline(key seekKey, why queue.Want) {
	t.lacks[key] = why
	signal(t.wake)
}

// exchangeAll does one exchange after the other, until ctx is done.
func (t *taker) exchangeAll(ctx context.Context) {
	for {
		select {
		case <-t.wake:
		case <-ctx.Done():
			return
		}
		for t.exchange(ctx) {
		}
	}
}

// A request is an exchange with what it was made of.
type request struct {
	queue.Exchange
	reservations [][]*reservation // For each Want.
	offers       []int            // For each Want, how many offers its seeker had got.
	sent         process.Instant
}

// exchange does an exchange if there is anything to say, and reports whether there was.
func (t *taker) exchange(ctx context.Context) bool {
	q := t.dispatcher
	t.linger(ctx)
	t.mu.Lock()
	req := t.nextRequest(q.Bus.MaxPayload() / 2)
	t.mu.Unlock()
	if req == nil {
		return false
	}
	sent := time.Now()
	req.sent = t.now()
	a, err := q.Try(lag.Watch(ctx, work.Transfers(t.node.Journal()).Moved), &req.Exchange)
	if err == nil {
		t.mu.Lock()
		t.took = time.Since(sent)
		t.settleRequest(req, &a)
		t.mu.Unlock()
		for i := range a.Assigned {
			t.startAssigned(ctx, req, &a.Assigned[i])
		}
	}
	t.mu.Lock()
	t.endRequest(req, err != nil)
	if err != nil {
		t.reportEnded()
	}
	t.mu.Unlock()
	if err != nil {
		awaitDispatcher(ctx, q)
	}
	return ctx.Err() == nil
}

// maxLinger is the longest time for which an exchange waits for more to carry.
const maxLinger = 5 * time.Millisecond

// linger waits for a moment while runs have just been started, because these may end at once. Each exchange costs a write
// to disk, which short runs thus share. It waits no longer than three exchanges take.
func (t *taker) linger(ctx context.Context) {
	for ctx.Err() == nil {
		t.mu.Lock()
		left := min(3*t.took, maxLinger) - time.Since(t.lastStart)
		// All runs have ended, and each has left a free worker.
		isFull := len(t.ended)+len(t.returned) >= len(t.held) && len(t.reservations) >= len(t.ended)
		t.mu.Unlock()
		if left <= 0 || isFull {
			return
		}
		select {
		case <-t.wake:
		case <-time.After(left):
		}
	}
}

// reportEnded gives the ends that wait for an exchange to the journal, too, because there may be no dispatcher. t.mu is
// held.
func (t *taker) reportEnded() {
	for i := range t.ended {
		if e := &t.ended[i]; !e.isReported && !e.record.Partial && !e.record.Run.MayRetry() {
			t.node.Journal().Report(e.record)
			e.isReported = true
		}
	}
}

// awaitDispatcher returns when there is a dispatcher, or after a while.
func awaitDispatcher(ctx context.Context, q *queue.Client) {
	limited, stop := lag.WithTimeout(ctx, holdLasts)
	defer stop()
	_ = sleep.For(limited, retryPause) // The caller notices the end of ctx.
	if q.Find(limited) != nil {
		<-limited.Done()
	}
}

// nextRequest returns the next exchange, or nil if there is nothing to say. Its records have about room bytes at most.
// t.mu is held.
func (t *taker) nextRequest(room int) *request {
	for id, moves := range t.unbegun { // No exchange is under way, so a run that is not here will never come.
		if !t.held[id] {
			t.held[id], t.returned = true, append(t.returned, queue.Return{Run: id, Version: moves})
		}
	}
	clear(t.unbegun)
	req := &request{Exchange: queue.Exchange{Node: t.node.ID().Node, Returned: slices.Clone(t.returned), IsUnsure: t.isUnsure}}
	busy := maps.Clone(t.busy)
	for _, e := range t.ended {
		if room -= e.record.Size(); room < 0 && len(req.Ended) > 0 {
			break
		}
		req.Ended = append(req.Ended, e.record)
		busy[e.pool]--
	}
	if !t.isUnsure {
		t.addWants(req, busy)
	}
	for _, w := range t.lacks {
		req.Wants = append(req.Wants, w)
	}
	clear(t.lacks)
	if len(req.Wants)+len(req.Ended)+len(req.Returned) == 0 && !req.IsUnsure {
		return nil
	}
	if len(req.reservations) > 0 {
		t.pending = make(chan struct{})
	}
	return req
}

// addWants adds to req the reservations that can be used now. busy says how many runs each pool has after req. t.mu is held.
func (t *taker) addWants(req *request, busy map[*pool.Pool]int) {
	wants := make(map[*seeker]int)
	t.reservations = slices.DeleteFunc(t.reservations, func(p *reservation) bool {
		s := p.seeker
		i, isWanted := wants[s]
		isDraining := t.isClosed.Load() && !s.isLent() // A drain still takes the runs that its own jobs wait for.
		switch {
		case isDraining || time.Since(p.since) >= holdLasts || s.offer.Runs == 0:
			p.giveUp()
			return true
		case s.pool != nil && !s.isLent() && busy[s.pool] >= s.pool.Capacity(): // The end of a run comes in a moment.
			return false
		case !isWanted:
			i, wants[s] = len(req.Wants), len(req.Wants)
			req.Wants = append(req.Wants, queue.Want{
				Subqueue: s.key.Subqueue, Actor: s.actor.ID(), Endpoints: s.serves, Run: s.only, Enforces: t.actors.enforcement(s.key.actor, s.serves),
				Plans: true, Defaults: t.actors.defaults(s.key.actor, s.serves),
			})
			req.reservations, req.offers = append(req.reservations, nil), append(req.offers, s.offers)
		}
		req.Wants[i].Workers++
		req.reservations[i] = append(req.reservations[i], p)
		busy[s.pool]++
		return true
	})
}

// giveUp frees the worker of p, which gets no run. The manager's lock is held.
func (p *reservation) giveUp() {
	if p.worker != nil {
		p.worker.Release()
	}
	p.seeker.reservations--
	signal(p.seeker.changed)
}

// settleRequest records that the dispatcher has committed req. t.mu is held.
func (t *taker) settleRequest(req *request, a *queue.Answer) {
	for _, e := range t.ended[:len(req.Ended)] {
		delete(t.held, e.record.Run.ID)
		t.free(e.pool)
		if !e.record.Partial {
			t.outbox.confirm(e.record.Run.ID)
		}
		t.host.decide(e.record.Run.ID, slices.Contains(a.Retried, e.record.Run.ID))
	}
	for _, r := range req.Returned {
		delete(t.held, r.Run)
	}
	for _, r := range a.Unbegun {
		t.unbegun[r.Run] = r.Version
	}
	// The node may still have an attempt that the dispatcher has called lost. It returns the next one when it is asked.
	a.Assigned = slices.DeleteFunc(a.Assigned, func(next queue.Assignment) bool { return next.Run.Attempt > 1 && t.held[next.Run.ID] })
	for i := range a.Assigned { // The download of their requests may take longer than a lease.
		t.leases.add(&a.Assigned[i].Run, req.sent)
	}
	t.isUnsure = false
	t.ended, t.returned = slices.Delete(t.ended, 0, len(req.Ended)), slices.Delete(t.returned, 0, len(req.Returned))
	for i, left := range a.Left[:min(len(a.Left), len(req.reservations))] {
		s := req.reservations[i][0].seeker
		if s.offers != req.offers[i] { // A later offer may have overtaken the answer.
			left = max(left, s.offer.Runs)
		}
		s.offer.Runs, s.offered = left, time.Now()
	}
}

// free records that p has one run less. p may be nil.
func (t *taker) free(p *pool.Pool) {
	if t.busy[p]--; t.busy[p] == 0 {
		delete(t.busy, p)
	}
}

// endRequest frees the reservations of req that have got no run. t.mu is held.
func (t *taker) endRequest(req *request, hasFailed bool) {
	t.isUnsure = t.isUnsure || hasFailed && len(req.reservations) > 0
	for _, reservations := range req.reservations {
		for _, p := range reservations {
			if hasFailed { // Until the next offer, so that other work gets the workers.
				p.seeker.offer.Runs = 0
			}
			p.giveUp()
		}
	}
	if t.pending != nil {
		close(t.pending)
		t.pending = nil
	}
}

// isSettled reports whether the dispatcher has given the node no run that is neither begun nor returned. The manager's
// lock is held.
func (t *taker) isSettled() bool {
	return t.pending == nil && !t.isUnsure && len(t.returned)+len(t.unbegun) == 0
}

// isDone is isSettled, but also requires that the dispatcher has all ends.
func (t *taker) isDone() bool { return t.isSettled() && len(t.ended) == 0 }

// awaitRequest waits until the manager has the runs that the dispatcher has given it so far. t.mu is not held.
func (t *taker) awaitRequest(ctx context.Context) {
	t.mu.Lock()
	pending := t.pending
	t.mu.Unlock()
	if pending != nil {
		select {
		case <-pending:
		case <-ctx.Done():
		}
	}
}
