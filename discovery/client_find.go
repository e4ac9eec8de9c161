package discovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// maxVerifies limits the actors that one FindAll verifies concurrently.
const maxVerifies = 16

// Suspect reports that messages to a node do not arrive. Registrars probe the node at once. For the
// next 5 seconds, this client returns the node's actors only if no other actor has the name and the
// node answers a probe. Suspect never blocks.
func (c *Client) Suspect(node identity.UUID, why string) {
	c.lookups.mu.Lock()
	isNew := c.lookups.view.avoid(time.Now(), node, avoidSuspectFor, false)
	c.lookups.mu.Unlock()
	// A node that is avoided already is not reported again, so that many failing calls cause one report.
	if isNew {
		c.report(node, identity.UUID{}, why)
	}
}

// IsGone reports whether registrars have said within the last minute that a node left or was evicted, and the
// node has not been heard since.
func (c *Client) IsGone(node identity.UUID) bool {
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	return c.lookups.view.avoided[node].gone
}

// report tells the registrars that a node does not answer or, if actor is set, does not have that actor. If the
// report is lost, the next lookup repeats it.
func (c *Client) report(node, actor identity.UUID, why string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.enqueue(c.subjects.Evidence(), "", &message{Kind: kindEvidence, Node: node, Actor: actor, Why: Why{Reason: clip(why)}})
}

// Query returns the newest live actor with exactly that name, according to this node's cache. It does not contact
// the actor's node. Registrars keep the cache up to date, so Query asks one only if the name was not looked up
// recently, or if changes may have been lost. Otherwise it takes less than a microsecond. If no registrar answers,
// Query returns the cached actor.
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
	id, err := c.querySlow(ctx, name)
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

// Verify reports whether an actor from [Client.QueryAll] is alive, checking it as [Client.Find] does. An error
// means that its node did not answer, or that the probe could not be sent.
func (c *Client) Verify(ctx context.Context, e Entry) (bool, error) {
	return c.verify(ctx, e, probeTries)
}

// querySlow is the part of Query that asks a registrar, for a name without a fresh cache entry. It takes the result
// from the cache, which combines the answer with local actors and avoided nodes.
func (c *Client) querySlow(ctx context.Context, name string) (id identity.ActorID, err error) {
	if err = c.checkLookup(name); err != nil {
		return id, err
	}
	_, wasCached := c.cached(name)
	_, _, err = c.lookup(ctx, name)
	if id, ok := c.cached(name); ok {
		return id, nil
	}
	// The first query failed, or the cached actor is gone and may have been replaced. Ask again with the full
	// timeout.
	if (wasCached || err != nil) && ctx.Err() == nil {
		_, err = c.fetch(ctx, name, longTimeout)
	}
	if id, ok := c.cached(name); ok {
		return id, nil
	}
	// A registrar has answered. If it knows an actor on an avoided node, "not found" would be wrong.
	if err == nil {
		c.lookups.mu.Lock()
		err = c.lookups.view.doubt(name)
		c.lookups.mu.Unlock()
	}
	return id, lookupError(ctx, err)
}

// cached returns the newest actor that is not avoided, even if the cache is stale.
func (c *Client) cached(name string) (identity.ActorID, bool) {
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	return c.lookups.view.cached(time.Now(), name)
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

// lookupError returns the error of a lookup that found no actor. That is ErrNotFound, unless the lookup failed
// with err or was canceled.
func lookupError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return cmp.Or(err, fault.ErrNotFound)
}

// Find returns the newest live actor with exactly that name. It verifies the candidates that [Client.Query]
// knows: an actor is alive if this node has a live context with it, or if its node confirms it now. Find reports
// a dead candidate to the registrars and tries the next, so it does not return a dead actor.
//
// If there is no such actor, the error is [fault.ErrNotFound]. Only a registrar can establish that. The error is
// [fault.ErrUnreachable] if no registrar answers and no known actor is alive, or if the node of an actor does not
// answer. While this node has no connection, Find cannot verify anything. It then waits briefly for the
// connection, and returns what [Client.Query] would.
func (c *Client) Find(ctx context.Context, name string) (identity.ActorID, error) {
	if id, ok := c.findFast(name); ok {
		return id, nil
	}
	id, err := c.findSlow(ctx, name)
	if err != nil {
		return identity.ActorID{}, fmt.Errorf("find %q: %w", name, err)
	}
	return id, nil
}

// findFast is the part of Find that needs no network: the cache is fresh, and its newest actor is local or
// linked.
func (c *Client) findFast(name string) (identity.ActorID, bool) {
	c.lookups.mu.Lock()
	id, ok := c.lookups.view.best(time.Now(), name)
	ok = ok && !c.lookups.ended
	c.lookups.mu.Unlock()
	return id, ok && (id.Node.UUID == c.cfg.Node.UUID || c.isLinked(id))
}

// isLinked reports whether a live context proves that the actor is alive; see ClientConfig.Linked.
func (c *Client) isLinked(actor identity.ActorID) bool {
	return c.cfg.Linked != nil && c.cfg.Linked(actor)
}

// findSlow is the part of Find that uses the network. It tries the cached actors, then those that a registrar
// returns, and last those on avoided nodes. It repeats that for as long as search.shouldRetry allows.
func (c *Client) findSlow(ctx context.Context, name string) (id identity.ActorID, err error) {
	if err = c.checkLookup(name); err != nil {
		return id, err
	}
	// The first round uses the cache if it can. Later rounds always ask a registrar.
	s := c.newSearch()
	_, wasCached := c.cached(name)
	found, asked, err := c.lookup(ctx, name)
	good, doubtful := s.candidates(name, found)
	// The candidates may be stale. If none is alive, ask a registrar before trying the doubtful ones.
	if !asked || err != nil || wasCached {
		s.outdated.Store(true)
		doubtful = nil
	}
	// From here on, err is the error of the last query, and verifyErr that of a probe that could not be sent.
	id, ok, verifyErr := s.first(ctx, slices.Concat(good, doubtful))
	for !ok {
		_, isKnown := c.cached(name) // Its node may have become suspect by now.
		retryErr := err
		onlyProbeFailed := err == nil && verifyErr != nil
		// This node lost its connection between the query and the probe. Clearing isKnown makes shouldRetry wait for
		// the connection, although an actor is cached.
		if errors.Is(verifyErr, errSilentBus) || onlyProbeFailed && c.wasOffline() {
			retryErr, isKnown = &offlineError{verifyErr}, false
		}
		if !s.shouldRetry(ctx, retryErr, isKnown) {
			break
		}
		if found, err = c.fetch(ctx, name, longTimeout); err == nil {
			s.resetUnverified()
		}
		good, doubtful = s.candidates(name, found)
		id, ok, verifyErr = s.first(ctx, slices.Concat(good, doubtful))
	}
	if !ok && isOffline(err) && ctx.Err() == nil { // Without a connection nothing can be verified, so trust the cache.
		id, ok = c.cached(name)
	}
	if ok {
		return id, nil
	}
	return identity.ActorID{}, lookupError(ctx, cmp.Or(err, verifyErr, s.doubt))
}

// FindAll returns all live actors with exactly that name, the newest first, without duplicates. It always asks a
// registrar, and verifies the actors as [Client.Find] does. Of the actors on other nodes, it returns the newest
// 65,536. It never returns an empty list without an error.
func (c *Client) FindAll(ctx context.Context, name string) ([]identity.ActorID, error) {
	actors, err := c.findAll(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("find all %q: %w", name, err)
	}
	return actors, nil
}

// findAll asks a registrar for the actors with a name, adds those of this node, and returns the ones that are
// alive. It repeats that while the search allows another try.
func (c *Client) findAll(ctx context.Context, name string) ([]identity.ActorID, error) {
	if err := c.checkLookup(name); err != nil {
		return nil, err
	}
	for s := c.newSearch(); ; {
		// Take the local actors first. If one ends during the query, verifying it fails and causes another round,
		// which finds its replacement on another node.
		own := s.all(name, nil)
		found, err := c.fetch(ctx, name, longTimeout)
		actors, verifyErr := s.living(ctx, s.all(name, slices.Concat(own, found)))
		if err == nil {
			err = verifyErr
		}
		if ctx.Err() == nil && s.mayBeReplaced() { // An actor had ended, so ask again at once for its successor.
			continue
		}
		switch {
		case len(actors) > 0 && (err == nil || ctx.Err() == nil): // A list that ctx cut short is not returned.
			return actors, nil
		case !s.shouldRetry(ctx, err, false):
			return nil, lookupError(ctx, cmp.Or(err, s.doubt))
		}
	}
}

// has reports whether this node has the actor. It reads the view, so it also knows the actors of a draining node. A
// closed client has none.
func (c *Client) has(actor identity.UUID) bool {
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	return c.lookups.view.ownByID[actor] != nil && !c.lookups.ended
}

// verify reports whether the actor is alive, which a live context with it or its node's answer proves. It updates the
// cache and tells the registrars about a failure. If the node does not answer, the error is [fault.ErrUnreachable].
// Any other error means that the probe could not be sent. tries is how often the probe is sent before the node counts
// as silent.
func (c *Client) verify(ctx context.Context, e Entry, tries int) (bool, error) {
	actor := e.Actor
	if actor.Node.UUID == c.cfg.Node.UUID {
		return c.has(actor.UUID), nil
	}
	if c.isLinked(actor) {
		return true, nil
	}
	answer, err := c.requester.Probe(ctx, actor.Node.UUID, actor.UUID, tries)
	// The node's subscription may not have reached this broker yet; see newFor.
	if isRefused(err) && c.isNew(e) {
		answer, err = c.retryProbe(ctx, actor)
	}
	switch {
	case err == nil:
		c.lookups.mu.Lock()
		c.lookups.view.markAlive(actor.Node.UUID)
		if !answer.Has {
			c.lookups.view.removeMissing(actor)
		}
		c.lookups.mu.Unlock()
		if !answer.Has {
			c.report(actor.Node.UUID, actor.UUID, "its node does not have it")
		}
		return answer.Has, nil
	case isPeerFailure(ctx, err):
		c.Suspect(actor.Node.UUID, err.Error())
	}
	return false, err
}

// A broker's report that a subject has no subscriber may be out of date: a subscription at another broker takes a
// moment to propagate, and longer over a new route. For new actors and new clients, such a report is therefore
// not yet evidence of a failure.
const (
	newFor          = 2 * time.Second        // how long an actor or a client counts as new
	propagationWait = 100 * time.Millisecond // how long a refused probe is repeated in that case
	retryDelay      = 10 * time.Millisecond  // delay between the repeats
)

// isPeerFailure reports whether the error of a request is evidence that the peer has failed. It is not if ctx is
// done, even if the cause of ctx matches: work is often canceled because some other process is unreachable.
func isPeerFailure(ctx context.Context, err error) bool {
	isInconclusive := isOffline(err) || isDoubt(err) || ctx.Err() != nil
	return !isInconclusive && errors.Is(err, fault.ErrUnreachable)
}

// isNew reports whether brokers may not know the actor or this client yet. e.Registered comes from another machine's
// clock, so it may lie in the future.
func (c *Client) isNew(e Entry) bool {
	return time.Since(e.Registered).Abs() < newFor || time.Since(c.started) < newFor
}

// retryProbe repeats the probe of an actor's node while its subject has no subscriber, for up to propagationWait.
func (c *Client) retryProbe(ctx context.Context, actor identity.ActorID) (answer *message, err error) {
	for last := time.Now().Add(propagationWait); ; {
		select {
		case <-time.After(retryDelay):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		answer, err = c.requester.Probe(ctx, actor.Node.UUID, actor.UUID, probeTries)
		if !isRefused(err) || time.Now().After(last) {
			return answer, err
		}
	}
}
