package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// A manager starts a queued run only when it has a worker for it. For each subqueue that the dispatcher offers to an
// actor, a reserver waits for a worker of that pool or a slot of that Go actor. So owners take turns there, and so do
// queued runs and other jobs.

const (
	offerLasts   = 3 * time.Second        // How long an offer holds unless it is repeated.
	maxReservers = 4096                   // Further offers wait for their repeat.
	retryPause   = 250 * time.Millisecond // After an actor or the dispatcher has failed a request.
	fullEvery    = time.Second            // How often the dispatcher is told that this node is at its limit.
	// maxStarting is how many runs may be on their way to an actor that always has room.
	maxStarting = 32
)

// An offerKey names the runs of a subqueue at one actor.
type offerKey struct {
	queue.Subqueue
	actor identity.UUID
	lane  string // Empty unless they are for those endpoints of a Go actor that share a limit.
}

// A reserver finds workers for the runs of an offer. The manager's lock guards its fields, but for the first five.
type reserver struct {
	consumer *consumer
	key      offerKey
	actor    *cluster.Portal
	pool     *pool.Pool    // Nil unless the actor is a pool of this node.
	lentTo   identity.UUID // If not zero, the one run for which a waiting job lends its worker.

	offer        queue.Offer // Its Runs is how many more this node could get.
	offerCount   int         // How many offers have come.
	offeredAt    time.Time
	serves       []string // The endpoints of the offer that the actor has, or all those of the lane.
	reservations int      // Workers that it has found, and for which it has no answer yet.
	starting     int      // Runs that it has got, and that have not begun.
	lastTurn     uint64   // The turns of its consumer when it last got a run for a worker.
	pause        bool     // The actor has refused a run.
	reportedFull time.Time
	described    goworker.Description // Empty unless it is a Go actor. It is set once, before the first reservation.
	isDescribed  bool
	codeHash     string // That of described.
	prefetched   prefetchBuffer
	counter      goworker.Counter // Nil unless it serves a lane of this node. Only its goroutine sets it.

	changed chan struct{}   // Signals that the fields above have changed.
	parent  context.Context // That of all reservers.
	ctx     context.Context
	stop    context.CancelFunc
}

// A reservation is a worker that a reserver has found.
type reservation struct {
	reserver *reserver
	worker   lend.Hold // That of a local pool, or the slot of a Go actor with a limit. Otherwise nil.
	since    time.Time
}

// takeOffer records that the dispatcher has runs for an actor, and starts to reserve workers for them unless that is
// under way. It is safe to ignore an offer, because the dispatcher repeats it. c.mu is held.
func (c *consumer) takeOffer(ctx context.Context, o queue.Offer, lane string) {
	key := offerKey{o.Subqueue, o.Actor.UUID, lane}
	s := c.reservers[key]
	if s == nil {
		// Each reserver is a goroutine that serves one actor and one owner, so their number is limited.
		if c.isClosed.Load() || len(c.reservers) >= maxReservers {
			return
		}
		// Ignore the offer while the pool is still starting, because a run would get neither the pool's default options
		// nor its lease, the time after which the run is killed if the node is cut off from the registrars.
		if c.actors.isSpawning != nil && c.actors.isSpawning(o.Actor.Name) {
			return
		}
		s = &reserver{consumer: c, key: key, actor: c.node.Portal(o.Actor), pool: c.actors.pool(o.Actor.UUID), changed: make(chan struct{}, 1)}
		s.parent = ctx
		s.ctx, s.stop = context.WithCancel(ctx)
		c.reservers[key] = s
		c.working.Go(func() { s.run() })
	}
	s.setOffer(o)
}

// setOffer replaces the offer of r. The manager's lock is held.
func (r *reserver) setOffer(o queue.Offer) {
	if o.AsksCode {
		r.reportCode()
	}
	r.offer = r.shareOffer(o)
	// The count lets others notice a new offer, and the time lets this one expire.
	r.offerCount++
	r.offeredAt = time.Now()
	chans.Signal(r.changed)
}

// takeLent asks the queue for one specific run. A job that waits for this run lends its worker, so that the run can
// begin even if the pool is full. If the pool is gone, the worker is released. takeLent does not wait.
func (c *consumer) takeLent(l lend.Loan, worker lend.Hold) {
	actor := l.Lender.Actor
	p := c.actors.pool(actor.UUID)
	if p == nil {
		worker.Release()
		return
	}
	// A reserver normally finds workers for the runs that the queue offers. This one is never started. It only holds
	// the actor and the run that the request to the queue must name.
	s := &reserver{
		consumer: c, key: offerKey{queue.Subqueue{Actor: actor.Name, Owner: l.Work.QueuedBy}, actor.UUID, ""}, actor: c.node.Portal(actor), pool: p,
		lentTo: l.Work.ID, offer: queue.Offer{Runs: 1}, serves: p.EndpointNames(), reservations: 1,
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	// The next request to the queue asks for one run for each reserved worker, which here is only the lent one.
	c.addReservation(&reservation{reserver: s, worker: worker, since: time.Now()})
}

// isLent reports whether r holds a worker that a waiting job lends to one specific run.
func (r *reserver) isLent() bool { return r.lentTo != identity.UUID{} }

// demand returns for how many runs r could use workers. The manager's lock is held.
func (r *reserver) demand() int { return r.offer.Runs + len(r.prefetched.runs) }

// isActive reports whether r still reserves workers. The manager's lock is held.
func (r *reserver) isActive() bool { return r.consumer.isOpen() && r.consumer.reservers[r.key] == r }

// run reserves one worker after another while the dispatcher offers runs, and passes each to r.consumer, which asks the
// dispatcher for a run for it. It pauses after a failure, unless the offer merely expired.
func (r *reserver) run() {
	defer r.stop()
	if r.mayHaveOtherManager() {
		r.stop()
	}
	for checked := 0; r.awaitDemand(); {
		// Skip the offer if the actor serves none of its endpoints. checked remembers which offer was checked last.
		// With a counter, awaitDemand does the rest.
		if !r.learnActor() || !r.checkOffer(&checked) || r.counter != nil {
			continue
		}
		p, err := r.findWorker()
		r.consumer.mu.Lock()
		r.pause = r.pause || err != nil && !errors.Is(err, context.DeadlineExceeded)
		if err == nil {
			r.reservations++
			r.consumer.addReservation(p)
		}
		r.consumer.mu.Unlock()
	}
}

// mayHaveOtherManager reports whether the actor is on another node that can take its runs, or that does not answer.
// The dispatcher may not know that yet, if that node has just started. A run that this node took for it would lack
// its defaults and its lease. The next offer repeats the question.
func (r *reserver) mayHaveOtherManager() bool {
	own, node := r.consumer.node, r.actor.ID().Node
	if node == own.ID().Node {
		return false
	}
	ctx, stop := context.WithTimeout(r.ctx, offerLasts)
	defer stop()
	_, err := runs.HasRun.Call(ctx, own.Internal(door.Key{}).Service(node, runs.Service), identity.UUID{})
	isSilent := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, cluster.ErrUnreachable) || errors.As(err, new(*cluster.LinkLost))
	return err == nil || isSilent || errors.Is(err, cluster.ErrBusy)
}

// awaitDemand waits until the dispatcher offers more queued runs than workers are reserved, and both the actor and the
// node have room. An offer expires unless the dispatcher repeats it. When r is stopped or has nothing left to do,
// awaitDemand unregisters r and returns false. A pending pause is served first, so that a new offer cannot skip it.
// If r has a counter, awaitDemand meets the demand itself.
func (r *reserver) awaitDemand() bool {
	var expiry *time.Timer
	for {
		r.consumer.mu.Lock()
		left := offerLasts - time.Since(r.offeredAt)
		if r.ctx.Err() != nil || left < 0 {
			left = offerLasts
			r.offer.Runs = 0
		}
		// r.pause is set after the actor refused a run or a reservation.
		mustPause, isWanted := r.pause, r.reservations < r.demand() && r.hasRoom()
		// r.starting counts the runs that this node was given and has not begun yet.
		isIdle := r.demand() == 0 && r.reservations+r.starting == 0
		isDone := isIdle && !mustPause || r.ctx.Err() != nil
		r.pause = false
		if isDone {
			delete(r.consumer.reservers, r.key)
			r.closeCounter()
		}
		// The node is at its limit, or cordoned. Nothing signals new room, so tell the dispatcher and poll.
		if isWanted && (r.isCordoned() || r.isAtLimit()) {
			mustPause = true
			r.reportFull()
		}
		if mustPause || isDone {
			r.consumer.prefetch.recall(r)
		}
		if r.counter != nil {
			r.count(isWanted && !mustPause)
			isWanted = false
		}
		r.consumer.mu.Unlock()
		switch {
		case isDone:
			return false
		case mustPause:
			_ = sleep.For(r.ctx, retryPause) // The next round notices the end.
			continue
		case isWanted:
			return true
		}
		if expiry == nil {
			expiry = time.NewTimer(offerLasts)
		}
		expiry.Reset(left + 1) // An offer holds up to its last instant.
		select {
		case <-r.changed:
		case <-expiry.C:
		case <-r.ctx.Done():
		}
	}
}

// isAtLimit reports whether the limits of the node leave r no run to start. Prefetched runs are counted already. The
// manager's lock is held.
func (r *reserver) isAtLimit() bool {
	return len(r.prefetched.runs) == 0 && r.consumer.host.roomFor(r.key.Owner) <= 0
}

// reportFull tells the dispatcher that the node's limits or its cordon keep it from taking the offered runs, at most once in
// fullEvery. It does not overwrite another reason that is waiting to be sent. The manager's lock is held.
func (r *reserver) reportFull() {
	if _, hasReason := r.consumer.declined[r.key]; !hasReason && time.Since(r.reportedFull) >= fullEvery {
		r.reportedFull = time.Now()
		r.consumer.decline(r.key, queue.Want{Subqueue: r.key.Subqueue, Actor: r.actor.ID(), IsFull: true, IsCordoned: r.isCordoned()})
	}
}

// hasRoom reports whether r may reserve another worker. A local pool allows as many as it has, a Go actor a fixed number,
// and any other actor one. Runs that were assigned but have not begun (r.starting) count, too, unless they have workers
// or slots. The manager's lock is held.
func (r *reserver) hasRoom() bool {
	switch {
	case r.pool != nil:
		return r.reservations < r.pool.Capacity()
	case r.isForEntities():
		return r.reservations+r.starting < maxAwaitingEntities
	case r.counter != nil:
		return true
	case r.key.lane != "": // Its slots bound the starting runs.
		return r.reservations < maxStarting
	case len(r.described) > 0:
		return r.reservations+r.starting < maxStarting
	}
	return r.reservations+r.starting == 0
}

// checkOffer examines r.offer, the dispatcher's latest notice of queued runs for the actor. It finds out which of their
// endpoints the actor serves, and tells the dispatcher about the others. If the actor serves none, the offer is
// dropped. *checked is the number of the last checked offer, so that each is checked once.
func (r *reserver) checkOffer(checked *int) (servesAny bool) {
	if r.isForLane() { // Only this goroutine sets what that reads.
		return true
	}
	r.consumer.mu.Lock()
	o, offers := r.offer, r.offerCount
	r.consumer.mu.Unlock()
	// This offer passed before, because a dropped one has no runs and does not get here again.
	if offers == *checked {
		return true
	}
	*checked = offers
	lacking := queue.Want{Subqueue: o.Subqueue, Actor: o.Actor}
	serves := slices.DeleteFunc(slices.Clone(o.Endpoints), func(endpoint string) bool {
		err := r.checkServes(endpoint)
		if err != nil {
			lacking.Lacks, lacking.Why = append(lacking.Lacks, endpoint), err.Error()
		}
		if errors.Is(err, cluster.ErrNoEndpoint) && len(lacking.Lacks) > 1 { // The runs of all of them show this text.
			lacking.Why = fmt.Sprintf("actor %q has none of the endpoints %.200q", o.Actor.Name, strings.Join(lacking.Lacks, ", "))
		}
		return err != nil
	})
	r.consumer.mu.Lock()
	defer r.consumer.mu.Unlock()
	r.serves = serves
	if len(lacking.Lacks) > 0 {
		r.consumer.decline(r.key, lacking)
	}
	if len(serves) == 0 && r.offerCount == offers { // A newer offer may have other endpoints.
		r.offer.Runs = 0
	}
	return len(serves) > 0
}

// checkServes returns why the actor of r would refuse all offered runs for an endpoint: their owner is not allowed, or
// the endpoint is missing. Otherwise it returns nil.
func (r *reserver) checkServes(endpoint string) error {
	if r.isForEntities() { // Only a live entity could tell.
		return nil
	}
	// Only a local pool can be asked in advance whom it allows.
	if r.pool != nil {
		if err := r.pool.Allows(r.key.Owner); err != nil {
			return err
		}
	}
	ctx, stop := context.WithTimeout(r.ctx, offerLasts)
	defer stop()
	return r.consumer.actors.endpoints.check(ctx, r.actor, endpoint)
}

// findWorker waits until the actor of r has room for a run, or the dispatcher stops announcing that runs wait for it. A
// local pool holds the free worker for the reservation, and a Go actor the slot.
func (r *reserver) findWorker() (_ *reservation, err error) {
	p := &reservation{reserver: r}
	if r.pool == nil && r.key.lane == "" { // The actor has no limit, or will refuse the run.
		p.since = time.Now()
		return p, nil
	}
	ctx, stop := r.whileOffered()
	defer stop()
	if r.pool != nil {
		p.worker, err = r.pool.Reserve(ctx, r.key.Owner)
	} else {
		p.worker, err = r.reserveSlot(ctx)
	}
	p.since = time.Now()
	return p, err
}

// whileOffered returns a ctx that is done when the dispatcher does not repeat its offer of runs within offerLasts.
func (r *reserver) whileOffered() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(r.ctx)
	var timer *time.Timer
	// The lock guards r.offeredAt, and keeps the callback from using timer before it is set.
	r.consumer.mu.Lock()
	defer r.consumer.mu.Unlock()
	timer = time.AfterFunc(offerLasts, func() {
		r.consumer.mu.Lock()
		defer r.consumer.mu.Unlock()
		if left := offerLasts - time.Since(r.offeredAt); left <= 0 {
			cancel(context.DeadlineExceeded)
		} else if ctx.Err() == nil {
			timer.Reset(left)
		}
	})
	return ctx, func() { cancel(nil); timer.Stop() }
}
