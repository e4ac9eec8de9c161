package queue

import (
	"context"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/link/lag"
)

// This file lets starts share messages. A start goes at once if no other is under way. Those that come meanwhile gather in
// one message, which goes when an answer arrives, or when it is full. So no timer is needed.

// overdueAfter is how long a request without an answer makes new starts wait for it. It may be lost.
const overdueAfter = 100 * time.Millisecond

// A sharing is the state of the starts of one [Client].
type sharing struct {
	mu       sync.Mutex // Guards what follows, and the field waiting of each message.
	underWay int        // Requests with starts.
	sentAt   time.Time  // When the last one was sent.
	open     *sharedMessage
}

// A sharedMessage has the starts of several callers. It belongs to all of them: the last that gives up ends its request.
type sharedMessage struct {
	adds    Adds
	size    int
	callers []context.Context
	waiting int // How many callers have not given up.

	ctx     context.Context // That of the request.
	cancel  context.CancelFunc
	slack   func() time.Duration
	sending sync.WaitGroup

	done  chan struct{} // Closed when added and err are set.
	added []Added
	err   error
}

func newSharedMessage() *sharedMessage {
	m := &sharedMessage{done: make(chan struct{})}
	// What a slow link adds to the timeout of the request, it must add to those of the callers.
	m.ctx, m.cancel = context.WithCancel(lag.Watch(context.Background(), func(took time.Duration) {
		for _, caller := range m.callers {
			lag.Moved(caller, took)
		}
	}))
	m.slack = func() time.Duration { return lag.Slack(m.ctx) }
	return m
}

// tryShared is like [Client.Try], but add may share its message.
func (c *Client) tryShared(ctx context.Context, add *Add) (Answer, error) {
	if !c.knowsAdds() {
		return c.Try(ctx, add)
	}
	m, i := c.join(ctx, add)
	if m == nil {
		defer c.sendNext()
		return c.Try(ctx, add)
	}
	lag.Allow(ctx, m.slack)
	select {
	case <-m.done:
	case <-ctx.Done():
		c.leave(m)
		return Answer{}, ErrUnanswered
	}
	if m.err != nil {
		return Answer{}, m.err
	}
	return m.added[i].answerTo(add)
}

// join puts add into a message, and returns its position there. If the message is nil, the caller must send add itself,
// and then call sendNext.
func (c *Client) join(ctx context.Context, add *Add) (_ *sharedMessage, position int) {
	s := &c.sharing
	if s.goesAlone() {
		return nil, 0
	}
	data := Marshal(add)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open != nil && !c.hasRoom(&s.open.adds, s.open.size, data) {
		c.sendOpen()
	}
	if s.open == nil {
		s.open = newSharedMessage()
	}
	m := s.open
	m.adds.All, m.callers = append(m.adds.All, data), append(m.callers, ctx)
	m.size += len(data)
	m.waiting++
	if s.isFree() {
		c.sendOpen()
	}
	return m, len(m.callers) - 1
}

// isFree reports whether no request is worth waiting for. s.mu is held.
func (s *sharing) isFree() bool { return s.underWay == 0 || time.Since(s.sentAt) >= overdueAfter }

// goesAlone reports whether a new start has nothing to wait for and no company. It then counts as under way.
func (s *sharing) goesAlone() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open != nil || !s.isFree() {
		return false
	}
	s.underWay, s.sentAt = s.underWay+1, time.Now()
	return true
}

// sendOpen begins the request of the open message. c.sharing.mu is held.
func (c *Client) sendOpen() {
	s := &c.sharing
	m := s.open
	s.open = nil
	s.underWay, s.sentAt = s.underWay+1, time.Now()
	m.sending.Go(func() {
		defer m.cancel()
		m.added, m.err = c.tryAdds(m.ctx, &m.adds)
		c.sendNext()
		close(m.done)
	})
}

// sendNext notes the end of a request, and sends the starts that have gathered meanwhile.
func (c *Client) sendNext() {
	s := &c.sharing
	s.mu.Lock()
	defer s.mu.Unlock()
	s.underWay--
	if s.open != nil {
		c.sendOpen()
	}
}

// leave notes that a caller no longer waits for m. Its start stays in the message, unless all have left.
func (c *Client) leave(m *sharedMessage) {
	s := &c.sharing
	s.mu.Lock()
	m.waiting--
	isLast := m.waiting == 0
	if isLast && s.open == m {
		s.open = nil
	}
	s.mu.Unlock()
	if isLast {
		m.cancel()
		m.sending.Wait()
	}
}
