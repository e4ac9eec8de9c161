package output

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/job"
)

const (
	// Limit (pools): Output of a call that waits for a caller who wants to see it: {bytes}. The oldest is dropped, and a
	// line says how much.
	maxBacklog = 1 << 20
	// maxPiece is the size up to which a Backlog joins pieces.
	maxPiece = 16 << 10
	// maxStall is how long a full Backlog holds up the worker before it drops output. A reader that keeps up with a
	// burst then loses nothing, and one that has stopped does not stop the other jobs of the worker.
	maxStall = 300 * time.Millisecond
)

// A Backlog holds the output of a job for one reader. One goroutine may add while another takes.
type Backlog struct {
	added, taken chan struct{} // Each has a token after such a call.

	mu       sync.Mutex // Guards what follows.
	pieces   []job.Output
	size     int
	dropped  int         // How many bytes are missing before the first piece.
	afterGap *job.Output // The piece after the latest note of a gap. It is not dropped, or a flood would leave only notes.
	isBehind bool        // Add has waited in vain, and the reader has not caught up since.
}

// NewBacklog returns an empty Backlog.
func NewBacklog() *Backlog {
	return &Backlog{added: make(chan struct{}, 1), taken: make(chan struct{}, 1)}
}

// Add appends a copy of o, which has either standard output or standard error, and wakes the reader. If b is full, Add
// waits briefly for the reader, and then drops the oldest output.
func (b *Backlog) Add(o job.Output) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.awaitRoom()
	for b.size >= maxBacklog {
		b.dropped += sizeOf(b.pop())
	}
	// Small writes to the same stream are merged into one piece.
	if n := len(b.pieces); n == 0 || !canMerge(b.pieces[n-1], o) {
		b.pieces = append(b.pieces, job.Output{})
	}
	last := &b.pieces[len(b.pieces)-1]
	last.Stdout, last.Stderr = append(last.Stdout, o.Stdout...), append(last.Stderr, o.Stderr...)
	b.size += sizeOf(o)
	chans.Signal(b.added)
}

// awaitRoom waits up to maxStall for the reader to make room. After a timeout, the reader counts as behind, and is not
// waited for again until it catches up. b.mu is held, but released during the wait.
func (b *Backlog) awaitRoom() {
	// One timer covers all rounds. Otherwise a reader that takes a little now and then would stall the worker.
	var timeout <-chan time.Time
	for b.size >= maxBacklog && !b.isBehind {
		if timeout == nil {
			timeout = time.After(maxStall)
		}
		b.mu.Unlock()
		select {
		case <-b.taken:
			b.mu.Lock()
		case <-timeout:
			b.mu.Lock()
			// The reader may have emptied the backlog just as the timer fired.
			b.isBehind = len(b.pieces) > 0
		}
	}
}

// Take returns the next piece. It waits for one until ctx is done, and ok is then false.
func (b *Backlog) Take(ctx context.Context) (o job.Output, ok bool) {
	for {
		// ctx is checked before the read, so that output added before ctx ended is never missed.
		isLast := ctx.Err() != nil
		if o, ok = b.next(); ok || isLast {
			return o, ok
		}
		select {
		case <-b.added:
		case <-ctx.Done():
		}
	}
}

// next returns the next piece of output without waiting. After a gap, it first returns a line that says how much was
// dropped, and sets the following piece aside, or a flood would leave only such lines. An empty backlog means that the
// reader has caught up.
func (b *Backlog) next() (o job.Output, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.afterGap != nil:
		o, b.afterGap = *b.afterGap, nil
	case b.dropped > 0:
		o.Stderr = fmt.Appendf(nil, "\n(%d bytes of output are left out, because they were not read in time)\n", b.dropped)
		b.dropped, b.afterGap = 0, new(b.pop())
	case len(b.pieces) > 0:
		o = b.pop()
	default:
		b.isBehind = false
		return o, false
	}
	// Wake a writer that waits for room.
	chans.Signal(b.taken)
	return o, true
}

// pop removes the oldest piece. b.mu is held.
func (b *Backlog) pop() job.Output {
	o := b.pieces[0]
	b.pieces[0] = job.Output{} // Let the garbage collector free the text.
	b.pieces = b.pieces[1:]
	b.size -= sizeOf(o)
	return o
}

// canMerge reports whether next can be added to the piece last.
func canMerge(last, next job.Output) bool {
	return (len(last.Stderr) > 0) == (len(next.Stderr) > 0) && sizeOf(last)+sizeOf(next) <= maxPiece
}

func sizeOf(o job.Output) int { return len(o.Stdout) + len(o.Stderr) }
