package queue

import (
	"context"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/link/lag"
)

// This file lets starts share messages. A start goes at once if few others are under way. Further ones gather in one
// message, which goes when an answer arrives or is overdue, or when the message is full.

// maxAlone is how many starts are under way before new ones gather. A start that gathers misses the dispatcher's next round.
// For a few starts, the further commit costs more than their messages.
const maxAlone = 16

// overdueAfter is how long a request without an answer makes new starts wait for it. It may be lost.
const overdueAfter = 100 * time.Millisecond

// A sharing is the state of the starts of one [Client].
type sharing struct {
	mu     sync.Mutex // Guards what follows, and the field waiting of each message.
	latest int        // The number of the last request with starts. Only that one makes others wait.
	sentAt time.Time  // When it was sent, or zero if it has ended.
	starts int        // How many are in requests that have not ended.
	open   *sharedMessage
}

// A sharedMessage has the starts of several callers. It belongs to all of them: the last that gives up ends its request.
type sharedMessage struct {
	adds    Adds
	size    int
	callers []context.Context
	waiting int         // How many callers have not given up.
	overdue *time.Timer // Sends the message if no answer does. No caller can, since each may give up.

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
	if request, ok := c.sharing.goesAlone(); ok {
		defer c.sendNext(request, 1)
		return c.Try(ctx, add)
	}
	m, i := c.join(ctx, add)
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

// join puts add into a message, and returns its position there.
func (c *Client) join(ctx context.Context, add *Add) (_ *sharedMessage, position int) {
	s := &c.sharing
	data := Marshal(add)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open != nil && !c.hasRoom(&s.open.adds, s.open.size, data) {
		c.sendOpen()
	}
	if s.open == nil {
		c.openMessage()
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

// openMessage gives c a new open message. c.sharing.mu is held.
func (c *Client) openMessage() {
	s, m := &c.sharing, newSharedMessage()
	s.open = m
	m.overdue = time.AfterFunc(overdueAfter, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.open == m {
			c.sendOpen()
		}
	})
}

// isFree reports whether no request is worth waiting for. s.mu is held.
func (s *sharing) isFree() bool {
	return s.starts < maxAlone || s.sentAt.IsZero() || time.Since(s.sentAt) >= overdueAfter
}

// noteRequest returns the number of a request that begins now with so many starts. s.mu is held.
func (s *sharing) noteRequest(starts int) int {
	s.starts += starts
	s.latest, s.sentAt = s.latest+1, time.Now()
	return s.latest
}

// goesAlone reports whether a new start has nothing to wait for and no company. The caller must then send it, and pass
// request to sendNext.
func (s *sharing) goesAlone() (request int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open != nil || !s.isFree() {
		return 0, false
	}
	return s.noteRequest(1), true
}

// sendOpen begins the request of the open message. c.sharing.mu is held.
func (c *Client) sendOpen() {
	s := &c.sharing
	m := s.open
	s.open = nil
	m.overdue.Stop()
	request := s.noteRequest(len(m.callers))
	m.sending.Go(func() {
		defer m.cancel()
		m.added, m.err = c.tryAdds(m.ctx, &m.adds)
		c.sendNext(request, len(m.callers))
		close(m.done)
	})
}

// sendNext notes the end of a request, and sends the starts that have gathered meanwhile.
func (c *Client) sendNext(request, starts int) {
	s := &c.sharing
	s.mu.Lock()
	defer s.mu.Unlock()
	s.starts -= starts
	if request == s.latest {
		s.sentAt = time.Time{}
	}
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
		m.overdue.Stop()
	}
	s.mu.Unlock()
	if isLast {
		m.cancel()
		m.sending.Wait()
	}
}
