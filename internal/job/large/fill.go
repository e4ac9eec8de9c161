package large

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/codec/value"
)

// This file is the sender's side of a [Value].

// A sender waits for its receiver for firstWait, and one more second for each minRate bytes that the receiver has got.
const (
	firstWait = time.Second
	minRate   = 16 << 20
	// Limit (calls): Wait of a worker or a client for the receiver of its [large value](#large-bodies): {firstWait}, and up
	// to {} while the value moves fast. The node holds the rest in memory.
	MaxWait = 5 * time.Second
)

// A Sender says how a [Value] treats a slow receiver.
type Sender struct {
	// Wait limits how long the sender waits for the receiver in all. If zero, it waits as long as that takes.
	Wait time.Duration
	// Reserve is called before the rest of the value gets memory of its own, and may refuse that. It may be nil.
	Reserve func(size int) error

	waited time.Duration
}

// begin prepares s to fill v, and makes v fail if ctx ends before v is complete. The sender must call end when it is
// done, which releases the buffer and wakes those who wait for the whole value.
func (s *Sender) begin(ctx context.Context, v *Value) (end func()) {
	// s.Wait is how long s waits for a slow receiver. It is cut to half of the remaining time, so that the work does
	// not time out. It must stay above zero, which means no limit.
	if deadline, ok := ctx.Deadline(); ok && s.Wait > 0 {
		s.Wait = max(1, min(s.Wait, time.Until(deadline)/2))
	}
	unwatch := context.AfterFunc(ctx, func() { v.failIfIncomplete(context.Cause(ctx)) })
	return func() {
		unwatch()
		v.releaseBuffer()
		close(v.filled)
	}
}

// failIfIncomplete ends v because of err, unless all of it has arrived. An earlier error is kept. It wakes the sender
// and the receiver, and frees the buffer unless one of them still uses it.
func (v *Value) failIfIncomplete(err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.err == nil && v.written < v.size {
		v.err = err
		v.wakeAndRecycle()
	}
}

// Fill reads v from from, and returns when all of it has arrived. If ctx is done, v is closed or a read fails before
// that, v breaks off, and Fill returns why. It does not interrupt a read. s says how long to wait for a slow receiver
// before the rest is buffered in memory.
func (v *Value) Fill(ctx context.Context, from io.Reader, s Sender) error {
	// begin makes v fail if ctx ends early. The deferred call wakes those who wait for the whole value.
	defer s.begin(ctx, v)()
	for written := 0; written < v.size; {
		if err := v.awaitRoom(&s, 1); err != nil {
			return v.fail(err)
		}
		v.mu.Lock()
		// room is the next free stretch of the ring buffer. The receiver does not touch it, so the read needs no lock.
		room := v.ringSlice(written, min(partSize, v.size-written, v.room()))
		v.mu.Unlock()
		n, err := from.Read(room)
		written += n
		// The size is known, so EOF is an error, except together with the last bytes.
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if err != nil && written < v.size {
			return v.fail(err)
		}
		v.mu.Lock()
		v.written = written
		// Wake the receiver if there is enough to read.
		v.wakeAndRecycle()
		v.mu.Unlock()
	}
	return nil
}

var errOverrun = errors.New("the other node has sent more than it may")

// collect fills v from the messages of the stream in which ctx runs, and returns when v is complete or has failed. s
// says how long to wait for a slow receiver before the rest is buffered in memory.
//
// The goroutine that reads from the network copies each message into v, and must not block. The peer may send
// inFlight.Size messages ahead. So collect acknowledges messages only when v has room for that many more, and does so
// in batches of at least half that number.
func (v *Value) collect(ctx context.Context, s Sender) error {
	// begin makes v fail if ctx ends early. The deferred call wakes those who wait for the whole value.
	defer s.begin(ctx, v)()
	var unacked atomic.Int64
	ackDue := make(chan struct{}, 1)
	// Divert passes the stream's messages to the callback. Each call of ack lets the peer send one more.
	ack := driver.Divert(ctx, func(payload []byte) {
		if isLast := v.add(payload); unacked.Add(1) >= int64(inFlight.Size/2) || isLast {
			chans.Signal(ackDue)
		}
	})
	for {
		select {
		case <-ackDue:
		case <-ctx.Done():
			// Unless v is complete, awaitRoom then returns this error.
			v.failIfIncomplete(context.Cause(ctx))
		}
		n := unacked.Swap(0)
		if err := v.awaitRoom(&s, inFlight.Size*pieceSize); err != nil {
			return v.fail(err)
		}
		if v.hasArrived() {
			return nil
		}
		for range n {
			ack()
		}
	}
}

// add appends the bytes of a message to v, and reports whether v takes no more. It does not block. A message that is
// malformed, or exceeds the free room or the announced size, makes v fail.
func (v *Value) add(payload []byte) (isLast bool) {
	piece, err := value.DecodeRaw(payload)
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case v.err != nil || v.written == v.size:
		return true
	case err != nil:
		v.err = err
	case len(piece) > min(v.room(), v.size-v.written):
		v.err = errOverrun
	default:
		// The buffer is a ring, so a piece that wraps around takes two copies.
		for len(piece) > 0 {
			n := copy(v.ringSlice(v.written, len(piece)), piece)
			piece = piece[n:]
			v.written += n
		}
	}
	// Wake the receiver if it can go on. After a failure, the buffer is freed once nobody uses it.
	v.wakeAndRecycle()
	return v.err != nil || v.written == v.size
}

// hasArrived reports whether all of v has arrived.
func (v *Value) hasArrived() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.written == v.size
}

// awaitRoom returns when v has room for n more bytes, or for all that are missing. If the receiver wants v whole, or s
// has waited long enough, it makes that room by growing v.
//
// The allowed wait is a total over all calls. It grows with the bytes that the receiver has read, up to s.Wait, so that
// a fast receiver does not force a large value into memory.
func (v *Value) awaitRoom(s *Sender, n int) error {
	for {
		v.mu.Lock()
		// While needed is set, the receiver signals hasRoom as soon as that much is free.
		v.needed = min(n, v.size-v.written)
		if v.err != nil || v.room() >= v.needed {
			defer v.mu.Unlock()
			v.needed = 0
			return v.err
		}
		left := min(s.Wait, firstWait+time.Duration(v.read/minRate)*time.Second) - s.waited
		// A Wait of zero means no limit.
		mustGrow := v.wantsAll || s.Wait > 0 && left <= 0
		size := v.size - v.read
		v.mu.Unlock()
		if mustGrow {
			return v.grow(s, size)
		}
		var timeout <-chan time.Time
		if s.Wait > 0 {
			timeout = time.After(left)
		}
		began := time.Now()
		select {
		case <-v.hasRoom:
		case <-timeout:
		}
		s.waited += time.Since(began)
	}
}

// grow replaces the ring buffer by one of size bytes, enough for all that the receiver has not read, so that the sender
// need not wait any more. The optional s.Reserve may refuse that memory.
func (v *Value) grow(s *Sender, size int) error {
	if s.Reserve != nil {
		if err := s.Reserve(size); err != nil {
			return err
		}
	}
	// The spare capacity lets a pool add a header without another allocation.
	rest := make([]byte, size, size+spare)
	v.mu.Lock()
	defer v.mu.Unlock()
	// The unread bytes may wrap around the end of the ring.
	for n := 0; v.read+n < v.written; {
		n += copy(rest[n:], v.ringSlice(v.read+n, v.written-v.read-n))
	}
	// base is the offset in the value at which buf starts.
	v.buf, v.base = rest, v.read
	return nil
}
