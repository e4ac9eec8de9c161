package quiet

import (
	"context"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// A Seat is where one goroutine at a time waits for the thread of another. The zero Seat is closed, and
// does nothing. All methods may be called at the same time.
//
// Nothing depends on a seat but speed. A goroutine sits on it before its ordinary wait, not instead:
//
//	ticket := seat.Take()      // The other goroutine:
//	seat.Wait(ctx, ticket)     jobs <- job // Buffered.
//	job := <-jobs              seat.Pass(ticket)
type Seat struct {
	isOpen atomic.Bool // It is set after the next four fields, which never change.
	file   *os.File
	conn   syscall.RawConn
	isOver func(uintptr) bool // Returns isPassed. It is made once, so that Wait allocates nothing.
	opened time.Time

	isPassed atomic.Bool

	mu       sync.Mutex // Guards what follows.
	isTaken  bool
	deadline time.Duration // Of file, since opened.
	account  account
}

// A Ticket says how a goroutine waits. The methods of a [Seat] do nothing with the zero Ticket.
type Ticket uint8

const (
	standing Ticket = iota + 1 // It waits as usual, and the seat learns whether sitting would have paid.
	seated
)

// Open opens the seat, if the system allows it. It may be called once, and not in a synctest bubble.
func (s *Seat) Open() {
	file := newEvent()
	if file == nil {
		return
	}
	s.conn, _ = file.SyscallConn() // It fails only for a nil file.
	s.file, s.opened = file, time.Now()
	s.isOver = func(uintptr) bool { return s.isPassed.Load() }
	s.isOpen.Store(true)
}

// Close closes the seat for good, and ends a Wait.
func (s *Seat) Close() {
	if s.isOpen.Swap(false) {
		_ = s.file.Close() // It holds no data.
	}
}

// Take says that the calling goroutine is about to wait. It must call Wait next.
func (s *Seat) Take() Ticket {
	if !s.isOpen.Load() {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Since(s.opened)
	if !s.account.take(now, s.isTaken) {
		return standing
	}
	s.isTaken = true
	s.isPassed.Store(false)
	if s.deadline-now < patience { // Not each time: it resets a timer.
		s.setDeadline(now + 2*patience)
	}
	return seated
}

// setDeadline sets when Wait returns. s.mu is held.
func (s *Seat) setDeadline(at time.Duration) {
	s.deadline = at
	_ = s.file.SetReadDeadline(s.opened.Add(at)) // If this fails, so does the read in Wait.
}

// Wait returns after Pass or Wake, when ctx is done, or when the patience is over. It may return
// earlier. It reports whether it has waited until a Pass.
func (s *Seat) Wait(ctx context.Context, t Ticket) (isPassed bool) {
	if t != seated {
		return false
	}
	if ctx.Done() != nil {
		defer context.AfterFunc(ctx, func() { s.Wake(t) })()
	}
	err := s.conn.Read(s.isOver) // Whatever has ended it, the ordinary wait follows.
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isTaken = false
	return err == nil
}

// Pass ends the Wait with that ticket as soon as a thread has nothing else to do. It never blocks.
func (s *Seat) Pass(t Ticket) {
	if t == 0 {
		return
	}
	s.mu.Lock()
	s.account.pass(time.Since(s.opened))
	isWaiting := t == seated && s.isTaken && !s.isPassed.Swap(true)
	s.mu.Unlock()
	if isWaiting {
		_ = s.conn.Control(signal) // If the file is closed, nobody waits.
	}
}

// Wake ends the Wait with that ticket at once, as a channel would. It never blocks.
func (s *Seat) Wake(t Ticket) {
	if t != seated {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setDeadline(0)
}
