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
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/node/spread"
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
// [ErrNoEndpoint]) and nothing has run. The error is [ErrNotFound] if nobody has the name, and ErrBusy if
// no pool lets more jobs wait. If a node is about to start an actor that might do the work, an error
// about the name or the endpoint also matches [ErrStarting].
func (n *Node) Spread(ctx context.Context, name string, do func(p *Portal) error) error {
	isFound, err := n.spread(ctx, name, do)
	if !isFound && (errors.Is(err, ErrNotFound) || errors.Is(err, ErrNoEndpoint)) && n.isStarting(ctx, name) {
		return startingError{name, err}
	}
	return err
}

// spread is Spread. isFound says whether an actor has taken the work.
func (n *Node) spread(ctx context.Context, name string, do func(p *Portal) error) (isFound bool, err error) {
	s := search{ctx: ctx, node: n, name: name, since: time.Now(), lines: make(map[identity.UUID]*line), heard: make(chan heard)}
	defer s.end()
	var done func()
	s.single, done = n.given.enter(n.engine.Self(ctx).UUID)
	defer done()
	if err := s.look(); err != nil {
		return false, err
	}
	for {
		p, err := s.next()
		if err != nil {
			return false, err
		}
		a := new(attempt)
		refused, err := a.run(p, do)
		if !refused {
			return true, err
		}
		if p.Refused(err, ErrNoEndpoint) {
			s.wanted = a.missing()
		}
		s.refused(p, err)
	}
}

// How long a search waits.
const (
	hurryAfter = 50 * time.Millisecond // For the first actor, until others are asked, too.
	lookAgain  = time.Second           // Until it checks which actors there are, should news be lost.
)

// inLine is the endpoint of pools at which a search stands in line.
const inLine = Task[spread.Ask, spread.Place, None, spread.Place, None](spread.Endpoint)

// A search looks for an actor that has room for one job. Package spread makes the decisions.
type search struct {
	ctx     context.Context //nolint:containedctx // Of the Spread that the search is.
	node    *Node
	name    string
	since   time.Time
	seeker  spread.Seeker
	orders  []spread.Order // Of the seeker. They are valid until its next step.
	answers []heard        // Those that needed no question.
	entries map[identity.UUID]discovery.Entry
	lines   map[identity.UUID]*line // Where the search stands in line, by actor.
	heard   chan heard              // What pools answer.
	failure error                   // The refusal of the first actor.
	unfit   error                   // That of the first one that lacks the endpoint. It counts if there is no other.
	wanted  []string                // The endpoints that the last such actor was asked for.
	told    bool                    // See [OnWaiting].
	drains  int                     // How often all actors were draining.
	single  bool                    // The caller had no other job when this one began.
	loaded  identity.UUID           // The actor that counts as having the job.
	unload  func()                  // Ends that. nil: none has it.

	places map[identity.UUID]spread.Place // In lines, by actor; see [Node.Waiting]. nil: it does not wait.

	news  chan struct{} // Gets a token when actors come or go. nil: nobody watches yet.
	watch sync.WaitGroup
	stop  context.CancelFunc // Ends the watch.
}

// A line is a place in the line of one pool.
type line struct {
	actor identity.UUID
	left  context.Context //nolint:containedctx // Done when the search has left the line.
	leave context.CancelFunc
	side  *Parent[None, spread.Place, None] // Set before the first answer.
}

// heard is what an actor has answered.
type heard struct {
	actor identity.UUID
	line  *line // nil: the actor was not asked.
	what  spread.Answer
	place spread.Place // If the search waits there.
	err   error
}

// look finds out which actors there are. It chooses the first one to ask.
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
		first, s.unload = s.node.given.pick(entries, s.node.engine.IsSilent)
		s.loaded = entries[first].Actor.UUID
		entries[0], entries[first] = entries[first], entries[0]
	}
	s.entries = make(map[identity.UUID]discovery.Entry, len(entries))
	ids := make([]identity.UUID, len(entries))
	for i, e := range entries {
		ids[i] = e.Actor.UUID
		s.entries[ids[i]] = e
	}
	s.orders = s.seeker.Know(ids)
	return nil
}

// next returns the actor that gets the job.
func (s *search) next() (*Portal, error) {
	timer := time.NewTimer(hurryAfter)
	defer timer.Stop()
	for hurried := false; ; {
		if p, err := s.obey(); p != nil || err != nil {
			return p, err
		}
		if len(s.answers) > 0 {
			h := s.answers[0]
			s.answers = s.answers[1:]
			s.hear(h)
			continue
		}
		if s.places != nil && (hurried || s.seeker.IsWaiting()) {
			s.tell()
		}
		select {
		case h := <-s.heard:
			s.hear(h)
		case <-s.news:
			_ = s.look() // Whoever has answered before is still there.
		case <-timer.C:
			timer.Reset(lookAgain)
			if hurried {
				_ = s.look() // Likewise.
				continue
			}
			hurried = true
			s.follow()
			s.orders = s.seeker.Hurry()
		case <-s.ctx.Done():
			return nil, context.Cause(s.ctx)
		}
	}
}

// obey carries out the orders. If one of them ends the search, obey returns its result.
func (s *search) obey() (*Portal, error) {
	orders := s.orders
	s.orders = nil
	for _, o := range orders {
		switch o.Act {
		case spread.Stand:
			s.stand(o.Actor)
		case spread.Leave:
			s.leave(o.Actor)
		case spread.Use: // The last one.
			return s.use(o.Actor), nil
		case spread.Fail: // Likewise.
			return s.fail()
		}
	}
	return nil, nil
}

// stand stands in line at an actor, unless it is known to have no line.
func (s *search) stand(actor identity.UUID) {
	l := &line{actor: actor}
	l.left, l.leave = context.WithCancel(context.Background())
	p, ask := s.node.Portal(s.entries[actor].Actor), spread.Ask{Lines: s.seeker.Lines(), Waited: time.Since(s.since), Single: s.single}
	switch {
	case s.node.given.isPlain(actor):
		s.answers = append(s.answers, heard{actor: actor, what: spread.Plain})
	case s.node.given.begin(func() { s.wait(l, p, ask) }):
		s.lines[actor] = l
		return
	default: // The node is closed.
		s.answers = append(s.answers, heard{actor: actor, what: spread.Gone})
	}
	l.leave()
}

// wait stands in line until the search leaves it, or the job has come. Leaving is no cancel, and the
// node does not wait for it: p may be frozen.
func (s *search) wait(l *line, p *Portal, a spread.Ask) {
	var place spread.Place
	tell := func(what spread.Answer, err error) {
		select {
		case s.heard <- heard{l.actor, l, what, place, err}:
		case <-l.left.Done():
		}
	}
	_, err := inLine.Open(context.WithoutCancel(s.ctx), p, a, func(_ context.Context, c *Parent[None, spread.Place, None], first spread.Place) error {
		l.side, place = c, first
		if !place.Called {
			tell(spread.Waits, nil)
			for _, err := range c.All(l.left) {
				place.Called = err == nil
				break
			}
		}
		if place.Called {
			tell(spread.Called, nil)
		}
		for range c.All(l.left) { // The pool ends it when the job has come.
		}
		return nil
	})
	switch {
	case place.Called: // Whether the pool is gone is told by the job, and nobody hears more while that runs.
	case p.Refused(err, ErrNoEndpoint):
		s.node.given.setPlain(l.actor)
		tell(spread.Plain, nil)
	case p.Refused(err, ErrBusy):
		tell(spread.Full, err)
	default:
		tell(spread.Gone, err)
	}
}

// leave leaves the line at an actor, if the search stands there.
func (s *search) leave(actor identity.UUID) {
	if l := s.lines[actor]; l != nil {
		l.leave()
		delete(s.lines, actor)
	}
}

// hear tells the seeker what an actor has answered.
func (s *search) hear(h heard) {
	if s.lines[h.actor] != h.line { // The search has left that line.
		return
	}
	if h.what == spread.Waits && h.place.Lacks(s.wants()) { // It would refuse the job, after the wait.
		h.what = spread.Unfit
		s.unfit = cmp.Or(s.unfit, fmt.Errorf("%w: actor %q declares %q, not %q", ErrNoEndpoint, s.name, strings.Split(h.place.Endpoints, "\n"), s.wants()[0]))
	}
	switch _, isCanceled := errors.AsType[*Canceled](h.err); h.what {
	case spread.Waits:
		s.node.given.wait(s, h.actor, h.place)
		s.follow()
	case spread.Called:
	default:
		s.leave(h.actor)
		if isCanceled || errors.Is(h.err, ErrBusy) || errors.Is(h.err, ErrDraining) {
			s.failure = cmp.Or(s.failure, h.err)
		}
	}
	s.orders = s.seeker.Hear(h.actor, h.what)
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
	if s.news != nil {
		return
	}
	s.news = make(chan struct{}, 1)
	var ctx context.Context
	ctx, s.stop = context.WithCancel(s.ctx)
	changes, err := s.node.engine.Registry.Watch(ctx, s.name)
	if err != nil { // The name has been found, so it is valid.
		return
	}
	s.watch.Go(func() {
		for range changes {
			select {
			case s.news <- struct{}{}:
			default: // The last token is still there.
			}
		}
	})
}

// use returns the actor, after the search has left all other lines. It returns nil if the actor has
// ended.
func (s *search) use(actor identity.UUID) *Portal {
	for other := range s.lines {
		if other != actor {
			s.leave(other)
		}
	}
	e := s.entries[actor]
	if l := s.lines[actor]; l == nil {
		if lives, _ := s.node.engine.Registry.Verify(s.ctx, e); !lives {
			s.answers = append(s.answers, heard{actor: actor, what: spread.Gone})
			return nil
		}
	} else if !s.single {
		_ = l.side.Send(s.ctx, None{}) // It fails only if the pool is gone. Then the job fails, too.
	}
	if s.places != nil {
		s.node.given.goOn(s)
	}
	if s.loaded != actor {
		s.unload()
		s.loaded, s.unload = actor, s.node.given.add(actor)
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
	s.orders = s.seeker.Hear(p.id.UUID, what)
}

// fail returns the error of a search that no actor is left for. If they were only draining, others
// may take their place.
func (s *search) fail() (*Portal, error) {
	switch {
	case s.failure == nil && s.unfit != nil:
		return nil, s.unfit
	case s.failure == nil: // They have ended.
		return s.node.Find(s.ctx, s.name) // It also waits for actors that may come back.
	case s.drains == drainTries || !errors.Is(s.failure, ErrDraining) || !wait(s.ctx, engine.DrainPoll):
		return nil, s.failure
	}
	s.drains++
	s.seeker = spread.Seeker{}
	if s.look() != nil {
		return nil, s.failure
	}
	return nil, nil
}

// end leaves all lines.
func (s *search) end() {
	if s.places != nil {
		s.node.given.goOn(s)
	}
	for actor := range s.lines {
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
