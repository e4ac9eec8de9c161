package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster/internal/engine"
	"github.com/tandem-actors/tandem/cluster/internal/entity"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/sleep"
	"github.com/tandem-actors/tandem/internal/spread"
)

// Spread calls do with a live actor of that name that has room, and waits until one has. So actors
// on several nodes share the work. Of those with room, it takes the one to which this node has given
// the least.
//
// Pools have no room while all of their workers are busy. A job then waits on this node, and the
// first pool with a free worker gets it, also one that starts meanwhile. Other actors always have
// room. So do pools on nodes of the release before, but they get only jobs that have not begun to
// wait. The wait ends when ctx is done; [Config.OpenTimeout] does not count for it.
//
// As with [Node.Try], another actor is tried only if one refuses the work ([ErrBusy], [ErrDraining],
// [ErrNoEndpoint]) and nothing has run. The error is [ErrNotFound] if no actor has the name, and ErrBusy
// if no pool lets more jobs wait. If a node is about to start an actor that might do the work, an error
// about the name or the endpoint also matches [ErrStarting].
//
// If name is "entity:KIND:KEY" and a node has that kind, do gets the actor of that entity; see [Node.Entity].
func (n *Node) Spread(ctx context.Context, name string, do func(p *Portal) error) error {
	if route := entity.Parse(name); route != nil {
		isFound := false // After that, a NoHost may be the failure of do, which must not run again.
		err := n.follower(route).follow(ctx, func(p *Portal) error { isFound = true; return do(p) })
		if isFound || !errors.As(err, new(entity.NoHost)) {
			return err
		}
		if _, none := n.engine.Registry.Query(ctx, name); none != nil { // An ordinary actor may have such a name.
			return err
		}
	}
	isFound, err := n.spread(ctx, name, do)
	if !isFound && (errors.Is(err, ErrNotFound) || errors.Is(err, ErrNoEndpoint)) && n.isStarting(ctx, name) {
		return startingError{name, err}
	}
	return err
}

// spread implements Spread. isFound reports whether an actor has taken the work.
func (n *Node) spread(ctx context.Context, name string, do func(p *Portal) error) (isFound bool, err error) {
	s := search{ctx: ctx, node: n, name: name, since: time.Now(), queues: make(map[identity.UUID]*queueEntry), incoming: make(chan poolAnswer)}
	defer s.end()
	var done func()
	s.single, done = n.spreading.enter(n.engine.Self(ctx).UUID)
	defer done()
	if err := s.look(); err != nil {
		return false, err
	}
	if n.spreading.hasPass(s.loaded) { // After a refusal, the search asks as usual.
		if refused, err := s.attempt(new(attempt), n.Portal(s.entries[s.loaded].Actor), do); !refused {
			return true, err
		}
	}
	for {
		p, err := s.next()
		if err != nil {
			return false, err
		}
		a := new(attempt)
		refused, err := s.attempt(a, p, do)
		if !refused {
			return true, err
		}
		if p.Refused(err, ErrNoEndpoint) {
			s.wanted = a.missing()
		}
		s.refused(p, err)
	}
}

// attempt gives the job to p. If it fails, p may be gone, so the next job asks again.
func (s *search) attempt(a *attempt, p *Portal, do func(p *Portal) error) (refused bool, err error) {
	if refused, err = a.run(p, do); err != nil {
		s.node.spreading.setPass(s.since, p.id.UUID, 0)
	}
	return refused, err
}

// These are the timeouts of a search.
const (
	hurryAfter = 50 * time.Millisecond // for the first actor to answer, before others are asked too
	lookAgain  = time.Second           // between lookups, in case a registry update is lost
)

// queueTask is the endpoint of pools through which a search waits in their queues.
const queueTask = Task[spread.Ask, spread.Place, None, spread.Place, None](spread.Endpoint)

// A search looks for an actor that has room for one job. Package spread makes the decisions.
type search struct {
	ctx      context.Context // The ctx of Spread.
	node     *Node
	name     string
	since    time.Time
	seeker   spread.Seeker
	orders   []spread.Order // The seeker's latest orders, valid until its next step.
	answers  []poolAnswer   // Answers that are known without asking the actor.
	entries  map[identity.UUID]discovery.Entry
	queues   map[identity.UUID]*queueEntry // The queues that the search waits in, by actor.
	incoming chan poolAnswer               // Receives the answers of pools.
	failure  error                         // The refusal of the first actor.
	unfit    error                         // The first refusal for a missing endpoint. It is used if failure is nil.
	wanted   []string                      // The endpoints that the last such actor was asked for.
	notified bool                          // The function of [OnWaiting] has been called.
	drains   int                           // How often all actors were draining.
	single   bool                          // The caller had no other job when this one began.
	loaded   identity.UUID                 // The actor whose load includes this job.
	unload   func()                        // Removes the job from that load; nil before an actor is picked.

	// Queue positions by actor, or nil if the search is not waiting; see [Node.Waiting].
	places map[identity.UUID]spread.Place

	updates chan struct{} // Signaled when actors come or go; nil until follow is called.
	watch   sync.WaitGroup
	stop    context.CancelFunc // Ends the watch.
}

// A queueEntry is a search's place in the queue of one pool.
type queueEntry struct {
	actor identity.UUID
	left  context.Context // Done when the search has left the queue.
	leave context.CancelFunc
	side  *Parent[None, spread.Place, None] // Set before the first answer.
}

// A poolAnswer is an actor's answer to a search.
type poolAnswer struct {
	actor identity.UUID
	entry *queueEntry // nil if the actor was not asked.
	what  spread.Answer
	place spread.Place // If the search waits there.
	err   error
}

// look looks up the actors and passes them to the seeker. The first call also picks the actor to ask first.
func (s *search) look() error {
	meter := s.node.engine.Observer.Meter
	begun := meter.Now()
	entries, err := s.node.engine.Registry.QueryAll(s.ctx, s.name)
	meter.LookedUp(s.ctx, begun, err)
	if err != nil {
		return err
	}
	rand.Shuffle(len(entries), func(i, j int) { entries[i], entries[j] = entries[j], entries[i] })
	if s.unload == nil && len(entries) > 0 {
		var first int
		first, s.unload = s.node.spreading.pick(entries, s.node.engine.IsSilent)
		s.loaded = entries[first].Actor.UUID
		entries[0], entries[first] = entries[first], entries[0]
	}
	s.entries = make(map[identity.UUID]discovery.Entry, len(entries))
	ids := make([]identity.UUID, len(entries))
	for i, e := range entries {
		ids[i] = e.Actor.UUID
		s.entries[ids[i]] = e
	}
	s.orders = s.seeker.SetActors(ids)
	return nil
}

// next returns the actor that gets the job.
func (s *search) next() (*Portal, error) {
	timer := time.NewTimer(hurryAfter)
	defer timer.Stop()
	for hurried := false; ; {
		if p, err := s.runOrders(); p != nil || err != nil {
			return p, err
		}
		if len(s.answers) > 0 {
			h := s.answers[0]
			s.answers = s.answers[1:]
			s.receive(h)
			continue
		}
		if s.places != nil && (hurried || s.seeker.IsWaiting()) {
			s.notifyWaiting()
		}
		select {
		case h := <-s.incoming:
			s.receive(h)
		case <-s.updates:
			_ = s.look() // After an error, the search goes on with the actors that it knows.
		case <-timer.C:
			timer.Reset(lookAgain)
			if hurried {
				_ = s.look() // As above, an error leaves the known actors.
				continue
			}
			hurried = true
			s.follow()
			s.orders = s.seeker.AskAll()
		case <-s.ctx.Done():
			return nil, context.Cause(s.ctx)
		}
	}
}

// runOrders carries out the seeker's orders. If one of them ends the search, runOrders returns its result.
func (s *search) runOrders() (*Portal, error) {
	orders := s.orders
	s.orders = nil
	for _, o := range orders {
		switch o.Act {
		case spread.Join:
			s.enqueue(o.Actor)
		case spread.Leave:
			s.leave(o.Actor)
		case spread.Use: // Use and Fail are always the last order.
			return s.use(o.Actor), nil
		case spread.Fail:
			return s.fail()
		}
	}
	return nil, nil
}

// enqueue joins the queue of an actor, unless the actor is known to have none.
func (s *search) enqueue(actor identity.UUID) {
	l := &queueEntry{actor: actor}
	l.left, l.leave = context.WithCancel(context.Background())
	p, ask := s.node.Portal(s.entries[actor].Actor), spread.Ask{Lines: s.seeker.Lines(), Waited: time.Since(s.since), Single: s.single}
	switch {
	case s.node.spreading.isPlain(actor):
		s.answers = append(s.answers, poolAnswer{actor: actor, what: spread.Plain})
	case s.node.spreading.begin(func() { s.wait(l, p, ask) }):
		s.queues[actor] = l
		return
	default: // The node is closed.
		s.answers = append(s.answers, poolAnswer{actor: actor, what: spread.Gone})
	}
	l.leave()
}

// wait stays in a pool's queue until the search leaves it, or the job has reached the pool. Leaving is not a
// cancel, and the node does not wait for it, because p may be frozen.
func (s *search) wait(l *queueEntry, p *Portal, a spread.Ask) {
	var place spread.Place
	report := func(what spread.Answer, err error) {
		select {
		case s.incoming <- poolAnswer{l.actor, l, what, place, err}:
		case <-l.left.Done():
		}
	}
	_, err := queueTask.Open(context.WithoutCancel(s.ctx), p, a, func(_ context.Context, c *Parent[None, spread.Place, None], first spread.Place) error {
		l.side, place = c, first
		if !place.Called {
			report(spread.Waits, nil)
			for _, err := range c.All(l.left) {
				place.Called = err == nil
				break
			}
		}
		if place.Called {
			report(spread.Called, nil)
		}
		for range c.All(l.left) { // The pool ends the stream when the job has arrived.
		}
		return nil
	})
	switch {
	// The job itself shows whether the pool is gone, and the search reads no answers while the job runs.
	case place.Called:
	case p.Refused(err, ErrNoEndpoint):
		s.node.spreading.setPlain(l.actor)
		report(spread.Plain, nil)
	case p.Refused(err, ErrBusy):
		report(spread.Full, err)
	default:
		report(spread.Gone, err)
	}
}

// leave leaves the queue of an actor, if the search is in it.
func (s *search) leave(actor identity.UUID) {
	if l := s.queues[actor]; l != nil {
		l.leave()
		delete(s.queues, actor)
	}
}

// receive passes an actor's answer to the seeker.
func (s *search) receive(h poolAnswer) {
	if s.queues[h.actor] != h.entry { // The search has left that queue.
		return
	}
	if h.what == spread.Waits && h.place.Lacks(s.wants()) { // It would refuse the job, after the wait.
		h.what = spread.Unfit
		s.unfit = cmp.Or(s.unfit, fmt.Errorf("%w: actor %q declares %q, not %q", ErrNoEndpoint, s.name, strings.Split(h.place.Endpoints, "\n"), s.wants()[0]))
	}
	switch _, isCanceled := errors.AsType[*Canceled](h.err); h.what {
	case spread.Waits:
		s.node.spreading.wait(s, h.actor, h.place)
		s.follow()
	case spread.Called:
		s.node.spreading.setPass(s.since, h.actor, h.place.Pass)
	default:
		s.leave(h.actor)
		if isCanceled || errors.Is(h.err, ErrBusy) || errors.Is(h.err, ErrDraining) {
			s.failure = cmp.Or(s.failure, h.err)
		}
	}
	s.orders = s.seeker.Receive(h.actor, h.what)
}

// wants returns the endpoints of which the job needs one, as far as they are known.
func (s *search) wants() []string {
	if endpoint, ok := s.ctx.Value(spread.WantedKey{}).(string); ok {
		return []string{endpoint}
	}
	return s.wanted
}

// follow watches the name, so that the job also waits for actors that come later.
func (s *search) follow() {
	if s.updates != nil {
		return
	}
	s.updates = make(chan struct{}, 1)
	var ctx context.Context
	ctx, s.stop = context.WithCancel(s.ctx)
	changes, err := s.node.engine.Registry.Watch(ctx, s.name)
	if err != nil { // The name has been found, so it is valid.
		return
	}
	s.watch.Go(func() {
		for range changes {
			select {
			case s.updates <- struct{}{}:
			default: // A signal is already pending.
			}
		}
	})
}

// use leaves all other queues and returns a portal to the actor. It returns nil if the actor has ended.
func (s *search) use(actor identity.UUID) *Portal {
	for other := range s.queues {
		if other != actor {
			s.leave(other)
		}
	}
	e := s.entries[actor]
	if l := s.queues[actor]; l == nil {
		if lives, _ := s.node.engine.Registry.Verify(s.ctx, e); !lives {
			s.answers = append(s.answers, poolAnswer{actor: actor, what: spread.Gone})
			return nil
		}
	} else if !s.single {
		_ = l.side.Send(s.ctx, None{}) // It fails only if the pool is gone. Then the job fails, too.
	}
	if s.places != nil {
		s.node.spreading.stopWaiting(s)
	}
	if s.loaded != actor {
		s.unload()
		s.loaded, s.unload = actor, s.node.spreading.add(actor)
	}
	return s.node.Portal(e.Actor)
}

// refused looks for another actor after p has refused the job.
func (s *search) refused(p *Portal, err error) {
	s.leave(p.id.UUID)
	what := spread.Full
	switch {
	case p.Refused(err, ErrNoEndpoint):
		s.unfit, what, err = cmp.Or(s.unfit, err), spread.Unfit, nil
	case p.Refused(err, ErrDraining):
		what = spread.Gone
	}
	s.failure = cmp.Or(s.failure, err)
	s.orders = s.seeker.Receive(p.id.UUID, what)
}

// fail handles a search that has no actor left. If the actors were only draining, others may replace them, so it
// restarts the search and returns nil, nil, up to drainTries times.
func (s *search) fail() (*Portal, error) {
	switch {
	case s.failure == nil && s.unfit != nil:
		return nil, s.unfit
	case s.failure == nil: // They have ended.
		return s.find()
	case s.drains == drainTries || !errors.Is(s.failure, ErrDraining) || sleep.For(s.ctx, engine.DrainPoll) != nil:
		return nil, s.failure
	}
	s.drains++
	s.seeker = spread.Seeker{}
	if s.look() != nil {
		return nil, s.failure
	}
	return nil, nil
}

// find waits for an actor that may come back. All nodes that have one may be leaving the same silent broker, which
// takes them up to twice the LinkTimeout.
func (s *search) find() (*Portal, error) {
	for begun := time.Now(); ; {
		p, err := s.node.Find(s.ctx, s.name)
		isLate := time.Since(begun) >= 2*s.node.cfg.LinkTimeout
		if !errors.Is(err, ErrUnreachable) || isLate || sleep.For(s.ctx, engine.DrainPoll) != nil {
			return p, err
		}
	}
}

// end leaves all queues, and releases the search's load and watch.
func (s *search) end() {
	if s.places != nil {
		s.node.spreading.stopWaiting(s)
	}
	for actor := range s.queues {
		s.leave(actor)
	}
	if s.unload != nil {
		s.unload()
	}
	if s.stop != nil {
		s.stop()
	}
	s.watch.Wait()
}
