package topic

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// reopenDelay is the pause between two tasks of a source.
const reopenDelay = 200 * time.Millisecond

// A source is what a reader keeps for one publisher. Except for run and attend, its methods need the mutex.
type source struct {
	reader    *reader
	publisher identity.ActorID
	id, feed  identity.UUID
	stop      context.CancelCauseFunc
	task      *driver.Parent     // nil while there is none.
	covered   map[*source]uint64 // For each earlier source: how many messages the task had when it last waited for that.
	positions map[uint64]uint64  // By the id of each key that the feed has confirmed: the last number received or counted.
	toggled   map[*inbox]bool    // The keys whose addition or removal is due. It is nil without a task.

	received            uint64 // The number in the feed's last mark.
	requested, answered uint64 // Requests for a mark.
	isDue               bool   // A mark is to be sent.

	lostAt    time.Time // Since when it has no task.
	isListed  bool      // The registry has the publisher.
	isSilent  bool      // Nobody waits for it, until its next mark.
	isDoubted bool      // It has caused a doubt since its last mark.
	isGone    bool      // The publisher was known to be gone at that doubt.
	hasWarned bool      // It has logged a value that was too large.
	isWaiting bool      // Its task waits for another source.
	hasEnded  bool

	hasNews  signal // For isDue.
	progress signal // For all else.
}

// run keeps a task open at the publisher until ctx is done.
func (s *source) run(ctx context.Context) {
	h := s.reader.hub
	defer s.stop(nil)
	for {
		err := s.reader.open(ctx, s.publisher, openFeed, s.id, func(_ context.Context, task *driver.Parent) error {
			return s.attend(ctx, task) // With the ctx of the block, a lost link would discard what has arrived.
		})
		if ctx.Err() != nil || h.node.IsClosed() {
			return
		}
		h.mu.Lock()
		if errors.Is(err, fault.ErrNotFound) {
			s.doubt(true)
			s.end()
		}
		s.expire()
		// A publisher that is taken for dead is left alone until the registry has it again.
		h.await(ctx, &s.progress, func() bool { return s.hasEnded || s.isListed || !s.isDoubted })
		hasEnded := s.hasEnded
		h.mu.Unlock()
		if hasEnded || sleep.For(ctx, reopenDelay) != nil {
			return
		}
	}
}

// attend is the opener's block of a task.
func (s *source) attend(ctx context.Context, task *driver.Parent) error {
	if len(task.First()) != len(s.feed) {
		return errMalformed
	}
	h := s.reader.hub
	h.mu.Lock()
	if id := identity.UUID(task.First()); id != s.feed || s.positions == nil { // A new feed counts from the start.
		s.feed, s.received = id, 0
		s.positions = make(map[uint64]uint64)
	}
	s.task, s.covered = task, make(map[*source]uint64)
	s.toggled = make(map[*inbox]bool)
	for _, k := range s.reader.keys {
		s.toggle(k)
	}
	s.requestMark()
	h.mu.Unlock()

	err := h.exchange(ctx, &task.Side, s)

	h.mu.Lock()
	defer h.mu.Unlock()
	s.task, s.toggled = nil, nil
	s.lostAt = time.Now()
	if s.hasEnded {
		return nil
	}
	return err
}

// expire causes a doubt if the publisher seems dead, and forgets one that stays away.
func (s *source) expire() {
	if s.task != nil {
		return
	}
	away := time.Since(s.lostAt)
	if isGone := s.reader.hub.node.Registry.IsGone(s.publisher.Node.UUID); isGone || away > doubtAfter {
		s.doubt(isGone)
	}
	if away > idleTimeout && !s.isListed {
		delete(s.reader.sources, s.publisher.UUID)
		s.stop(fault.ErrClosed)
	}
}

// doubt tells the subscriptions that values of the publisher may be missing: once when it is out of reach, and once
// when it is gone, because it may have published in between.
func (s *source) doubt(isGone bool) {
	isNews := !s.isDoubted || isGone && !s.isGone
	if !isNews || s.hasEnded {
		return
	}
	s.isDoubted, s.isGone = true, isGone
	s.isSilent = true
	s.reader.doubtAll()
	s.progress.notify()
	// Log: The node `peer`, which publishes in `topic`, is dead or out of reach. Subscribers get a `*Lagged` without a count.
	s.logger().Warn("topic publisher lost")
}

func (s *source) logger() *slog.Logger {
	return s.reader.hub.node.Cfg.Logger.With(slog.String("topic", s.reader.topic), slog.String("peer", s.publisher.Node.String()))
}

// end records that the publisher has ended.
func (s *source) end() {
	s.hasEnded = true
	delete(s.reader.sources, s.publisher.UUID)
	s.reader.ended[s.publisher.UUID] = time.Now()
	s.progress.notify()
}

// toggle has the addition or removal of k sent. A removal cancels an addition that is still due.
func (s *source) toggle(k *inbox) {
	if s.toggled[k] {
		delete(s.toggled, k)
	} else if s.toggled != nil {
		s.toggled[k] = true
		s.sendMark()
	}
}

func (s *source) sendMark() {
	s.isDue = true
	s.hasNews.notify()
}

// requestMark asks for a mark that follows all values published so far.
func (s *source) requestMark() (request uint64) {
	s.requested++
	s.sendMark()
	return s.requested
}

// awaitMark reports whether that mark, or the publisher's end, has come before ctx is done. It does not wait for a
// silent source. It releases the mutex during the wait.
func (s *source) awaitMark(ctx context.Context, request uint64) bool {
	hasCome := func() bool { return s.answered >= request || s.hasEnded }
	s.reader.hub.await(ctx, &s.progress, func() bool { return hasCome() || s.isSilent })
	return hasCome()
}

// outgoing implements party.
func (s *source) outgoing(ctx context.Context, into []record) []record {
	if !s.reader.hub.await(ctx, &s.hasNews, func() bool { return s.isDue }) {
		return into
	}
	for k := range s.toggled {
		if k.users > 0 {
			into = append(into, record{kind: addKey, id: k.id, data: []byte(k.key)})
		} else {
			into = append(into, record{kind: removeKey, id: k.id})
		}
	}
	if len(s.toggled) > 0 {
		s.toggled = make(map[*inbox]bool) // A map that was large stays slow.
	}
	s.isDue = false
	return append(into, record{kind: mark, id: s.requested, number: s.received})
}

// apply implements party.
func (s *source) apply(ctx context.Context, r *record) error {
	switch r.kind {
	case keyState:
		if k := s.reader.byID[r.id]; k != nil {
			s.confirm(k, r.age)
			s.skipTo(k, r.number)
		}
	case keyValue:
		s.deliver(ctx, r)
	case mark:
		if r.number != s.received {
			s.sendMark()
		}
		s.answered, s.received = max(s.answered, r.id), r.number
		s.isSilent, s.isDoubted = false, false
		s.progress.notify()
	case lastRecord:
		for _, k := range s.reader.keys {
			s.confirm(k, r.age)
		}
		s.end()
		return errStreamEnded
	default: // It is from a later release.
	}
	return nil
}

// confirm begins to count the values of k, unless s does already. age is that of the last value before.
func (s *source) confirm(k *inbox, age time.Duration) {
	if _, isKnown := s.positions[k.id]; !isKnown {
		s.positions[k.id] = 0
		k.doubt(age)
	}
}

// skipTo reports the values of k up to that number as missed, unless they have arrived.
func (s *source) skipTo(k *inbox, number uint64) {
	if last := s.positions[k.id]; number > last {
		s.positions[k.id] = number
		k.miss(number - last)
	}
}

// deliver hands a value to the subscriptions of its key, unless they have had it.
func (s *source) deliver(ctx context.Context, r *record) {
	k := s.reader.byID[r.id]
	if k == nil || r.number <= s.positions[r.id] {
		return
	}
	s.skipTo(k, r.number-1)
	s.positions[k.id] = r.number
	if r.isTooLarge && !s.hasWarned {
		s.hasWarned = true
		// Log: `peer` publishes values above this node's `limit`, so subscribers miss them. Give all nodes the same
		// `MaxMessage`.
		s.logger().Warn("topic value too large", slog.Int("limit", s.reader.hub.node.Cfg.MaxMessage))
	}
	if r.isTooLarge || !s.isInOrder(ctx, k, r.author) {
		k.miss(1)
	} else {
		k.put(r.data)
	}
}
