package discovery

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/identity"
)

// A search is the state of one Find or FindAll. Within a round, it verifies no actor twice, and none on a node
// that has failed to answer.
type search struct {
	client   *Client
	outdated atomic.Bool // an actor may have registered since a registrar was asked

	begun time.Time     // start of the search, from which its timeouts count
	pause time.Duration // delay before the next round
	tries int           // tries of each probe

	mu         sync.Mutex             // guards all below
	dead       map[identity.UUID]bool // actors and nodes to skip in this round
	doubt      error                  // set if the node of a candidate did not answer
	unverified []identity.UUID        // actors that are in dead only because the probe could not be sent
}

// Timing of a search.
const (
	// minSearchTimeout is how long a lookup waits for a silent node that no registrar has declared gone. The node
	// may be moving to another broker, or its machine may be busy. Contexts survive such a silence too.
	minSearchTimeout = 3 * time.Second
	// maxPause is the longest delay between two rounds of a search.
	maxPause = 200 * time.Millisecond
)

// searchTimeout returns minSearchTimeout, or more on a slow network. TCP retransmits a lost packet after about
// 1.5 round trips, doubles that delay with each further loss, and delivers nothing meanwhile. Four losses in a
// row thus take about 24 round trips. The result is at most a lease, after which the registrars decide.
func (c *Client) searchTimeout() time.Duration {
	return min(max(minSearchTimeout, 24*c.requester.RoundTrip()), nodeLease)
}

// newSearch starts a search. Its first round has the shortest pause and the fewest tries; shouldRetry raises both.
func (c *Client) newSearch() *search {
	return &search{client: c, begun: time.Now(), pause: retryDelay, tries: probeTries, dead: make(map[identity.UUID]bool)}
}

// mayBeReplaced reports whether to ask a registrar again at once, because the candidates were outdated and a new
// actor may have taken the name. It resets s.outdated, and returns false once the search is older than
// reconnectWait.
func (s *search) mayBeReplaced() bool {
	return s.outdated.Swap(false) && time.Since(s.begun) < reconnectWait
}

// shouldRetry reports whether to start another round after the last query ended with err. It retries at once if
// there may be a new actor. Until searchTimeout, it also retries after a pause if an actor may be alive on a
// silent node, if the registrar was in doubt, or if this node's connection may return. It does not wait for the
// connection if isKnown says that an actor is cached.
func (s *search) shouldRetry(ctx context.Context, err error, isKnown bool) bool {
	if ctx.Err() != nil || s.mayBeReplaced() {
		return ctx.Err() == nil
	}
	s.mu.Lock()
	isUncertain := s.doubt != nil || isDoubt(err)
	awaitsConnection := isOffline(err) && !isKnown
	again := (isUncertain || awaitsConnection) && time.Since(s.begun) < s.client.searchTimeout()
	// The next round probes all candidates again, because a silent node may answer by then.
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
	// A node that was silent may only be slow, so later probes wait longer. If ctx has ended, the next round fails at
	// once.
	s.pause, s.tries = min(2*s.pause, maxPause), maxProbeTries
	return true
}

// unanswered returns the error for an actor whose node does not answer.
func unanswered(e Entry) error {
	return &doubtError{fmt.Sprintf("node %v of actor %v does not answer", e.Actor.Node, e.Actor.UUID)}
}

// isOffline reports whether a query failed because this node's own connection is down.
func isOffline(err error) bool {
	_, ok := errors.AsType[*offlineError](err)
	return ok
}

// isDoubt reports whether err says that an actor was not found but may exist.
func isDoubt(err error) bool {
	_, ok := errors.AsType[*doubtError](err)
	return ok
}

// isDead reports whether the actor is to be skipped in this round, because it or its node has failed a check.
func (s *search) isDead(actor identity.ActorID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dead[actor.UUID] || s.dead[actor.Node.UUID]
}

// try verifies an actor, unless it is to be skipped. A silent node is not an error: it is recorded in s.doubt. An
// error means that the probe could not be sent.
func (s *search) try(ctx context.Context, e Entry) (lives bool, err error) {
	actor := e.Actor
	if s.isDead(actor) {
		return false, nil
	}
	lives, err = s.client.verify(ctx, e, s.tries)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case isPeerFailure(ctx, err):
		s.dead[actor.Node.UUID] = true
		s.doubt = unanswered(e)
		err = nil
	case err == nil && !lives:
		s.outdated.Store(true) // The actor has ended, so a new one may have taken its name.
	}
	s.dead[actor.UUID] = !lives
	if err != nil {
		s.unverified = append(s.unverified, actor.UUID)
	}
	return lives, err
}

// resetUnverified lets the search try the actors again whose probes could not be sent. It is called after a
// registrar has answered, which shows that the connection works.
func (s *search) resetUnverified() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, actor := range s.unverified {
		delete(s.dead, actor)
	}
	s.unverified = nil
}

// candidates calls [view.candidates] with the lock held.
func (s *search) candidates(name string, found []Entry) (good, doubtful []Entry) {
	s.client.lookups.mu.Lock()
	defer s.client.lookups.mu.Unlock()
	return s.client.lookups.view.candidates(time.Now(), name, found)
}

// first returns the first candidate that is alive. If there is none, an error means that some candidate could not
// be verified.
func (s *search) first(ctx context.Context, candidates []Entry) (id identity.ActorID, ok bool, err error) {
	for _, e := range candidates {
		lives, tryErr := s.try(ctx, e)
		if lives {
			return e.Actor, true, nil
		}
		if tryErr != nil {
			err = tryErr
		}
	}
	return id, false, err
}

// all returns all actors of that name, the newest first: those of this node, and others.
func (s *search) all(name string, others []Entry) []Entry {
	s.client.lookups.mu.Lock()
	defer s.client.lookups.mu.Unlock()
	return s.client.lookups.view.all(name, others)
}

// living verifies the candidates concurrently and returns the live ones. An error means that some candidate could not
// be verified. The actors that were verified are returned with it, in the order of candidates.
func (s *search) living(ctx context.Context, candidates []Entry) (actors []identity.ActorID, err error) {
	lives := make([]bool, len(candidates))
	var probes errgroup.Group
	probes.SetLimit(maxVerifies)
	for i, e := range candidates {
		probes.Go(func() (err error) {
			lives[i], err = s.try(ctx, e)
			return err
		})
	}
	err = probes.Wait()
	for i, e := range candidates {
		if lives[i] {
			actors = append(actors, e.Actor)
		}
	}
	return actors, err
}
