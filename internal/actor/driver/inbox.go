package driver

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
)

// A stream is the part of a side that a call does not need.
type stream struct {
	box   inbox                  // Where received messages are queued.
	first []byte                 // The encoded value that the child sent with Started.
	fan   atomic.Pointer[Fanout] // If not nil, all reads go through it.
	turn  *mailbox.Turn          // Child only: the turn that Started ends, or nil.
	front front                  // Where readers take them. It starts a cache line.
}

// taken returns how many messages readers have taken. s may be nil.
func (s *stream) taken() uint64 {
	if s == nil {
		return 0
	}
	return s.front.taken.Load()
}

// An inbox holds what one side has received and its readers have not taken.
// The machine bounds it, see [actorcontext.Buffer]. Readers take messages from the front, and
// refill that from the inbox when it is empty, so they seldom compete with the reader of the link
// for a lock. The side's mu guards the inbox.
type inbox struct {
	waiting [][]byte      // The payloads, oldest first.
	missed  uint64        // How many messages were dropped before waiting[0].
	parked  bool          // A reader waits, or is about to.
	wake    chan struct{} // A token wakes one reader, and closing it wakes all. park creates it.
	slab    []byte        // The memory from which copy allocates.
	sink    func([]byte)  // If not nil, it gets the payloads instead; see Divert.

	large     int    // Bytes of the large values that no reader has taken.
	postponed func() // Called when a reader takes a large value; see Postpone.
}

// A front is the part of an inbox from which readers take messages. It has its own copies of what
// the machine knows, and lies apart from the inbox: both are written for every message, and two
// processors that write to the same cache line wait for each other.
type front struct {
	taken atomic.Uint64 // Messages that readers have taken in all.
	drops bool          // Unread messages may be dropped. It never changes.
	every uint32        // After so many reads, the peer may get more credit. It never changes.

	reading sync.Mutex // Guards what follows; held before the side's mu.
	queue   [][]byte   // The messages that refill has moved here.
	next    int        // Index of the first unread message in queue.
}

// slabSize is how much memory copy asks for at once.
const slabSize = 16 << 10

// copy returns a copy of payload. Small copies share a slab, which saves an allocation for each message.
func (b *inbox) copy(payload []byte) []byte {
	if len(payload) > slabSize/4 {
		return append([]byte(nil), payload...)
	}
	if cap(b.slab)-len(b.slab) < len(payload) {
		b.slab = make([]byte, 0, slabSize)
	}
	at := len(b.slab)
	b.slab = append(b.slab, payload...)
	// The capacity is cut, so that an append to the copy cannot overwrite the next one.
	return b.slab[at:len(b.slab):len(b.slab)]
}

// put queues a message, or passes it to the sink if there is one. The side's mu is held.
func (b *inbox) put(payload []byte) {
	if b.sink != nil {
		b.sink(payload)
		return
	}
	b.waiting = append(b.waiting, payload)
	b.large += largeBytes(payload)
}

// drop drops the oldest message that waits. The side's mu is held.
func (b *inbox) drop() {
	b.missed++
	b.large -= largeBytes(b.waiting[0])
	b.waiting[0] = nil
	b.waiting = b.waiting[1:]
}

// unread returns how many messages wait for a reader. s.front.reading and s.mu are held.
func (s *Side) unread() int { return len(s.box.waiting) + len(s.front.queue) - s.front.next }

// signal wakes one waiting reader, if there is one. The side's mu is held.
func (b *inbox) signal() {
	if !b.parked {
		return
	}
	b.parked = false
	select {
	case b.wake <- struct{}{}:
	default: // There is a token already.
	}
}

// wakeAll wakes all readers that wait or are about to. The side's mu is held.
func (b *inbox) wakeAll() {
	if b.wake != nil {
		close(b.wake)
		b.wake, b.parked = nil, false
	}
}

// park records that a reader is about to wait, and returns the channel to wait on. The side's mu is held.
func (b *inbox) park() <-chan struct{} {
	if b.wake == nil {
		b.wake = make(chan struct{}, 1)
	}
	b.parked = true
	return b.wake
}

// pop removes and returns the oldest message. ok is false if the front is empty. f.reading is held.
func (f *front) pop() (payload []byte, ok bool) {
	if f.next == len(f.queue) {
		return nil, false
	}
	payload, f.queue[f.next] = f.queue[f.next], nil
	f.next++
	return payload, true
}

// refill moves all messages of b to f, which must be empty. f.reading and the side's mu are held. The two swap their
// slices, so that the memory of both is reused.
func (f *front) refill(b *inbox) {
	f.queue, b.waiting = b.waiting, f.queue[:0]
	f.next = 0
}

// first removes and returns the oldest message, or the number of messages dropped before it. Readers use it instead
// of the front if messages may be dropped, because only those in the inbox can be. The side's mu is held. ok is false
// if there is neither a message nor a gap.
func (b *inbox) first() (payload []byte, gap uint64, ok bool) {
	switch {
	case b.missed > 0:
		gap, b.missed = b.missed, 0
		return nil, gap, true
	case len(b.waiting) == 0:
		return nil, 0, false
	}
	payload, b.waiting[0] = b.waiting[0], nil
	b.waiting = b.waiting[1:]
	b.large -= largeBytes(payload)
	return payload, 0, true
}

// Next returns the oldest unread message. At the end of the stream, ok is false and err is the failure, or nil
// if the stream ended normally. Where messages were dropped, ok is true and err is a [*fault.Lagged].
func (s *Side) Next(ctx context.Context) (payload []byte, ok bool, err error) {
	for {
		f := s.fan.Load()
		if f != nil {
			return f.Read(ctx, &f.first)
		}
		if payload, ok, err = s.read(ctx, nil); err != errRouted { //nolint:errorlint // It is never wrapped.
			return payload, ok, err
		}
	}
}

// read implements Next. via is the fanout on whose behalf it reads, or nil. If the stream has been switched to
// a fanout meanwhile, it returns errRouted.
//
// When ctx is done it returns its cause at once, whatever is queued: an error
// comes before the data (scenario E-11). A reader whose ctx outlives the
// failure gets the data first, then the error (scenario E-12).
func (s *Side) read(ctx context.Context, via *Fanout) (payload []byte, ok bool, err error) {
	// woken says that this reader has waited, so it may have consumed a wakeup that it must pass on.
	for woken := false; ; woken = true {
		if ctx.Err() != nil {
			if woken {
				s.front.reading.Lock()
				s.passOn(via)
				s.front.reading.Unlock()
			}
			return nil, false, context.Cause(ctx)
		}
		s.front.reading.Lock()
		payload, ok, wake, err := s.poll(via)
		if woken && wake == nil {
			s.passOn(via)
		}
		s.front.reading.Unlock()
		if wake == nil {
			if ok && err == nil {
				s.took()
				if len(payload) > large && !s.front.drops { // Otherwise inbox.first has done this.
					s.tookLarge(len(payload))
				}
			}
			return payload, ok, s.stopIfInterrupted(err)
		}
		select {
		case <-wake:
		case <-ctx.Done():
		}
	}
}

// poll is one attempt of read that does not block. If there is nothing to return yet, wake is the channel to wait on.
// s.front.reading is held. Otherwise wake is nil, and the other results are those of read.
func (s *Side) poll(via *Fanout) (payload []byte, ok bool, wake <-chan struct{}, err error) {
	if s.fan.Load() != via {
		return nil, false, nil, errRouted
	}
	if payload, ok = s.front.pop(); ok {
		return payload, true, nil, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.m.Reading() // An overrun error says whether the task ever read.
	var gap uint64
	if s.front.drops {
		if payload, gap, ok = s.box.first(); ok && gap == 0 {
			s.front.taken.Add(1) // Under s.mu, so that it cannot count as dropped, too.
		}
	} else {
		s.front.refill(&s.box)
		payload, ok = s.front.pop()
	}
	switch {
	case gap > 0:
		return nil, true, nil, &fault.Lagged{Missed: gap}
	case ok:
		return payload, true, nil, nil
	}
	if ended, failure := s.atEnd(); ended {
		return nil, false, nil, failure
	}
	return nil, false, s.box.park(), nil
}

// atEnd reports whether no more messages will arrive, and the failure if there is one. It also fails for a child that
// reads before it has sent Started. No message can arrive before that, so the read would block forever (scenario B-07).
// s.mu is held.
func (s *Side) atEnd() (ended bool, err error) {
	ended, err = s.m.AtEnd()
	if !ended && s.Which() == actorcontext.Child && s.m.State() == actorcontext.Opening {
		return true, fmt.Errorf("read before Started: %w", fault.ErrMisuse)
	}
	return ended, err
}

// passOn wakes another reader if there is something for it to return, because the caller may have consumed the
// only wakeup. s.front.reading is held.
func (s *Side) passOn(via *Fanout) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ended, _ := s.atEnd()
	// signal cleared parked when it woke the caller, but other readers may still wait.
	s.box.parked = true
	if s.unread() > 0 || ended || s.fan.Load() != via {
		s.box.signal()
	}
}

// took counts a message that a reader has taken. After every front.every messages it informs the machine, which
// may then grant the peer more credit.
func (s *Side) took() {
	if s.front.drops {
		return // poll has counted it.
	}
	total := s.front.taken.Add(1)
	if every := uint64(s.front.every); every == 0 || total%every != 0 {
		return
	}
	s.step(func(m *actorcontext.Machine) actorcontext.Do { return m.Took(total) })
}

// discard drops all unread and future messages, because the local task has ended. failed says whether the task
// returned an error. If the task was interrupted while the context goes on, which happens after a buffer
// overrun, discard returns that cause: the task has then failed even if it returned nil.
func (s *Side) discard(failed bool) (interrupted error) {
	if s.stream == nil {
		return nil
	}
	s.front.reading.Lock()
	defer s.front.reading.Unlock()
	s.mu.Lock()
	s.leaving = true
	left := uint64(s.unread())
	s.box.waiting = nil
	s.box.large = 0
	s.front.queue = nil
	s.front.next = 0
	// Count the messages as read and free their room, so that a sender does not wait for a reader that is gone.
	try := s.madeRoom()
	pending := s.applyLocked(s.m.Took(s.front.taken.Add(left)))
	if ended, _ := s.m.Ended(); !ended {
		interrupted = s.m.Cause()
	}
	isCanceled := s.m.CancelCalled() || !s.m.Canceller().IsZero()
	s.mu.Unlock()
	if try != nil {
		try()
	}
	s.runEffects(pending)
	if left > 0 {
		s.host.discarded(s, left, failed || interrupted != nil, isCanceled)
	}
	return interrupted
}
