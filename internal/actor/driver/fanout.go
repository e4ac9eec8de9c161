package driver

import (
	"context"
	"errors"
	"sync"

	"github.com/tandem-actors/tandem/fault"
)

// A Fanout gives every message of a stream to each of several readers. The first reader that needs the next
// message reads it for all. If that reader is canceled, another one takes over. So a Fanout needs neither a
// goroutine nor a table of readers.
type Fanout struct {
	Side    *Side         // The side whose stream is read.
	reading chan struct{} // Holds a token while one reader reads for all.

	mu      sync.Mutex    // Guards what follows.
	ring    []ringEntry   // The last messages; the oldest is overwritten.
	next    uint64        // Messages added so far; the last is ring[(next-1)%len].
	oldest  uint64        // The first of them that is still in the ring.
	large   int           // Bytes of the large messages in the ring.
	number  uint64        // The next message's number, counting dropped ones.
	ended   bool          // The stream has ended.
	err     error         // Why it has ended; nil for a normal end.
	changed chan struct{} // Closed when something above has changed.
	first   Cursor        // The cursor that Side.Next uses.
}

// A ringEntry is a message with its number in the stream.
type ringEntry struct {
	number  uint64
	payload []byte
}

// A Cursor is the position of a reader: the ring entry that it reads next, and the message number that it
// expects there. If the entry has a higher number, the reader has missed messages.
type Cursor struct{ next, number uint64 }

// errRouted tells a reader that the stream has been switched to a Fanout.
var errRouted = errors.New("routed")

// Subscribe makes the side's readers use a Fanout, unless they do already, and returns the position of a new reader.
// That reader gets the messages that no other has read yet. If the stream has ended and no such message is left,
// Subscribe returns an error: [fault.ErrClosed] unless it knows of a failure.
func (s *Side) Subscribe() (f *Fanout, at Cursor, err error) {
	s.front.reading.Lock()
	defer s.front.reading.Unlock()
	s.mu.Lock()
	ended, failure := s.atEnd()
	left := s.unread()
	if f = s.fan.Load(); f == nil && (!ended || left > 0) {
		f = &Fanout{Side: s, reading: make(chan struct{}, 1), ring: make([]ringEntry, s.m.Buffer().Size), changed: make(chan struct{})}
		s.fan.Store(f)
		s.box.wakeAll() // Waiting readers must switch to f.
	}
	s.mu.Unlock()
	if f != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		if !f.ended && (!ended || left > 0) {
			return f, Cursor{f.next, f.number}, nil
		}
		failure = f.err
	}
	if failure == nil {
		failure = fault.ErrClosed
	}
	return nil, at, failure
}

// Read returns the message at the cursor and advances the cursor. Its results are those of [Side.Next]. A reader that
// falls behind by more than the ring holds gets a [*fault.Lagged]; it does not slow down the others.
func (f *Fanout) Read(ctx context.Context, at *Cursor) (payload []byte, ok bool, err error) {
	for {
		if ctx.Err() != nil {
			return nil, false, context.Cause(ctx)
		}
		f.mu.Lock()
		if at.next < f.next {
			payload, missed := f.advance(at)
			f.mu.Unlock()
			if missed > 0 {
				return nil, true, &fault.Lagged{Missed: missed}
			}
			return payload, true, nil
		}
		if f.ended {
			err := f.err
			f.mu.Unlock()
			return nil, false, err
		}
		changed, next := f.changed, at.next
		f.mu.Unlock()
		// One reader at a time pulls the next message from the stream. The others wait for it to arrive.
		select {
		case f.reading <- struct{}{}:
			f.pull(ctx, next)
			<-f.reading
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// advance returns the message at the cursor and moves past it. If the reader has missed messages, it returns
// only their number and moves to the oldest one still kept. f.mu is held.
func (f *Fanout) advance(at *Cursor) (payload []byte, missed uint64) {
	if at.next < f.oldest {
		f.Side.host.Count.Lagged.Add(f.oldest - at.next) // Those that the inbox dropped are counted already.
		at.next = f.oldest
	}
	h := f.ring[at.next%uint64(len(f.ring))]
	if missed = h.number - at.number; missed > 0 {
		at.number = h.number
		return nil, missed
	}
	at.next++
	at.number++
	return h.payload, 0
}

// pull reads the next message into the ring, unless another reader has done so since f.next was seen.
func (f *Fanout) pull(ctx context.Context, seen uint64) {
	f.mu.Lock()
	pulled := f.next > seen || f.ended
	f.mu.Unlock()
	if pulled {
		return
	}
	payload, ok, err := f.Side.read(ctx, f)
	if !ok && ctx.Err() != nil {
		return // Only this reader was canceled; the stream goes on.
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	lag, lags := errors.AsType[*fault.Lagged](err)
	switch {
	case !ok:
		f.ended, f.err = true, err
	case lags:
		// The next entry skips these numbers, so that each reader notices the gap; see Cursor.
		f.number += lag.Missed
		return // A message follows.
	default:
		f.keep(payload)
	}
	close(f.changed)
	f.changed = make(chan struct{})
}

// keep adds a message to the ring. It evicts the oldest messages while the ring is full, or while the large
// ones together exceed MaxMessage. f.mu is held.
func (f *Fanout) keep(payload []byte) {
	size := uint64(len(f.ring))
	f.large += largeBytes(payload)
	for ; f.next-f.oldest == size || f.large > f.Side.host.Cfg.MaxMessage && f.oldest < f.next; f.oldest++ {
		old := &f.ring[f.oldest%size]
		f.large -= largeBytes(old.payload)
		// Release the memory now, since the entry may not be overwritten for a long time.
		old.payload = nil
	}
	f.ring[f.next%size] = ringEntry{f.number, payload}
	f.next++
	f.number++
}
