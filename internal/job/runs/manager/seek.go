package manager

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/spread"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// A manager asks for a queued run only when it has a worker for it. For each subqueue that the dispatcher offers to an
// actor, a seeker waits in that actor's queue like any other caller. So owners take turns there, and so do queued runs and
// other jobs.

const (
	offerLasts = 3 * time.Second        // How long an offer holds unless it is repeated.
	maxSeekers = 4096                   // Further offers wait for their repeat.
	retryPause = 250 * time.Millisecond // After an actor or the dispatcher has failed a request.
	fullEvery  = time.Second            // How often the dispatcher is told that this node is at its limit.
	// maxStarting is how many runs may be on their way to an actor that always has room.
	maxStarting = 32
)

// A seekKey names the runs of a subqueue at one actor.
type seekKey struct {
	queue.Subqueue
	actor identity.UUID
}

// A seeker finds workers for the runs of an offer. The manager's lock guards its fields, but for the first five.
type seeker struct {
	taker *taker
	key   seekKey
	actor *cluster.Portal
	pool  *pool.Pool    // Nil unless the actor is a pool of this node.
	only  identity.UUID // See [queue.Want].Run.

	offer        queue.Offer // Its Runs is how many more this node could get.
	offers       int         // How many offers have come.
	offered      time.Time
	serves       []string // The endpoints of the offer that the actor has.
	reservations int      // Workers that it has found, and for which it has no answer yet.
	starting     int      // Runs that it has got, and that have not begun.
	isPlain      bool     // The actor has no queue, because it always has room.
	pause        bool     // The actor has refused a run.
	saidFull     time.Time

	changed chan struct{} // Signals that the fields above have changed.
	ctx     context.Context
	stop    context.CancelFunc
}

// A reservation is a worker that a seeker has found.
type reservation struct {
	seeker *seeker
	worker lend.Hold // Nil at other actors, which cannot hold a worker for a caller that is not known yet.
	since  time.Time
}

// takeOffer starts or updates the seeker for o. t.mu is held.
func (t *taker) takeOffer(ctx context.Context, o queue.Offer) {
	key := seekKey{o.Subqueue, o.Actor.UUID}
	s := t.seekers[key]
	if s == nil {
		if t.isClosed.Load() || len(t.seekers) >= maxSeekers {
			return
		}
		if t.actors.isSpawning != nil && t.actors.isSpawning(o.Actor.Name) { // Its settings are not known yet.
			return
		}
		s = &seeker{taker: t, key: key, actor: t.node.Portal(o.Actor), pool: t.actors.pool(o.Actor.UUID), changed: make(chan struct{}, 1)}
		s.ctx, s.stop = context.WithCancel(ctx)
		t.seekers[key] = s
		t.working.Go(func() { s.seek() })
	}
	s.offer = o
	s.offers++
	s.offered = time.Now()
	signal(s.changed)
}

// takeLent asks the queue for the run of l, for which a pool of this node holds a worker. It does not wait.
func (t *taker) takeLent(l lend.Loan, worker lend.Hold) {
	actor := l.Lender.Actor
	p := t.actors.pool(actor.UUID)
	if p == nil {
		worker.Release()
		return
	}
	s := &seeker{
		taker: t, key: seekKey{queue.Subqueue{Actor: actor.Name, Owner: l.Work.QueuedBy}, actor.UUID}, actor: t.node.Portal(actor), pool: p,
		only: l.Work.ID, offer: queue.Offer{Runs: 1}, serves: p.EndpointNames(), reservations: 1,
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.addReservation(&reservation{seeker: s, worker: worker, since: time.Now()})
}

// isLent reports whether s stands for one loan, and not for an offer.
func (s *seeker) isLent() bool { return s.only != identity.UUID{} }

// signal wakes the receiver of c without waiting.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// seek finds one worker after the other, as long as the dispatcher has runs for them.
func (s *seeker) seek() {
	defer s.stop()
	s.taker.catchUp(s.ctx)
	for checked := 0; s.awaitDemand(); {
		if !s.checkOffer(&checked) {
			continue
		}
		p, err := s.findWorker()
		s.taker.mu.Lock()
		s.pause = s.pause || err != nil && !errors.Is(err, context.DeadlineExceeded)
		if err == nil {
			s.reservations++
			s.taker.addReservation(p)
		}
		s.taker.mu.Unlock()
	}
}

// awaitDemand waits until s should find another worker. It returns false when s has ended.
func (s *seeker) awaitDemand() bool {
	for {
		s.taker.mu.Lock()
		if s.ctx.Err() != nil || time.Since(s.offered) > offerLasts {
			s.offer.Runs = 0
		}
		mustPause, isWanted := s.pause, s.reservations < s.offer.Runs && s.hasRoom()
		isIdle := s.offer.Runs == 0 && s.reservations+s.starting == 0
		isDone := isIdle && !mustPause || s.ctx.Err() != nil
		s.pause = false
		if isDone {
			delete(s.taker.seekers, s.key)
		}
		if isWanted && s.taker.host.roomFor(s.key.Owner) <= 0 {
			mustPause = true
			s.sayFull()
		}
		s.taker.mu.Unlock()
		switch {
		case isDone:
			return false
		case mustPause:
			_ = sleep.For(s.ctx, retryPause) // The next round notices the end.
			continue
		case isWanted:
			return true
		}
		select {
		case <-s.changed:
		case <-time.After(offerLasts):
		case <-s.ctx.Done():
		}
	}
}

// sayFull tells the dispatcher now and then that the limits of this node keep s from its runs. The manager's lock is held.
func (s *seeker) sayFull() {
	if _, hasLacks := s.taker.lacks[s.key]; !hasLacks && time.Since(s.saidFull) >= fullEvery {
		s.saidFull = time.Now()
		s.taker.decline(s.key, queue.Want{Subqueue: s.key.Subqueue, Actor: s.actor.ID(), IsFull: true})
	}
}

// hasRoom reports whether the actor of s could use another worker. The manager's lock is held.
func (s *seeker) hasRoom() bool {
	switch {
	case s.pool != nil:
		return s.reservations < s.pool.Capacity()
	case s.isPlain:
		return s.reservations+s.starting < maxStarting
	}
	return s.reservations+s.starting == 0
}

// checkOffer finds out which endpoints of the offer the actor of s serves, unless that offer is the one that was checked
// last. The dispatcher is told of the others.
func (s *seeker) checkOffer(checked *int) (servesAny bool) {
	s.taker.mu.Lock()
	o, offers := s.offer, s.offers
	s.taker.mu.Unlock()
	if offers == *checked {
		return true
	}
	*checked = offers
	lacking := queue.Want{Subqueue: o.Subqueue, Actor: o.Actor}
	serves := slices.DeleteFunc(slices.Clone(o.Endpoints), func(endpoint string) bool {
		err := s.checkServes(endpoint)
		if err != nil {
			lacking.Lacks, lacking.Why = append(lacking.Lacks, endpoint), err.Error()
		}
		return err != nil
	})
	s.taker.mu.Lock()
	defer s.taker.mu.Unlock()
	s.serves = serves
	if len(lacking.Lacks) > 0 {
		s.taker.decline(s.key, lacking)
	}
	if len(serves) == 0 {
		s.offer.Runs = 0
	}
	return len(serves) > 0
}

// checkServes returns why the actor of s would refuse all runs of its subqueue for an endpoint, or nil.
func (s *seeker) checkServes(endpoint string) error {
	if s.pool != nil {
		if err := s.pool.Allows(s.key.Owner); err != nil {
			return err
		}
	}
	ctx, stop := context.WithTimeout(s.ctx, offerLasts)
	defer stop()
	return s.taker.actors.endpoints.check(ctx, s.actor, endpoint)
}

// queueTask is the endpoint at which a pool of any release lets one caller wait.
const queueTask = cluster.Task[spread.Ask, spread.AskReply, cluster.None, spread.AskReply, cluster.None](spread.Endpoint)

// findWorker waits until the actor of s has room for a run.
func (s *seeker) findWorker() (_ *reservation, err error) {
	p := &reservation{seeker: s}
	ctx, stop := s.whileOffered()
	defer stop()
	if s.pool != nil {
		p.worker, err = s.pool.Reserve(ctx, s.key.Owner)
	} else {
		err = s.waitInQueue(ctx)
	}
	p.since = time.Now()
	return p, err
}

// whileOffered returns a ctx that is done when the offer of s has not been repeated in time.
func (s *seeker) whileOffered() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(s.ctx)
	var timer *time.Timer
	s.taker.mu.Lock()
	defer s.taker.mu.Unlock()
	timer = time.AfterFunc(offerLasts, func() {
		s.taker.mu.Lock()
		defer s.taker.mu.Unlock()
		if left := offerLasts - time.Since(s.offered); left <= 0 {
			cancel(context.DeadlineExceeded)
		} else if ctx.Err() == nil {
			timer.Reset(left)
		}
	})
	return ctx, func() { cancel(nil); timer.Stop() }
}

// waitInQueue waits for a free worker of an actor that is no pool of this node, and leaves that free again.
func (s *seeker) waitInQueue(ctx context.Context) error {
	if s.isPlain { // Only this goroutine sets it.
		return nil
	}
	type waiter = cluster.Parent[cluster.None, spread.AskReply, cluster.None]
	isInvited := false
	ctx = s.taker.node.As(ctx, s.key.Owner, identity.New())
	_, err := queueTask.Open(ctx, s.actor, spread.Ask{Queues: 1}, func(ctx context.Context, l *waiter, first spread.AskReply) error {
		if isInvited = first.Invited; isInvited {
			return nil
		}
		for next, err := range l.All(ctx) {
			if isInvited = next.Invited; err != nil || isInvited {
				return err
			}
		}
		return nil
	})
	switch {
	case isInvited, job.IsNotAllowed(err): // The start of the run says who is not allowed.
		return nil
	case s.actor.Refused(err, cluster.ErrNoEndpoint):
		s.taker.mu.Lock()
		defer s.taker.mu.Unlock()
		s.isPlain = true
		return nil
	}
	return errors.Join(err, cluster.ErrBusy)
}

// catchUp fetches the cancels that were kept for this node, before it takes queued runs. Otherwise an earlier cancel of a
// batch would end the runs that were added since. No cancel is kept for a node that has just answered.
func (t *taker) catchUp(ctx context.Context) {
	t.mu.Lock()
	isRecent := time.Since(t.caughtUp) < catchUpTimeout
	t.mu.Unlock()
	if isRecent {
		return
	}
	ctx, stop := context.WithTimeout(ctx, catchUpTimeout)
	defer stop()
	if t.node.Journal().Confirm(ctx) != nil { // The registrars also deliver the cancels by themselves.
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.caughtUp = time.Now()
}
