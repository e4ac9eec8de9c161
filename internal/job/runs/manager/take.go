package manager

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/lag"
	"github.com/tandem-actors/tandem/internal/base/process"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/work"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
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

// A taker holds what a manager has to do with the queue of the registrars. The manager's lock guards it.
type taker struct {
	wake     chan struct{} // Signals the goroutine of the exchanges.
	isClosed atomic.Bool   // The node takes no more runs.
	isUnsure bool          // An exchange has failed that may have given it runs. It asks for no more until it has returned these.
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

// An assignment is what a manager needs for a run that it has taken from the queue.
type assignment struct {
	*reservation
	moves     int            // Of its assignment.
	run       journal.Run    // As the queue has it.
	after     *queue.Outcome // See [queue.Waiting].AfterEnd.
	isPrivate bool           // See [queue.Waiting].Private.
	client    attendance

	timeout                time.Duration   // Zero if the store has none.
	lostAfter, killedAfter time.Duration   // As the store has them.
	confirmed              process.Instant // When the last request was sent that has confirmed the run.
}

func newTaker() *taker {
	return &taker{
		wake: make(chan struct{}, 1), seekers: make(map[seekKey]*seeker), lacks: make(map[seekKey]queue.Want),
		unbegun: make(map[identity.UUID]int), held: make(map[identity.UUID]bool), busy: make(map[*pool.Pool]int),
	}
}

// TakesQueued tells the journal whether this keeper takes runs from the queue.
func (m *Manager) TakesQueued() bool { return !m.taker.isClosed.Load() }

// receiveNotice gets the notices of the dispatcher.
func (m *Manager) receiveNotice(_, reply string, data []byte) {
	var n queue.Notice
	if queue.Unmarshal(data, &n) != nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped.Err() != nil {
		return
	}
	for _, o := range n.Offers {
		m.takeOffer(o)
	}
	for _, r := range n.Unbegun {
		m.taker.unbegun[r.Run] = r.Moves
		signal(m.taker.wake)
	}
	for i := range n.Cancels {
		m.apply(&n.Cancels[i])
	}
	if n.StandIn != nil {
		m.standIns.open(m.stopped, *n.StandIn, reply)
	}
}

// closeTaker makes the node take no more runs. m.mu is held.
func (m *Manager) closeTaker() {
	m.taker.isClosed.Store(true)
	m.node.Journal().KeepRuns(m) // This tells the registrars.
	for _, s := range m.taker.seekers {
		s.stop()
	}
	signal(m.taker.wake)
}

// exchangeAll does one exchange after the other, until ctx is done.
func (m *Manager) exchangeAll(ctx context.Context) {
	for {
		select {
		case <-m.taker.wake:
		case <-ctx.Done():
			return
		}
		for m.exchange(ctx) {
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
func (m *Manager) exchange(ctx context.Context) bool {
	q := m.dispatcher
	m.linger(ctx)
	m.mu.Lock()
	req := m.nextRequest(q.Bus.MaxPayload() / 2)
	m.mu.Unlock()
	if req == nil {
		return false
	}
	sent := time.Now()
	req.sent = m.now()
	a, err := q.Try(lag.Watch(ctx, work.Transfers(m.node.Journal()).Moved), queue.Request{Exchange: &req.Exchange})
	if err == nil {
		m.mu.Lock()
		m.taker.took = time.Since(sent)
		m.settleRequest(req, &a)
		m.mu.Unlock()
		for i := range a.Assigned {
			m.startAssigned(ctx, req, &a.Assigned[i])
		}
	}
	m.mu.Lock()
	m.endRequest(req, err != nil)
	if err != nil {
		m.reportEnded()
	}
	m.mu.Unlock()
	if err != nil {
		awaitDispatcher(ctx, q)
	}
	return ctx.Err() == nil
}

// maxLinger is the longest time for which an exchange waits for more to carry.
const maxLinger = 5 * time.Millisecond

// linger waits for a moment while runs have just been started, because these may end at once. Each exchange costs a write
// to disk, which short runs thus share. It waits no longer than three exchanges take.
func (m *Manager) linger(ctx context.Context) {
	for t := m.taker; ctx.Err() == nil; {
		m.mu.Lock()
		left := min(3*t.took, maxLinger) - time.Since(t.lastStart)
		// All runs have ended, and each has left a free worker.
		isFull := len(t.ended)+len(t.returned) >= len(t.held) && len(t.reservations) >= len(t.ended)
		m.mu.Unlock()
		if left <= 0 || isFull {
			return
		}
		select {
		case <-t.wake:
		case <-time.After(left):
		}
	}
}

// reportEnded gives the ends that wait for an exchange to the journal, too, because there may be no dispatcher. m.mu is
// held.
func (m *Manager) reportEnded() {
	for i := range m.taker.ended {
		if e := &m.taker.ended[i]; !e.isReported && !e.record.Partial && !e.record.Run.MayRetry() {
			m.node.Journal().Report(e.record)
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
// m.mu is held.
func (m *Manager) nextRequest(room int) *request {
	t := m.taker
	for id, moves := range t.unbegun { // No exchange is under way, so a run that is not here will never come.
		if !t.held[id] {
			t.held[id], t.returned = true, append(t.returned, queue.Return{Run: id, Moves: moves})
		}
	}
	clear(t.unbegun)
	req := &request{Exchange: queue.Exchange{Node: m.node.ID().Node, Returned: slices.Clone(t.returned), IsUnsure: t.isUnsure}}
	busy := maps.Clone(t.busy)
	for _, e := range t.ended {
		if room -= e.record.Size(); room < 0 && len(req.Ended) > 0 {
			break
		}
		req.Ended = append(req.Ended, e.record)
		busy[e.pool]--
	}
	if !t.isUnsure {
		m.addWants(req, busy)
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

// addWants adds to req the reservations that can be used now. busy says how many runs each pool has after req. m.mu is held.
func (m *Manager) addWants(req *request, busy map[*pool.Pool]int) {
	wants := make(map[*seeker]int)
	m.taker.reservations = slices.DeleteFunc(m.taker.reservations, func(p *reservation) bool {
		s := p.seeker
		i, isWanted := wants[s]
		switch {
		case m.taker.isClosed.Load() && !s.isLent() || time.Since(p.since) >= holdLasts || s.offer.Runs == 0:
			p.giveUp()
			return true
		case s.pool != nil && !s.isLent() && busy[s.pool] >= s.pool.Capacity(): // The end of a run comes in a moment.
			return false
		case !isWanted:
			i, wants[s] = len(req.Wants), len(req.Wants)
			req.Wants = append(req.Wants, queue.Want{
				Subqueue: s.key.Subqueue, Actor: s.actor.ID(), Endpoints: s.serves, Run: s.only, Enforces: m.actors.enforcement(s.key.actor, s.serves),
				Plans: true, Defaults: m.actors.defaults(s.key.actor, s.serves),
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

// settleRequest records that the dispatcher has committed req. m.mu is held.
func (m *Manager) settleRequest(req *request, a *queue.Answer) {
	t := m.taker
	for _, e := range t.ended[:len(req.Ended)] {
		delete(t.held, e.record.Run.ID)
		t.free(e.pool)
		if !e.record.Partial {
			m.outbox.confirm(e.record.Run.ID)
		}
		m.decide(e.record.Run.ID, slices.Contains(a.Retried, e.record.Run.ID))
	}
	for _, r := range req.Returned {
		delete(t.held, r.Run)
	}
	for _, r := range a.Unbegun {
		t.unbegun[r.Run] = r.Moves
	}
	// The node may still have an attempt that the dispatcher has called lost. It returns the next one when it is asked.
	a.Assigned = slices.DeleteFunc(a.Assigned, func(next queue.Assignment) bool { return next.Run.Attempt > 1 && t.held[next.Run.ID] })
	for i := range a.Assigned { // The download of their requests may take longer than a lease.
		m.leases.add(&a.Assigned[i].Run, req.sent)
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

// endRequest frees the reservations of req that have got no run. m.mu is held.
func (m *Manager) endRequest(req *request, hasFailed bool) {
	m.taker.isUnsure = m.taker.isUnsure || hasFailed && len(req.reservations) > 0
	for _, reservations := range req.reservations {
		for _, p := range reservations {
			if hasFailed { // Until the next offer, so that other work gets the workers.
				p.seeker.offer.Runs = 0
			}
			p.giveUp()
		}
	}
	if t := m.taker; t.pending != nil {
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

// awaitRequest waits until the manager has the runs that the dispatcher has given it so far. m.mu is not held.
func (m *Manager) awaitRequest(ctx context.Context) {
	m.mu.Lock()
	pending := m.taker.pending
	m.mu.Unlock()
	if pending != nil {
		select {
		case <-pending:
		case <-ctx.Done():
		}
	}
}
