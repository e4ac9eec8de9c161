package entity

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
)

// cycleCheck is how long a caller waits for a start before it looks for a cycle. If there is none yet, it asks again with
// the turns that wait for it by then. So it also finds starts that have begun separately and wait for each other.
const cycleCheck = time.Second

// stillStarting is the answer after cycleCheck. The router asks again at once, so as not to miss the result.
const stillStarting = "it is still starting"

// A start is what the callers of an entity wait for until it is up.
type start struct {
	route    *Route
	wants    []string      // The endpoints of which its first caller needs one. It may be empty.
	isUnfit  bool          // Serve has returned none of them.
	isNeeded bool          // The node drains, and its work needs the entity.
	tag      *mailbox.Turn // Is in the chain of each call that Serve makes.
	canceled chan struct{} // Closed if the nursery is canceled first.
	done     chan struct{}
	answer   answer // Set before done is closed.

	hasFailed atomic.Bool // The answer is a failure, and neither a refusal nor a cancel.

	mu      sync.Mutex // Guards waiters.
	waiters []string   // The chains of the callers that have one.
}

func newStart(e *entity, r *Route, wants []string, isNeeded bool) *start {
	return &start{
		route: r, wants: wants, isNeeded: isNeeded, tag: mailbox.NewTag(context.Background(), rand.Uint64(), &e.actor.ID, mailbox.Start),
		canceled: make(chan struct{}), done: make(chan struct{}),
	}
}

// addWaiter records that the turns of chain, which may be nil, wait for s until remove is called.
func (s *start) addWaiter(chain *mailbox.Turn) (remove func()) {
	if chain == nil {
		return func() {}
	}
	text := chain.Wire()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiters = append(s.waiters, text)
	s.tag.SetWaiters(s.waiters)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		at := slices.Index(s.waiters, text)
		s.waiters = slices.Delete(s.waiters, at, at+1)
		s.tag.SetWaiters(s.waiters)
	}
}

// await returns the answer of the start of e. chain is that of ctx.
func (s *start) await(ctx context.Context, e *entity, chain *mailbox.Turn) (answer, error) {
	var check <-chan time.Time
	if chain != nil {
		check = time.After(cycleCheck + rand.N(cycleCheck/8)) // Callers in a cycle must not keep missing each other's results.
	}
	select {
	case <-s.done:
		return s.answer, nil
	case <-ctx.Done():
		return answer{}, context.Cause(ctx)
	case <-check:
	}
	if cycle := chain.CycleThrough(s.tag); cycle != "" {
		return e.kind.host.failure(e.actor.ID, fmt.Errorf("%w: deadlock: the start would wait for itself: %s -> %s", fault.ErrMisuse, cycle, s.route.Name)), nil
	}
	return answer{Why: stillStarting}, nil
}
