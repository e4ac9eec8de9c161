package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/entity"
	"github.com/tandem-actors/tandem/internal/actor/refusals"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// Spread calls do with a live actor of that name that has room, and waits until one has. So actors
// on several nodes share the work. Of those with room, it takes the one to which this node has given
// the least, among 16 at a time.
//
// Pools have no room while all of their workers are busy. A job then waits on this node, and the
// first pool with a free worker gets it, also one that starts meanwhile. Other actors always have
// room. The wait ends when ctx is done; [Config.OpenTimeout] does not count for it.
//
// As with [Node.Try], another actor is tried only if one refuses the work ([ErrBusy], [ErrDraining],
// [ErrNoEndpoint]) and nothing has run. The error is [ErrNotFound] if no actor has the name, and ErrBusy
// if no pool lets more jobs wait. If a node is about to start an actor that might do the work, an error
// about the name or the endpoint also matches [ErrStarting]. So does the error for the name of a singleton that has no
// actor yet.
//
// If name is "entity:KIND:KEY" and a node has that kind, do gets the actor of that entity; see [Node.Entity].
// Spread does not know what do will call, so a new entity may start on a node without that endpoint.
func (n *Node) Spread(ctx context.Context, name string, do func(p *Portal) error) (err error) {
	ctx, end := refusals.Begin(ctx)
	defer func() { end(err) }()
	if route := entity.Parse(name); route != nil {
		isFound := false // After that, a NoHost may be the failure of do, which must not run again.
		err := n.follower(route).follow(notifyOfCordon(ctx, name), "", func(p *Portal) error {
			isFound = true
			if p.attempt.sent != nil { // do may hand p to others, who do not say when they have called it.
				defer time.AfterFunc(sendTime, p.attempt.sent).Stop()
			}
			return do(p)
		})
		if isFound || !errors.As(err, new(entity.NoHost)) {
			return err
		}
		if _, none := n.engine.Registry.Query(ctx, name); none != nil { // An ordinary actor may have such a name.
			return err
		}
	}
	isFound, err := n.spread(ctx, name, do)
	if isFound {
		return err
	}
	if (errors.Is(err, ErrNotFound) || errors.Is(err, ErrNoEndpoint)) && n.isStarting(ctx, name) {
		return startingError{name, err}
	}
	if errors.Is(err, ErrNotFound) {
		if holding, _ := n.engine.Leases.Ask(ctx, name); holding.IsTaken { // Without an answer, err is all that is known.
			return startingError{name, err}
		}
		if _, none := n.engine.Registry.Query(ctx, entity.HostName(name)); none == nil { // Tables show a host by this name.
			return fmt.Errorf("%w; it has an actor for each key, so call %sKEY", err, entity.Address(name, ""))
		}
	}
	return err
}

// sendTime is how long later calls to an entity wait at most for the function of Spread to send its own.
const sendTime = 50 * time.Millisecond

// spread implements Spread. isFound reports whether an actor has taken the work.
func (n *Node) spread(ctx context.Context, name string, do func(p *Portal) error) (isFound bool, err error) {
	me := n.engine.Caller(ctx)
	s := &search{ctx: ctx, dispatch: n.spreading.enter(n, name), orders: make(chan spread.Order, 2)}
	defer n.spreading.leave(s.dispatch)
	s.job = spread.Job{Caller: spread.Caller{ID: me.UUID, Owner: spread.OwnerOf(me.Name)}, Since: time.Now(), Data: s}
	s.job.Wants, s.isWanted = ctx.Value(spread.WantedKey{}).([]string)
	if err := s.dispatch.look(ctx); err != nil {
		return false, err
	}
	if ctx.Err() == nil {
		defer func() {
			if !isFound && err != nil {
				s.recordFailure(name, err)
			}
		}()
	}
	if avoid, _ := ctx.Value(spread.AvoidKey{}).([]string); len(avoid) > 0 {
		for _, actor := range s.dispatch.among(avoid) {
			s.job.Avoid(actor)
			s.unfit = spread.ErrAvoided
		}
	}
	for {
		o, err := s.next()
		if err != nil {
			return false, err
		}
		if o.Act != spread.Fail {
			if refused, err := s.use(o, do); !refused {
				return true, err
			}
			continue
		}
		p, err := s.fail(o)
		if err != nil {
			return false, err
		}
		if p != nil {
			if refused, err := s.useUnasked(p, do); !refused {
				return true, err
			}
		}
	}
}

// A search looks for an actor that has room for one job. Package spread makes the decisions.
type search struct {
	ctx      context.Context // The ctx of Spread.
	dispatch *dispatch
	job      spread.Job
	orders   chan spread.Order       // Gets Wait at most once, and then the job's last order.
	attempt  atomic.Pointer[attempt] // The latest one.

	isWanted bool  // The ctx names the endpoints of which the job needs one.
	failure  error // The refusal of the first actor.
	unfit    error // The first refusal for a missing endpoint, or ErrAvoided. It is used if failure is nil.
	notified bool  // The function of [work.OnWaiting] has been called.
	drains   int   // How often all actors were draining.

	retries   int       // How often all actors seemed to have ended since the job last waited.
	retriedAt time.Time // When the search last restarted for that reason.
}

// recordFailure gives the history a job that no actor has taken. A name without actors is a failed lookup, not a call.
func (s *search) recordFailure(name string, err error) {
	if !errors.Is(err, ErrNotFound) {
		s.dispatch.node.engine.RecordFailure(s.ctx, identity.ActorID{Name: name}, s.attempt.Load().lastEndpoint(), s.job.Since, err)
	}
}

// next waits for the order that gives the job to an actor, or gives up.
func (s *search) next() (spread.Order, error) {
	d := s.dispatch
	d.step(func(now time.Time) []spread.Order { return d.machine.Add(now, &s.job) })
	for {
		var o spread.Order
		select {
		case o = <-s.orders:
		default: // Only a job that has to wait needs the channel of its ctx, which is made on demand.
			select {
			case o = <-s.orders:
			case <-s.ctx.Done():
				d.step(func(now time.Time) []spread.Order { return d.machine.Remove(now, &s.job) })
				return o, context.Cause(s.ctx)
			}
		}
		if o.Act != spread.Wait {
			return o, nil
		}
		s.retries = 0
		s.notifyWaiting(o.Position)
	}
}

// use gives the job to the actor of o, and reports whether that has refused it or has ended.
func (s *search) use(o spread.Order, do func(p *Portal) error) (refused bool, err error) {
	d := s.dispatch
	defer d.step(func(now time.Time) []spread.Order { return d.machine.Done(now, &s.job, refused || err != nil) })
	if o.Act == spread.UsePlain && !d.verify(s.ctx, o.Actor) {
		s.job.Refused(o.Actor.UUID, false)
		return true, nil
	}
	a := &attempt{follows: o.Act == spread.UseCredit, isRevocable: o.IsPrefetch}
	s.attempt.Store(a)
	if o.Act != spread.UsePlain {
		defer s.keepRevoking(a, o.Actor)()
	}
	return s.try(d.node.Portal(o.Actor), a, do)
}

// useUnasked gives the job to an actor that the dispatcher has not chosen, and reports whether that has refused it or
// has ended.
func (s *search) useUnasked(p *Portal, do func(p *Portal) error) (refused bool, err error) {
	a := new(attempt)
	s.attempt.Store(a)
	defer s.keepRevoking(a, p.id)()
	return s.try(p, a, do)
}

// firstRevoke is when a job that must not wait is first revoked at its pool.
const firstRevoke = 250 * time.Millisecond

// keepRevoking asks pool to refuse the attempt a if that has no worker, until stop is called. It does so only for a job
// with [spread.NoWaitKey]. The worker that a pool has held may be gone when the job arrives, and that may take any
// time. So the revocation is repeated, at intervals that double.
func (s *search) keepRevoking(a *attempt, pool identity.ActorID) (stop func()) {
	if s.mayWait() {
		return func() {}
	}
	a.isRevocable = true
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for pause := firstRevoke; sleep.For(ctx, pause) == nil; pause *= 2 {
			s.dispatch.revoke(s, pool)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// try calls do with p. If p refuses the job, the search goes on without p, unless it may retry there.
func (s *search) try(p *Portal, a *attempt, do func(p *Portal) error) (refused bool, err error) {
	if refused, err = a.run(s.ctx, p, do); !refused || s.mayRetry(p, a, err) {
		return refused, err
	}
	isUnfit := p.Refused(err, ErrNoEndpoint)
	s.job.Refused(p.id.UUID, isUnfit)
	if !isUnfit {
		s.failure = cmp.Or(s.failure, err)
		return true, err
	}
	s.unfit = cmp.Or(s.unfit, err)
	if !s.isWanted {
		s.job.Wants = a.missing()
	}
	return true, err
}

// mayRetry reports whether the job may go to p again, although p has refused the attempt a with err. That holds for a
// job on credit, and after a revocation, which a pool answers with ErrBusy. But a job that must not wait has then had
// its turn at p.
func (s *search) mayRetry(p *Portal, a *attempt, err error) bool {
	if a.isRevoked.Load() && p.Refused(err, ErrBusy) {
		return s.mayWait()
	}
	return a.follows
}

// mayWait reports whether the job lacks [spread.NoWaitKey].
func (s *search) mayWait() bool { return s.ctx.Value(spread.NoWaitKey{}) == nil }

// fail handles the order Fail. If the actors were only draining, others may replace them, so it restarts the search and
// returns nil, nil, up to drainTries times.
func (s *search) fail(o spread.Order) (*Portal, error) {
	s.failure, s.unfit = cmp.Or(s.failure, o.Err), cmp.Or(s.unfit, o.Unfit)
	switch {
	case s.failure == nil && s.unfit != nil:
		return nil, s.unfit
	case s.failure == nil: // They have ended.
		return s.retry()
	case s.drains == drainTries || !errors.Is(s.failure, ErrDraining) || sleep.For(s.ctx, engine.DrainPoll) != nil:
		return nil, s.failure
	}
	s.drains++
	s.job.Forgive()
	if s.dispatch.look(s.ctx) != nil {
		return nil, s.failure
	}
	return nil, nil
}

// retry handles a job whose actors seem to have ended. If one lives after all, as after a lost connection, the search
// restarts, and retry returns nil, nil. Otherwise all waiting jobs would go to that one. If the search then fails at
// once, retry returns the actor, so that its answer to the job says why.
func (s *search) retry() (*Portal, error) {
	isHopeless := time.Since(s.retriedAt) < time.Second || s.retries == drainTries
	p, err := s.find()
	if err != nil || isHopeless || s.dispatch.look(s.ctx) != nil {
		return p, err
	}
	s.retries, s.retriedAt = s.retries+1, time.Now()
	s.job.Forgive()
	return nil, nil
}

// find waits for an actor that may come back. All nodes that have one may be leaving the same silent broker, which
// takes them up to twice the LinkTimeout.
func (s *search) find() (*Portal, error) {
	n := s.dispatch.node
	for begun := time.Now(); ; {
		p, err := n.Find(s.ctx, s.dispatch.name)
		isLate := time.Since(begun) >= 2*n.cfg.LinkTimeout
		if !errors.Is(err, ErrUnreachable) || isLate || sleep.For(s.ctx, engine.DrainPoll) != nil {
			return p, err
		}
	}
}
