package manager

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// A manager takes runs from the queue of the registrars in exchanges, one at a time. Each exchange also carries the
// ends of earlier runs, and a worker counts as free only with that. So a crash loses no more runs than there are
// workers, besides those that the node has prefetched.
//
// The node and the dispatcher thus take turns. They could overlap if the node sent its runs in halves. But that doubles
// the commits, which gains little beside a fast database and loses much beside a distant one.

const (
	// holdLasts is how long a pool holds a worker. An older reservation is of no use.
	holdLasts = time.Second
	// revokeAfter is how long a run may wait at its pool before it goes back to the queue, because other work has taken
	// its worker.
	revokeAfter = 500 * time.Millisecond
	// maxEndSize is the size of the largest record that an exchange carries whole, unless its run may be retried.
	maxEndSize = 128 << 10
	// confirmTimeout is how long a client waits for the dispatcher to confirm the state of its run.
	//
	// Limit (failures): Wait for the store before the end of a run is told: {}. The end is told, and its node repeats the
	// report. Later ends do not wait until the store is back.
	confirmTimeout = 1500 * time.Millisecond
	// maxPresized is for how many ends a request makes room before it knows that they fit.
	maxPresized = 1024
)

// A runHost holds the runs that a consumer gets from the queue. [Manager] implements it.
type runHost interface {
	// roomFor returns how many more runs of owner the node may have. The manager's lock is held.
	roomFor(owner string) int
	// admit starts a run, or refuses it. The manager's lock is not held.
	admit(ctx context.Context, by string, s *runs.StartRequest, taken *assignment) (*run, error)
	// openSlot asks for a slot at an endpoint of a Go actor.
	openSlot(actor *cluster.Portal, endpoint string) goworker.Slot
	// openCounter returns a counter for a lane of a Go actor, or nil unless that is on this node.
	openCounter(actor *cluster.Portal, lane string, granted chan struct{}) goworker.Counter
	// stateOf returns the state of an attempt that has begun, and restate marks all of these as changed. The manager's
	// lock is held.
	stateOf(id identity.UUID) (_ journal.RunRecord, ok bool)
	restate(withEnds bool)
	// applyCancels cancels runs, and does not wait. The manager's lock is not held.
	applyCancels([]queue.Cancel)
	// adoptCancel precedes decide if the stored end of a run names a canceller. The manager's lock is held.
	adoptCancel(stored *journal.Run)
	// decide says whether the dispatcher retries a run whose attempt has ended. The manager's lock is held.
	decide(id identity.UUID, isRetried bool)
}

// A consumer is a node's end of the queue. It reserves workers for the runs that the dispatcher offers, asks for these
// runs, and hands them to its host. It is responsible for each run of the node until the dispatcher confirms its end or its return.
type consumer struct {
	host       runHost
	node       *cluster.Node
	dispatcher *queue.Client
	actors     *actorCatalog
	leases     *leaseTable
	outbox     *outbox
	position   *positionKeeper
	prefetch   *prefetcher
	now        func() process.Instant
	maxArgs    int             // A run with larger arguments can never start on this node.
	working    *sync.WaitGroup // Waits for the goroutine of each reserver.
	wake       chan struct{}   // Tells exchangeAll that there is something to send.
	isClosed   atomic.Bool     // The node takes no more runs.

	mu            *sync.Mutex // The manager's lock, so that a run and its end change in one step. It guards what follows.
	hasLostAnswer bool        // An exchange has failed that may have given it runs. It asks for no more until it has returned these.
	reservers     map[offerKey]*reserver
	isDropDue     bool // A timer will call dropUnsent.

	// These wait for the next exchange.
	reservations []*reservation // The oldest first.
	declined     map[offerKey]queue.Want
	ended        []ended
	returned     []queue.Return
	early        []queue.Return        // See returnEarly. They leave held as it is.
	mismatched   []journal.Run         // The runs of returned that the store may still have as running.
	changed      map[identity.UUID]int // How often the state of each attempt has changed since it was confirmed.
	expected     map[identity.UUID]int // The runs that the dispatcher has asked about, and their versions.
	owesPosition bool                  // The dispatcher has asked for it.

	held      map[identity.UUID]bool // The runs whose end or return the dispatcher has not confirmed.
	busy      map[*pool.Pool]int     // How many of them each pool has, without those in prefetch buffers.
	session   queue.Session
	answered  chan struct{} // Closed at the next answer; nil if no client waits for that.
	isUnheard bool          // A client has waited in vain, and no answer has come since.

	lastRoundTrip time.Duration // How long the last exchange has taken.
	lastStart     time.Time     // When the last run was started.
	turns         uint64        // How many runs have come for reserved workers.
	downloading   chan struct{} // Closed when all runs with large requests are admitted or refused; nil if there is none.
	pending       chan struct{} // Closed when the exchange that may bring runs is over; nil if there is none.
}

// An ended is the end of an attempt that the dispatcher has yet to confirm.
type ended struct {
	record   journal.RunRecord
	reserver *reserver      // Nil unless the run is from the queue.
	requeue  *queue.Requeue // Nil unless the run is to wait again without a retry.
}

// notify handles a notice from the dispatcher. It starts to reserve workers for the offered runs, until ctx is done. It
// also records the runs that the dispatcher expects here, so that the node's next request to the
// dispatcher gives back those that never arrived. A run's version says which of its assignments is meant. c.mu is held.
func (c *consumer) notify(ctx context.Context, n *queue.Notice) {
	for _, o := range n.Offers {
		c.takeOffer(ctx, o, "")
	}
	for _, subqueue := range n.Recalls {
		for key, s := range c.reservers {
			if key.Subqueue == subqueue {
				c.prefetch.recall(s)
			}
		}
	}
	if n.AsksPosition {
		c.owesPosition = true
		chans.Signal(c.wake)
	}
	for _, r := range n.Expected {
		c.expected[r.Run] = r.Version
		chans.Signal(c.wake)
	}
}

// close stops reserving workers. The dispatcher is still told of runs that end, or that go back to the queue. c.mu is
// held.
func (c *consumer) close() {
	c.isClosed.Store(true)
	for _, s := range c.reservers {
		s.stop()
		c.prefetch.recall(s)
	}
	chans.Signal(c.wake)
}

// isOpen reports whether the node still takes runs. It needs no lock.
func (c *consumer) isOpen() bool { return !c.isClosed.Load() }

// holds reports whether the dispatcher has yet to confirm the end or the return of a run. c.mu is held.
func (c *consumer) holds(id identity.UUID) bool { return c.held[id] }

// noteChange makes the next request carry the state of an attempt. c.mu is held.
func (c *consumer) noteChange(id identity.UUID) {
	c.changed[id]++
	chans.Signal(c.wake)
}

// awaitConfirmed waits until isStored, which is called with c.mu held, returns true. It gives up after confirmTimeout, and
// at once if the dispatcher has not answered since another such wait.
func (c *consumer) awaitConfirmed(isStored func() bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if isStored() {
		return true
	}
	ctx, stop := lag.WithTimeout(context.Background(), confirmTimeout)
	defer stop()
	for !c.isUnheard && !isStored() {
		if c.answered == nil {
			c.answered = make(chan struct{})
			chans.Signal(c.wake) // This ends a linger.
		}
		answered := c.answered
		c.mu.Unlock()
		isAnswered := awaitSignal(ctx, answered)
		c.mu.Lock()
		c.isUnheard = c.isUnheard || !isAnswered
	}
	return isStored()
}

// addReservation gives the reserved worker to a prefetched run, or makes the next request ask for a run. c.mu is held.
func (c *consumer) addReservation(p *reservation) {
	c.reservations = append(c.reservations, p)
	c.prefetch.startRuns()
	if last := len(c.reservations) - 1; last < 0 || c.reservations[last] != p {
		return
	}
	c.dropLater(p)
	chans.Signal(c.wake)
}

// decline makes the next request tell the dispatcher why an actor does not take offered runs. c.mu is held.
func (c *consumer) decline(key offerKey, why queue.Want) {
	c.declined[key] = why
	chans.Signal(c.wake)
}

// exchangeAll sends requests to the dispatcher, one at a time, whenever there is something to send. It returns when ctx
// is done.
func (c *consumer) exchangeAll(ctx context.Context) {
	for {
		select {
		case <-c.wake:
		case <-ctx.Done():
			return
		}
		for c.exchange(ctx) {
		}
	}
}

// exchange sends the dispatcher one request with the ended runs, the runs that the node gives back unstarted, and the
// free workers, and starts the runs in the answer. If the request fails, the dispatcher may be gone, so exchange
// waits briefly for one. It returns false if
// there was nothing to send, or ctx is done.
func (c *consumer) exchange(ctx context.Context) bool {
	q := c.dispatcher
	// Wait a few milliseconds, so that the ends of short runs can share this request.
	c.linger(ctx)
	c.mu.Lock()
	// Ends may fill half of a message, which leaves room for the rest.
	req := c.nextRequest(q.Bus.MaxPayload() / 2)
	if req == nil { // A reservation may have been dropped that was ahead of a prefetched run.
		c.prefetch.startRuns()
	}
	c.mu.Unlock()
	if req == nil {
		return false
	}
	sent := time.Now()
	// Some runs may work only for a limited time without contact to the registrars. That time counts from req.sent, on
	// the clock that the pools use. The variable sent only measures the round trip.
	req.sent = c.now()
	a, err := q.Try(ctx, &req.Exchange)
	if err == nil {
		c.position.advance(a.Position)
		c.applyAnswer(ctx, req, &a, time.Since(sent))
	}
	c.mu.Lock()
	// Free the workers that got no run, and wake those who wait for the answer.
	c.endRequest(req, err != nil)
	c.prefetch.startRuns()
	c.mu.Unlock()
	if err != nil {
		awaitDispatcher(ctx, q)
	}
	return ctx.Err() == nil
}

// notesPerWrite is how many new runs share the write of their notes. With more, the other processors would stand still
// until a large answer is admitted.
const notesPerWrite = 16

// applyAnswer forgets what the dispatcher has now stored, applies its decisions about retries, and starts the new runs.
func (c *consumer) applyAnswer(ctx context.Context, req *request, a *queue.Answer, roundTrip time.Duration) {
	c.host.applyCancels(a.Cancels) // They are not for the new attempts in a.
	c.outbox.notes.Gather(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.lastRoundTrip = roundTrip
		c.settleRequest(req, a)
	})
	for some := range slices.Chunk(a.Assigned, notesPerWrite) {
		if c.now().Sub(req.sent) < queue.AnswerTimeout/2 { // None needs a second confirmation, which would hold up the others.
			c.startTogether(ctx, req, some)
			continue
		}
		for i := range some {
			c.startAssigned(ctx, req, &some[i]).End()
		}
	}
}

// startTogether starts at most notesPerWrite runs, whose notes share a write. It ends their spans afterwards, because an
// exporter may block.
func (c *consumer) startTogether(ctx context.Context, req *request, some []queue.Assignment) {
	var spans [notesPerWrite]trace.Span
	c.outbox.notes.Gather(func() {
		for i := range some {
			spans[i] = c.startAssigned(ctx, req, &some[i])
		}
	})
	for _, span := range spans[:len(some)] {
		span.End()
	}
}

// maxLinger is the longest time for which an exchange waits for more to carry.
const maxLinger = 5 * time.Millisecond

// linger delays the next request to the dispatcher just after runs were started, because these may end at once. Each
// request costs a write to disk, which short runs can then share. The delay is at most three round trips, and at most
// maxLinger.
func (c *consumer) linger(ctx context.Context) {
	var timer *time.Timer
	for ctx.Err() == nil {
		c.mu.Lock()
		left := min(3*c.lastRoundTrip, maxLinger) - time.Since(c.lastStart)
		isUrgent := c.answered != nil || c.prefetch.isLow
		isDue := left <= 0 || isUrgent || c.isComplete()
		c.mu.Unlock()
		if isDue {
			return
		}
		if timer == nil { // No run starts meanwhile, so the deadline stays.
			timer = time.NewTimer(left)
		}
		select {
		case <-c.wake:
		case <-timer.C:
			return
		}
	}
}

// isComplete reports whether nothing more can come for the next request: all runs of the node have ended or are returned,
// and each freed worker is reserved again if a run waits for it. c.mu is held.
func (c *consumer) isComplete() bool {
	if len(c.ended)+len(c.returned) < len(c.held) {
		return false
	}
	if len(c.reservations) >= len(c.ended) {
		return true
	}
	for i := range c.ended {
		if s := c.ended[i].reserver; s != nil && s.reservations < s.demand() {
			return false
		}
	}
	return true
}

// awaitDispatcher delays the retry of a failed request. It pauses briefly, and then waits until a dispatcher answers a
// ping, but in all no longer than a pool keeps a worker reserved (holdLasts).
func awaitDispatcher(ctx context.Context, q *queue.Client) {
	limited, stop := lag.WithTimeout(ctx, holdLasts)
	defer stop()
	_ = sleep.For(limited, retryPause) // The caller notices the end of ctx.
	if q.Find(limited) != nil {
		// Find may fail at once. Use up the time, so that the caller does not retry too often.
		<-limited.Done()
	}
}

// giveUp frees the worker of p, which gets no run, and wakes the goroutine that reserved it, so that it can find
// another. The manager's lock is held.
func (p *reservation) giveUp() {
	if p.worker != nil {
		p.worker.Release()
	}
	p.reserver.reservations--
	chans.Signal(p.reserver.changed)
}

// decrementBusy records that p has one run less. p may be nil.
func (c *consumer) decrementBusy(p *pool.Pool) {
	if c.busy[p]--; c.busy[p] == 0 {
		delete(c.busy, p)
	}
}

// isSettled reports whether the dispatcher has given the node no run that is neither begun nor returned. The manager's
// lock is held.
func (c *consumer) isSettled() bool {
	isArriving := c.pending != nil || c.downloading != nil
	return !isArriving && !c.hasLostAnswer && len(c.returned)+len(c.early)+len(c.expected) == 0
}

// isDone reports whether the node owes the dispatcher nothing: every assigned run has begun or was returned, and all
// ends so far are confirmed. c.mu is held.
func (c *consumer) isDone() bool { return c.isSettled() && len(c.ended)+len(c.outbox.large) == 0 }

// awaitRequest waits until the pending request for runs, if there is one, is answered and its runs are registered. The
// manager then knows every run assigned to it so far. c.mu is not held.
func (c *consumer) awaitRequest(ctx context.Context) {
	for _, step := range []*chan struct{}{&c.pending, &c.downloading} {
		c.mu.Lock()
		done := *step
		c.mu.Unlock()
		if done != nil {
			awaitSignal(ctx, done)
		}
	}
}

// awaitsStore reports whether the store lacks the end of the run id, or a part of it. c.mu is held.
func (c *consumer) awaitsStore(id identity.UUID) bool { return c.held[id] || c.outbox.large[id] != nil }
