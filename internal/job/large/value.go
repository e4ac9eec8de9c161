package large

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/chans"
)

const (
	// Min is the size above which a value is worth passing on while it arrives.
	Min = 2 << 20
	// Window is how many bytes of a value are in memory while its receiver keeps up.
	Window = 4 * partSize
	// partSize is how many bytes a receiver gets at once: about 256 KiB. They fit into the processor's cache.
	partSize = 8 * pieceSize
	// partDelay is how long a receiver waits for a full part. It then gets less, so that it sees progress on a slow
	// link.
	partDelay = time.Second
	// spare is the unused capacity of a whole value. A pool puts a header before it, and then needs no copy.
	spare = 16
)

var windows = sync.Pool{New: func() any { return new([Window]byte) }}

var (
	errTaken  = errors.New("a part of the value has been passed on already")
	errClosed = errors.New("the receiver of the value has left")
)

// A Value is a number of bytes on their way from one sender, who calls Fill or collect, to one receiver, who calls Copy
// or Whole. It is safe for concurrent use.
type Value struct {
	size    int
	hasData chan struct{} // A token wakes the receiver.
	hasRoom chan struct{} // A token wakes the sender.
	filled  chan struct{} // Closed when the sender is done.

	mu sync.Mutex // Guards what follows.
	// buf is a ring with the bytes from read to written. The byte number base is at its start. It grows once at most,
	// and then has room for the rest.
	buf                 []byte
	base, read, written int
	window              *[Window]byte // The first buf, until it is reused.
	users               int           // How many calls may use window without mu.
	needed              int           // How much room the sender waits for, or 0.
	isTaken             bool          // Copy has been called.
	wantsAll            bool          // Whole has been called.
	hasGivenAll         bool          // Copy has passed on the last part.
	err                 error         // Why the value has broken off, or nil.
}

// New returns an empty value that will have size bytes, which must be more than 0. The caller must fill it.
func New(size int) *Value {
	v := &Value{size: size, hasData: make(chan struct{}, 1), hasRoom: make(chan struct{}, 1), filled: make(chan struct{})}
	// window remembers the pooled ring buffer for recycling, because buf may be replaced by a larger one.
	v.window = windows.Get().(*[Window]byte)
	v.buf = v.window[:]
	// The sender counts as a user from the start, so that the buffer is not recycled before it is done.
	v.users = 1
	return v
}

// Size returns how many bytes v has in all.
func (v *Value) Size() int { return v.size }

// IsTaken reports whether Copy has been called, so that no other receiver can get v.
func (v *Value) IsTaken() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.isTaken
}

// Close ends v, and makes the other methods fail. It does not wait, and may be called twice.
func (v *Value) Close() { _ = v.fail(errClosed) }

// Withhold closes v, and reports whether it is certain that no receiver has all of it. A receiver may have all if Copy
// handed out the last part (hasGivenAll), or if it asked Whole for the entire buffer (wantsAll), which it may keep
// after the close.
func (v *Value) Withhold() bool {
	v.Close()
	v.mu.Lock()
	defer v.mu.Unlock()
	return !v.hasGivenAll && !v.wantsAll
}

// fail ends v because of err, unless it has ended. It returns the first such error.
func (v *Value) fail(err error) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.err == nil {
		v.err = err
	}
	v.wakeAndRecycle()
	return v.err
}

// releaseBuffer records that the sender or a receiver no longer uses the buffer, so that it can be recycled.
func (v *Value) releaseBuffer() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.users--
	v.wakeAndRecycle()
}

// wakeAndRecycle is called after each change of state, with mu held. It wakes the receiver if there is enough to read,
// the sender if there is room or the buffer must grow, and both after an error. Once v has failed or is fully read, and
// no call uses the buffer, it recycles the buffer.
func (v *Value) wakeAndRecycle() {
	// A receiver that wants the value whole (wantsAll) takes no parts, so the sender must grow the buffer.
	isPartReady := !v.wantsAll && v.written-v.read >= partSize
	if v.err != nil || v.written == v.size || isPartReady {
		chans.Signal(v.hasData)
	}
	// needed is the room that the sender waits for, or 0 if it does not wait.
	hasNeededRoom := v.needed > 0 && v.room() >= v.needed
	if v.err != nil || v.wantsAll || hasNeededRoom {
		chans.Signal(v.hasRoom)
	}
	if v.users > 0 || v.err == nil && v.read < v.size {
		return
	}
	// window is the pooled buffer. It is nil if it was recycled already, or if the receiver may keep it.
	if v.window != nil {
		windows.Put(v.window)
	}
	v.window, v.buf = nil, nil
}

// room returns how many more bytes fit into buf. mu is held.
func (v *Value) room() int { return len(v.buf) - (v.written - v.read) }

// ringSlice returns the part of buf that begins with the byte number from, and has up to n bytes. mu is held.
func (v *Value) ringSlice(from, n int) []byte {
	start := (from - v.base) % len(v.buf)
	return v.buf[start:min(start+n, len(v.buf))]
}

// Copy passes v to write in parts as they arrive. The parts belong to a ring buffer, so write must not keep them, and v
// can be copied only once. An error of write or ctx also fails v, which stops the sender.
func (v *Value) Copy(ctx context.Context, write func(part []byte) error) error {
	v.mu.Lock()
	wasTaken := v.isTaken
	v.isTaken = true
	// This keeps the buffer from being recycled until Copy returns.
	v.users++
	v.mu.Unlock()
	defer v.releaseBuffer()
	if wasTaken {
		return errTaken
	}
	for read := 0; read < v.size; {
		part, err := v.awaitPart(ctx)
		if err == nil {
			err = write(part)
		}
		if err != nil {
			_ = v.fail(err)
			return err
		}
		read += len(part)
		v.mu.Lock()
		v.read = read
		v.wakeAndRecycle()
		v.mu.Unlock()
	}
	return nil
}

// awaitPart waits for the next part of v, and returns it as a slice of the buffer. If no full part arrives within
// partDelay, any amount will do, so that the receiver sees progress on a slow link.
func (v *Value) awaitPart(ctx context.Context) ([]byte, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for least := min(partSize, v.size-v.read); v.err == nil && ctx.Err() == nil && v.written-v.read < least; {
		v.mu.Unlock()
		select {
		case <-v.hasData:
		case <-ctx.Done():
		case <-time.After(partDelay):
			least = 1
		}
		v.mu.Lock()
	}
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case v.err != nil:
		return nil, v.err
	}
	part := v.ringSlice(v.read, min(partSize, v.written-v.read))
	// Record whether this is the last part. After that, closing v can no longer guarantee that the receiver lacks some
	// of the value.
	v.hasGivenAll = v.read+len(part) == v.size
	return part, nil
}

// Whole waits for all of v, and returns it. It may be called again, and Copy may follow it. It fails after Copy
// (isTaken), which discards the bytes that it has passed on.
func (v *Value) Whole(ctx context.Context) ([]byte, error) {
	v.mu.Lock()
	if v.isTaken {
		v.mu.Unlock()
		return nil, errTaken
	}
	// This tells the sender to grow the buffer to the full size instead of waiting for room.
	v.wantsAll = true
	// The caller may keep the buffer, so it must not return to the pool.
	v.window = nil
	v.wakeAndRecycle()
	v.mu.Unlock()
	if err := v.wait(ctx); err != nil {
		return nil, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.err != nil {
		return nil, v.err
	}
	return v.buf[:v.size], nil
}

// wait waits until the sender is done, which closes v.filled. It returns nil if all of v arrived, even if v was closed
// since, and otherwise the reason.
func (v *Value) wait(ctx context.Context) error {
	select {
	case <-v.filled:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.written == v.size {
		return nil
	}
	return v.err
}
