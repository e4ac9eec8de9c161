package web

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"sync"
	"time"
)

// A Pace is the slowest that a client may send a body.
type Pace struct {
	// Pause is how long the server waits for the next step. Only the time within [Body.Read] counts, so a client is
	// not blamed for a handler that reads slowly.
	Pause time.Duration
	// Step returns how many bytes are the next step, after total bytes. If nil, every byte is one.
	Step func(total int64) int64
}

// A Body reads the body of a request for as long as it makes progress. It works for one reader at a time; Stalled and
// Stop may be called by any goroutine.
type Body struct {
	w       http.ResponseWriter
	r       *http.Request
	control *http.ResponseController
	pace    Pace

	total, goal int64         // bytes read so far, and at the end of the current step
	left        time.Duration // time for the rest of the current step

	mu      sync.Mutex // guards the fields below, and the read deadline
	due     time.Time  // deadline of the current or failed read, or zero
	stopped bool
	isRead  bool // the body has been read to its end
}

// NewBody returns a reader of the body of r, which w answers.
func NewBody(w http.ResponseWriter, r *http.Request, pace Pace) *Body {
	return &Body{w: w, r: r, control: http.NewResponseController(w), pace: pace, isRead: r.ContentLength == 0}
}

// maxChunkedRead limits one read of a body of unknown length. net/http fills the whole buffer if the client has
// announced a large chunk, and no progress shows meanwhile.
const maxChunkedRead = 64 << 10

// Read implements [io.Reader]. It returns io.EOF only at the end of a complete body. Other errors are a [*Problem].
func (b *Body) Read(buf []byte) (int, error) {
	if b.total >= b.goal {
		b.left, b.goal = b.pace.Pause, b.total+1
		if b.pace.Step != nil {
			b.goal = b.total + b.pace.Step(b.total)
		}
	}
	if b.r.ContentLength < 0 {
		buf = buf[:min(len(buf), maxChunkedRead)]
	}
	began := time.Now()
	b.setDue(began.Add(b.left))
	n, err := b.r.Body.Read(buf)
	b.total, b.left = b.total+int64(n), b.left-time.Since(began)
	switch {
	case err == nil:
		b.setDue(time.Time{})
	case err == io.EOF: //nolint:errorlint // Readers do not wrap it.
		b.end()
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = b.stalledError()
	default:
		err = Problemf(http.StatusBadRequest, "body", "the body broke off after %d bytes: %v", b.total, err)
	}
	return n, err
}

// setDue sets the read deadline, unless Stop has set the last one.
func (b *Body) setDue(due time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.stopped && !b.isRead {
		b.due = due
		_ = b.control.SetReadDeadline(due) // If it fails, so does the read.
	}
}

// end clears the read deadline for good. net/http reports a disconnect only after the end of the body, and would take
// a deadline that passes for one.
func (b *Body) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isRead, b.due = true, time.Time{}
	_ = b.control.SetReadDeadline(time.Time{}) // It fails if the client has left.
}

func (b *Body) stalledError() *Problem {
	return Problemf(http.StatusBadRequest, "body", "the body did not arrive: too little of it came within %v", b.pace.Pause).
		WithHint("send it without such pauses")
}

// Stalled returns a problem if the client has run out of time, and otherwise nil. net/http then also ends the context
// of the request, as it does after a disconnect, and may do so before Read returns.
func (b *Body) Stalled() *Problem {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.due.IsZero() || time.Now().Before(b.due) {
		return nil
	}
	return b.stalledError()
}

// Stop makes reads fail after d, including one that waits now. The connection is then unfit for another request, so
// the answer needs the header Connection: close.
func (b *Body) Stop(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.isRead {
		b.stopped, b.due = true, time.Time{}
		_ = b.control.SetReadDeadline(time.Now().Add(d)) // It fails if the client has left.
	}
}

// Skip says that another reader takes the body. b then leaves the connection alone.
func (b *Body) Skip() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isRead = true
}

// Within calls read, and interrupts its reads of b when ctx is done. The error is then the cause of ctx.
func (b *Body) Within(ctx context.Context, read func() error) error {
	done := make(chan struct{})
	unwatch := context.AfterFunc(ctx, func() {
		defer close(done)
		b.Stop(0)
	})
	err := read()
	if unwatch() {
		return err
	}
	<-done
	if b.stopped {
		b.w.Header().Set("Connection", "close")
	}
	// net/http ends the context of the request when a read fails. The error of that read says more.
	if cause := context.Cause(ctx); err != nil && !errors.Is(cause, context.Canceled) {
		return cause
	}
	return err
}

// Linger is how long a server reads on after it has answered early. Closing a connection with unread data resets it,
// and the client may then lose the answer.
const Linger = time.Second

// Refuse answers with p, although the client may still be sending.
func (b *Body) Refuse(p *Problem) {
	if b.isRead { // Only the reader sets it.
		p.Write(b.w)
		return
	}
	b.w.Header().Set("Connection", "close")
	p.Write(b.w)
	_ = b.control.Flush() // The client is gone if it fails.
	b.Drain(Linger)
}

// Drain discards the rest of the body, for that long at most, or until nothing has come for [Linger].
func (b *Body) Drain(limit time.Duration) {
	buf := make([]byte, 32<<10)
	for began := time.Now(); time.Since(began) < limit; {
		b.Stop(Linger)
		if _, err := b.Read(buf); err != nil {
			return
		}
	}
}
