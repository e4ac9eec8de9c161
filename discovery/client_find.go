package discovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// verifiers is how many actors one FindAll verifies at a time.
const verifiers = 16

// Suspect reports that messages to a node do not arrive. Registrars probe the node at once. For the
// next 5 seconds, this client returns the node's actors only if no other actor has the name and the
// node answers a probe. Suspect never blocks.
func (c *Client) Suspect(node identity.UUID, why string) {
	c.lookups.mu.Lock()
	isNews := c.lookups.view.avoid(time.Now(), node, suspectFor, false)
	c.lookups.mu.Unlock()
	if isNews {
		c.report(node, identity.UUID{}, why)
	}
}

// IsGone reports whether registrars said within the last minute that a node has left or was evicted,
// and it was not heard since.
func (c *Client) IsGone(node identity.UUID) bool {
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	return c.lookups.view.avoided[node].gone
}

// report sends evidence to registrars. If it is lost, the next lookup finds it again.
func (c *Client) report(node, actor identity.UUID, why string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.post(c.subjects.evidence(), "", &message{Kind: kindEvidence, Node: node, Actor: actor, Why: Why{Reason: clip(why)}})
}

// Query returns the newest live actor with exactly that name, as far as this
// node knows. It asks no other node. Registrars keep what is known up to date. So Query asks one
// only if the name was not looked up lately or has changed since, and otherwise takes less than a
// microsecond. If no registrar answers, it returns what was known.
//
// The errors are those of [Client.Find].
func (c *Client) Query(ctx context.Context, name string) (identity.ActorID, error) {
	c.lookups.mu.Lock()
	id, ok := c.lookups.view.best(time.Now(), name)
	ok = ok && !c.lookups.ended
	c.lookups.mu.Unlock()
	if ok {
		return id, nil
	}
	id, err := c.queryFar(ctx, name)
	if err != nil {
		return identity.ActorID{}, fmt.Errorf("query %q: %w", name, err)
	}
	return id, nil
}

// QueryAll returns all live actors with exactly that name, the newest first, as far as this node
// knows. Like [Client.Query], it seldom asks a registrar. An actor may have ended since; see
// [Client.Verify].
func (c *Client) QueryAll(ctx context.Context, name string) ([]Entry, error) {
	if _, err := c.Query(ctx, name); err != nil {
		return nil, err
	}
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	return c.lookups.view.live(time.Now(), name), nil
}

// Verify reports whether an actor that [Client.QueryAll] has returned lives, in the same way as
// [Client.Find]. An error means that its node did not answer, or could not be asked.
func (c *Client) Verify(ctx context.Context, e Entry) (bool, error) {
	return c.verify(ctx, e, probeTries)
}

func (c *Client) queryFar(ctx context.Context, name string) (id identity.ActorID, err error) {
	if err = c.checkLookup(name); err != nil {
		return id, err
	}
	_, had := c.guess(name)
	_, _, err = c.consult(ctx, name)
	if id, ok := c.guess(name); ok {
		return id, nil
	}
	if (had || err != nil) && ctx.Err() == nil { // The short try was for a known actor that has gone since. It may have been replaced.
		_, err = c.ask(ctx, name, patient)
	}
	if id, ok := c.guess(name); ok {
		return id, nil
	}
	if err == nil {
		c.lookups.mu.Lock()
		err = c.lookups.view.doubt(name)
		c.lookups.mu.Unlock()
	}
	return id, nobody(ctx, err)
}

func (c *Client) guess(name string) (identity.ActorID, bool) {
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	return c.lookups.view.guess(time.Now(), name)
}

// checkLookup returns an error if the name is invalid or the client is closed.
func (c *Client) checkLookup(name string) error {
	if err := identity.CheckName(name); err != nil {
		return err
	}
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	if c.lookups.ended {
		return fault.ErrClosed
	}
	return nil
}

// nobody returns the error of a lookup that has found nobody. It is not certain that there is
// nobody if err is set or ctx is done.
func nobody(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return cmp.Or(err, fault.ErrNotFound)
}

// Find returns the newest live actor with exactly that name. It takes the candidates
// that [Client.Query] knows and verifies them: an actor lives if this node has a live context with
// it, or if its node confirms it now. If one is dead, Find reports that to the registrars
// and tries the next, so it never returns a dead actor.
//
// If there is no such actor, the error is [fault.ErrNotFound]. Only a registrar can say so. If no
// registrar answers and none of the known actors lives, or if the node of an actor does not answer,
// it is [fault.ErrUnreachable]. While this node has no connection, nobody can be asked. Then Find
// waits for it for a moment, and returns what [Client.Query] would.
func (c *Client) Find(ctx context.Context, name string) (identity.ActorID, error) {
	if id, ok := c.findNear(name); ok {
		return id, nil
	}
	id, err := c.findFar(ctx, name)
	if err != nil {
		return identity.ActorID{}, fmt.Errorf("find %q: %w", name, err)
	}
	return id, nil
}

// findNear is Find for names that need no question.
func (c *Client) findNear(name string) (identity.ActorID, bool) {
	c.lookups.mu.Lock()
	id, ok := c.lookups.view.best(time.Now(), name)
	ok = ok && !c.lookups.ended
	c.lookups.mu.Unlock()
	return id, ok && (id.Node.UUID == c.cfg.Node.UUID || c.isLinked(id))
}

func (c *Client) isLinked(actor identity.ActorID) bool {
	return c.cfg.Linked != nil && c.cfg.Linked(actor)
}

// findFar tries the actors that are known, then those that a registrar knows, and last those that
// seem to be dead.
func (c *Client) findFar(ctx context.Context, name string) (id identity.ActorID, err error) {
	if err = c.checkLookup(name); err != nil {
		return id, err
	}
	s := c.newSearch()
	_, had := c.guess(name)
	found, asked, err := c.consult(ctx, name)
	good, doubtful := s.candidates(name, found)
	if !asked || err != nil || had { // What was known may not be enough, so a registrar must say.
		s.outdated.Store(true)
		doubtful = nil
	}
	id, ok, why := s.first(ctx, slices.Concat(good, doubtful))
	for !ok {
		_, isKnown := c.guess(name) // Its node may have become suspect by now.
		away := err
		if err == nil && why != nil && c.wasAway() { // Its own connection was lost in between.
			away, isKnown = &awayError{why}, false
		}
		if !s.goesOn(ctx, away, isKnown) {
			break
		}
		if found, err = c.ask(ctx, name, patient); err == nil {
			s.retry()
		}
		good, doubtful = s.candidates(name, found)
		id, ok, why = s.first(ctx, slices.Concat(good, doubtful))
	}
	if !ok && isAway(err) && ctx.Err() == nil { // Nobody can be asked, so nothing speaks against those that are known.
		id, ok = c.guess(name)
	}
	if ok {
		return id, nil
	}
	return identity.ActorID{}, nobody(ctx, cmp.Or(err, why, s.doubt))
}

// A search is one Find or FindAll in progress. It verifies no actor twice, and none on a node that
// it has found dead.
type search struct {
	client   *Client
	outdated atomic.Bool // an actor may have registered since registrars were asked

	begun time.Time
	pause time.Duration // before the next round
	tries int           // of each probe

	mu     sync.Mutex             // guards all below
	dead   map[identity.UUID]bool // actors and nodes
	doubt  error                  // an actor's node does not answer; nil: all do
	missed []identity.UUID        // actors among the dead that could not be asked
}

// doubtWait is how long a lookup waits for a node that does not answer, as long as no registrar says
// that it is gone. It may be moving to another broker, or its machine is busy. Contexts survive such
// a silence as well.
const (
	doubtWait = 3 * time.Second
	maxPause  = 200 * time.Millisecond // between two rounds
)

// doubtFor returns doubtWait, or more if answers take long. TCP waits about one and a half round trips
// before it sends a lost packet again, twice as long after each further loss, and delivers nothing
// meanwhile. Four losses in a row take some 24 round trips. After a lease, registrars decide.
func (c *Client) doubtFor() time.Duration {
	return min(max(doubtWait, 24*time.Duration(c.line.roundTrip.Load())), lease)
}

func (c *Client) newSearch() *search {
	return &search{client: c, begun: time.Now(), pause: againAfter, tries: probeTries, dead: make(map[identity.UUID]bool)}
}

// mayBeReplaced reports whether to ask registrars again because an actor that they named has ended
// since. Another may have taken its place before.
func (s *search) mayBeReplaced() bool {
	return s.outdated.Swap(false) && time.Since(s.begun) < awayWait
}

// goesOn reports whether to ask registrars again, after asking them ended with err. There may be a
// new actor, one whose node does not answer may be alive, or this node's own connection may return.
// If an actor of that name is known, the last is not waited for.
func (s *search) goesOn(ctx context.Context, err error, isKnown bool) bool {
	if ctx.Err() != nil || s.mayBeReplaced() {
		return ctx.Err() == nil
	}
	s.mu.Lock()
	again := (s.doubt != nil || isDoubt(err) || isAway(err) && !isKnown) && time.Since(s.begun) < s.client.doubtFor()
	if again {
		s.doubt = nil
		clear(s.dead)
	}
	s.mu.Unlock()
	if !again {
		return false
	}
	select {
	case <-time.After(s.pause):
	case <-ctx.Done():
	}
	s.pause, s.tries = min(2*s.pause, maxPause), morePatient
	return true
}

// unanswered returns the doubt about an actor whose node does not answer.
func unanswered(e Entry) error {
	return &doubtError{fmt.Sprintf("node %v of actor %v does not answer", e.Actor.Node, e.Actor.UUID)}
}

func isAway(err error) bool {
	_, ok := errors.AsType[*awayError](err)
	return ok
}

func isDoubt(err error) bool {
	_, ok := errors.AsType[*doubtError](err)
	return ok
}

// isDead reports whether the actor or its node was found dead.
func (s *search) isDead(actor identity.ActorID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dead[actor.UUID] || s.dead[actor.Node.UUID]
}

// try verifies an actor. An error means that the question could not be asked.
func (s *search) try(ctx context.Context, e Entry) (lives bool, err error) {
	actor := e.Actor
	if s.isDead(actor) {
		return false, nil
	}
	lives, err = s.client.verify(ctx, e, s.tries)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case isSilent(ctx, err):
		s.dead[actor.Node.UUID] = true
		s.doubt = unanswered(e)
		err = nil
	case err == nil && !lives:
		s.outdated.Store(true)
	}
	s.dead[actor.UUID] = !lives
	if err != nil {
		s.missed = append(s.missed, actor.UUID)
	}
	return lives, err
}

// retry lets actors be asked again that could not be asked before. A registrar has answered since,
// so the connection works.
func (s *search) retry() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, actor := range s.missed {
		delete(s.dead, actor)
	}
	s.missed = nil
}

func (s *search) candidates(name string, found []Entry) (good, doubtful []Entry) {
	s.client.lookups.mu.Lock()
	defer s.client.lookups.mu.Unlock()
	return s.client.lookups.view.candidates(time.Now(), name, found)
}

// first returns the first candidate that is alive. An error means that one could not be asked.
func (s *search) first(ctx context.Context, candidates []Entry) (id identity.ActorID, ok bool, err error) {
	for _, e := range candidates {
		lives, why := s.try(ctx, e)
		if lives {
			return e.Actor, true, nil
		}
		if why != nil {
			err = why
		}
	}
	return id, false, err
}

// FindAll returns all live actors with exactly that name, the newest first, each once. It
// verifies them as [Client.Find] does, and always asks a registrar. Of the actors on other nodes it
// returns the newest that fit into 256 KiB, which are some 2000. It never returns an empty list
// without an error.
func (c *Client) FindAll(ctx context.Context, name string) ([]identity.ActorID, error) {
	actors, err := c.findAll(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("find all %q: %w", name, err)
	}
	return actors, nil
}

func (c *Client) findAll(ctx context.Context, name string) ([]identity.ActorID, error) {
	if err := c.checkLookup(name); err != nil {
		return nil, err
	}
	for s := c.newSearch(); ; {
		own := s.all(name, nil) // An actor that ends while registrars are asked may be replaced on another node.
		found, err := c.ask(ctx, name, patient)
		actors, why := s.living(ctx, s.all(name, slices.Concat(own, found)))
		if err == nil {
			err = why
		}
		switch {
		case ctx.Err() == nil && s.mayBeReplaced():
		case len(actors) > 0 && (err == nil || ctx.Err() == nil): // Otherwise some were not asked.
			return actors, nil
		case !s.goesOn(ctx, err, false):
			return nil, nobody(ctx, cmp.Or(err, s.doubt))
		}
	}
}

// all returns all actors of that name, the newest first: those of this node, and others.
func (s *search) all(name string, others []Entry) []Entry {
	s.client.lookups.mu.Lock()
	defer s.client.lookups.mu.Unlock()
	return s.client.lookups.view.all(name, others)
}

// living returns the candidates that are alive. An error means that one could not be asked.
func (s *search) living(ctx context.Context, candidates []Entry) (actors []identity.ActorID, err error) {
	lives := make([]bool, len(candidates))
	errs := make([]error, len(candidates))
	inParallel(verifiers, candidates, func(i int, e Entry) { lives[i], errs[i] = s.try(ctx, e) })
	for i, e := range candidates {
		if lives[i] {
			actors = append(actors, e.Actor)
		}
		err = cmp.Or(err, errs[i])
	}
	return actors, err
}

// has reports whether this node has the actor.
func (c *Client) has(actor identity.UUID) bool {
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	return c.lookups.view.at[actor] != nil && !c.lookups.ended
}

// verify reports whether the actor lives: because this node has a live context with it, or because
// its node says so. If the node is dead, the error is [fault.ErrUnreachable]. Any other error means
// that the question could not be asked.
func (c *Client) verify(ctx context.Context, e Entry, tries int) (bool, error) {
	actor := e.Actor
	if actor.Node.UUID == c.cfg.Node.UUID {
		return c.has(actor.UUID), nil
	}
	if c.isLinked(actor) {
		return true, nil
	}
	answer, err := c.line.probe(ctx, actor.Node.UUID, actor.UUID, tries)
	if isRefused(err) && c.isNew(e) {
		answer, err = c.askAgain(ctx, actor)
	}
	switch {
	case err == nil:
		c.lookups.mu.Lock()
		c.lookups.view.lives(actor.Node.UUID)
		if !answer.Has {
			c.lookups.view.denied(actor)
		}
		c.lookups.mu.Unlock()
		if !answer.Has {
			c.report(actor.Node.UUID, actor.UUID, "its node does not have it")
		}
		return answer.Has, nil
	case isSilent(ctx, err):
		c.Suspect(actor.Node.UUID, err.Error())
	}
	return false, err
}

// A broker that reports that nobody subscribes knows only what it has heard. News of a subscription
// at another broker takes a moment to arrive, longer over a new route. So for new actors and new
// clients, such a report is no evidence yet.
const (
	newFor      = 2 * time.Second        // how long an actor or a client is new
	propagation = 100 * time.Millisecond // how long to ask again then
	againAfter  = 10 * time.Millisecond
)

// isSilent reports whether err, with which a request ended, is evidence against the process that
// was asked. If ctx is done, it is not, even if the cause of ctx matches: work is often canceled
// because some other process cannot be reached.
func isSilent(ctx context.Context, err error) bool {
	return !isAway(err) && !isDoubt(err) && ctx.Err() == nil && errors.Is(err, fault.ErrUnreachable)
}

// isRefused reports whether nobody subscribed.
func isRefused(err error) bool {
	_, silent := errors.AsType[*noAnswerError](err)
	return errors.Is(err, fault.ErrUnreachable) && !silent
}

// isNew reports whether brokers may not know the actor or this client yet.
func (c *Client) isNew(e Entry) bool {
	return time.Since(e.Registered).Abs() < newFor || time.Since(c.began) < newFor
}

// askAgain repeats the question to an actor's node while nobody subscribes there, for propagation
// at most.
func (c *Client) askAgain(ctx context.Context, actor identity.ActorID) (answer *message, err error) {
	for last := time.Now().Add(propagation); ; {
		select {
		case <-time.After(againAfter):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		answer, err = c.line.probe(ctx, actor.Node.UUID, actor.UUID, probeTries)
		if !isRefused(err) || time.Now().After(last) {
			return answer, err
		}
	}
}
