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

// A seeker finds workers for the runs of an offer. The manager's lock guards its fields, but for the first four.
type seeker struct {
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

// takeOffer starts or updates the seeker for o. m.mu is held.
func (m *Manager) takeOffer(o queue.Offer) {
	t, key := m.taker, seekKey{o.Subqueue, o.Actor.UUID}
	s := t.seekers[key]
	if s == nil {
		if t.isClosed.Load() || len(t.seekers) >= maxSeekers || m.actors.isSpawning != nil && m.actors.isSpawning(o.Actor.Name) {
			return
		}
		s = &seeker{key: key, actor: m.node.Portal(o.Actor), pool: m.actors.pool(o.Actor.UUID), changed: make(chan struct{}, 1)}
		s.ctx, s.stop = context.WithCancel(m.stopped)
		t.seekers[key] = s
		m.working.Go(func() { m.seek(s) })
	}
	s.offer = o
	s.offers++
	s.offered = time.Now()
	signal(s.changed)
}

// TakeLent asks the queue for the run of l, for which a pool of this node holds a worker. It does not wait.
func (m *Manager) TakeLent(l lend.Loan, worker lend.Hold) {
	actor := l.Lender.Actor
	p := m.actors.pool(actor.UUID)
	if p == nil {
		worker.Release()
		return
	}
	s := &seeker{
		key: seekKey{queue.Subqueue{Actor: actor.Name, Owner: l.Work.QueuedBy}, actor.UUID}, actor: m.node.Portal(actor), pool: p,
		only: l.Work.ID, offer: queue.Offer{Runs: 1}, serves: p.EndpointNames(), reservations: 1,
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.taker.reservations = append(m.taker.reservations, &reservation{seeker: s, worker: worker, since: time.Now()})
	signal(m.taker.wake)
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
func (m *Manager) seek(s *seeker) {
	defer s.stop()
	m.catchUp(s.ctx)
	for checked := 0; m.awaitDemand(s); {
		if !m.checkOffer(s, &checked) {
			continue
		}
		p, err := m.findWorker(s)
		m.mu.Lock()
		s.pause = s.pause || err != nil && !errors.Is(err, context.DeadlineExceeded)
		if err == nil {
			s.reservations++
			m.taker.reservations = append(m.taker.reservations, p)
			signal(m.taker.wake)
		}
		m.mu.Unlock()
	}
}

// awaitDemand waits until s should find another worker. It returns false when s has ended.
func (m *Manager) awaitDemand(s *seeker) bool {
	for {
		m.mu.Lock()
		if s.ctx.Err() != nil || time.Since(s.offered) > offerLasts {
			s.offer.Runs = 0
		}
		mustPause, isWanted := s.pause, s.reservations < s.offer.Runs && s.hasRoom()
		isDone := s.offer.Runs == 0 && s.reservations+s.starting == 0 && !mustPause || s.ctx.Err() != nil
		s.pause = false
		if isDone {
			delete(m.taker.seekers, s.key)
		}
		if isWanted && m.roomFor(s.key.Owner) <= 0 {
			mustPause = true
			m.sayFull(s)
		}
		m.mu.Unlock()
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

// sayFull tells the dispatcher now and then that the limits of this node keep s from its runs. m.mu is held.
func (m *Manager) sayFull(s *seeker) {
	if _, hasLacks := m.taker.lacks[s.key]; !hasLacks && time.Since(s.saidFull) >= fullEvery {
		s.saidFull = time.Now()
		m.taker.lacks[s.key] = queue.Want{Subqueue: s.key.Subqueue, Actor: s.actor.ID(), IsFull: true}
		signal(m.taker.wake)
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

// roomFor returns how many more runs of owner the limits of this node allow. m.mu is held.
func (m *Manager) roomFor(owner string) int {
	if !m.outbox.hasRoom() {
		return 0
	}
	room := m.limits.Runs - len(m.all) + len(m.ended)
	if m.limits.OwnerRuns > 0 {
		open, _ := m.usageOf(owner)
		room = min(room, m.limits.OwnerRuns-open)
	}
	return room
}

// checkOffer finds out which endpoints of the offer the actor of s serves, unless that offer is the one that was checked
// last. The dispatcher is told of the others.
func (m *Manager) checkOffer(s *seeker, checked *int) (servesAny bool) {
	m.mu.Lock()
	o, offers := s.offer, s.offers
	m.mu.Unlock()
	if offers == *checked {
		return true
	}
	*checked = offers
	lacking := queue.Want{Subqueue: o.Subqueue, Actor: o.Actor}
	serves := slices.DeleteFunc(slices.Clone(o.Endpoints), func(endpoint string) bool {
		err := m.checkServes(s, endpoint)
		if err != nil {
			lacking.Lacks, lacking.Why = append(lacking.Lacks, endpoint), err.Error()
		}
		return err != nil
	})
	m.mu.Lock()
	defer m.mu.Unlock()
	s.serves = serves
	if len(lacking.Lacks) > 0 {
		m.taker.lacks[s.key] = lacking
		signal(m.taker.wake)
	}
	if len(serves) == 0 {
		s.offer.Runs = 0
	}
	return len(serves) > 0
}

// checkServes returns why the actor of s would refuse all runs of its subqueue for an endpoint, or nil.
func (m *Manager) checkServes(s *seeker, endpoint string) error {
	if s.pool != nil {
		if err := s.pool.Allows(s.key.Owner); err != nil {
			return err
		}
	}
	ctx, stop := context.WithTimeout(s.ctx, offerLasts)
	defer stop()
	return m.actors.endpoints.check(ctx, s.actor, endpoint)
}

// queueTask is the endpoint at which a pool of any release lets one caller wait.
const queueTask = cluster.Task[spread.Ask, spread.AskReply, cluster.None, spread.AskReply, cluster.None](spread.Endpoint)

// findWorker waits until the actor of s has room for a run.
func (m *Manager) findWorker(s *seeker) (_ *reservation, err error) {
	p := &reservation{seeker: s}
	ctx, stop := m.whileOffered(s)
	defer stop()
	if s.pool != nil {
		p.worker, err = s.pool.Reserve(ctx, s.key.Owner)
	} else {
		err = m.waitInQueue(ctx, s)
	}
	p.since = time.Now()
	return p, err
}

// whileOffered returns a ctx that is done when the offer of s has not been repeated in time.
func (m *Manager) whileOffered(s *seeker) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(s.ctx)
	var timer *time.Timer
	m.mu.Lock()
	defer m.mu.Unlock()
	timer = time.AfterFunc(offerLasts, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if left := offerLasts - time.Since(s.offered); left <= 0 {
			cancel(context.DeadlineExceeded)
		} else if ctx.Err() == nil {
			timer.Reset(left)
		}
	})
	return ctx, func() { cancel(nil); timer.Stop() }
}

// waitInQueue waits for a free worker of an actor that is no pool of this node, and leaves that free again.
func (m *Manager) waitInQueue(ctx context.Context, s *seeker) error {
	if s.isPlain { // Only this goroutine sets it.
		return nil
	}
	type waiter = cluster.Parent[cluster.None, spread.AskReply, cluster.None]
	isInvited := false
	ctx = m.node.As(ctx, s.key.Owner, identity.New())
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
		m.mu.Lock()
		defer m.mu.Unlock()
		s.isPlain = true
		return nil
	}
	return errors.Join(err, cluster.ErrBusy)
}
