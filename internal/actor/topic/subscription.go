package topic

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
)

// A Subscription reads one key of a topic.
type Subscription struct {
	ctx      context.Context
	draining <-chan struct{}
	term     *engine.Term // Nil unless it is for the own work of an entity or singleton.
	reader   *reader
	inbox    *inbox
	unwatch  func() bool // Stops waiting for the end of ctx.
	isUsed   atomic.Bool
	held     atomic.Int64 // While it is among the holders of its tally, the values that its loop has yet to get.

	// The mutex of the hub guards what follows.
	cursor   cursor
	isClosed bool
	isHolder bool
	ending   error // Why it ends when the cursor has reached the index last.
	last     uint64
}

// Subscribe returns a subscription of the values that are published from now on. It ends with ctx, and with
// [fault.ErrMoved] when draining is closed. If that is nil, the term of ctx says when; see [engine.Term.Follow].
func (h *Hub) Subscribe(ctx context.Context, topic, key string, draining <-chan struct{}) (*Subscription, error) {
	begun := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	r, err := h.readerOf(ctx, topic, key)
	if err != nil {
		return nil, err
	}
	if h.subscriptions >= maxSubscriptions {
		return nil, fmt.Errorf("%w: the node has reached its limit of %d subscriptions", fault.ErrBusy, maxSubscriptions)
	}
	s := &Subscription{ctx: ctx, draining: draining, reader: r, inbox: r.acquire(key)}
	if t := engine.TermOf(ctx); t != nil && draining == nil {
		s.term, s.draining = t, t.Follow()
	}
	r.catchUp(ctx, begun)
	s.cursor = s.inbox.addCursor()
	s.unwatch = context.AfterFunc(ctx, s.close) // Its loop may be blocked, or never begin.
	return s, nil
}

func (s *Subscription) close() {
	h := s.reader.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if !s.isClosed {
		s.isClosed = true
		s.reader.tally.release(s)
		s.inbox.removeCursor(s.cursor)
		s.reader.release(s.inbox)
		if s.term != nil {
			s.term.Unfollow()
		}
	}
}

// Each calls yield with its own copy of each value, or with a [*fault.Lagged]. It returns what has ended the
// subscription, or nil if yield has returned false.
func (s *Subscription) Each(yield func(data []byte, lagged error) bool) (err error) {
	if s.isUsed.Swap(true) {
		return fmt.Errorf("%w: a subscription of the topic %q is for one loop: call Subscribe again", fault.ErrMisuse, s.reader.topic)
	}
	defer s.close()
	defer s.unwatch()
	var items []item
	for err == nil {
		items, err = s.next(items[:0])
		for _, it := range items {
			if s.ctx.Err() != nil {
				return context.Cause(s.ctx)
			}
			var lagged error
			if it.isGap {
				s.reader.hub.node.Count.Lagged.Add(it.values)
				lagged = &fault.Lagged{Missed: it.values}
			} else if s.held.Load() > 0 {
				s.held.Add(-1)
			}
			if !yield(driver.Clone(it.data), lagged) {
				return nil
			}
		}
		clear(items)
	}
	return err
}

// next waits for entries and appends their items to into, or returns why the subscription has ended.
func (s *Subscription) next(into []item) ([]item, error) {
	h := s.reader.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	tally := &s.reader.tally
	tally.release(s)
	for {
		if s.ending == nil { // The values that have arrived come before the error.
			s.ending, s.last = s.endCause(), s.inbox.end.index
		}
		switch {
		case s.ctx.Err() != nil:
			return nil, context.Cause(s.ctx)
		case s.cursor.index < s.last:
			before := tally.waiting
			into = s.inbox.take(&s.cursor, into)
			tally.hold(s, before-tally.waiting)
			return into, nil
		case s.ending != nil:
			return nil, s.ending
		}
		grown := s.inbox.grown.next()
		h.mu.Unlock()
		select {
		case <-grown:
		case <-s.draining:
		case <-s.ctx.Done():
		}
		h.mu.Lock()
	}
}

// endCause returns an error if a drain has reached the subscription, or its node has closed. The mutex is held.
func (s *Subscription) endCause() error {
	select {
	case <-s.draining:
		return fault.ErrMoved
	default:
	}
	if s.reader.hub.isClosed {
		return fault.ErrClosed
	}
	return nil
}
