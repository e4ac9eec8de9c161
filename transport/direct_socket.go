package transport

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// maxHeld is the number of held bytes at which sendLater writes them.
const maxHeld = 256 << 10

// heldBuffers has the buffers in which sockets hold data back. An idle socket keeps none.
var heldBuffers = sync.Pool{New: func() any { return new([]byte) }}

// A socket is a TCP connection or a tunnel whose Write never blocks: data that the kernel does not take at once goes to a
// backlog. A port has one writer for all peers, so a peer that does not read must not hold it up.
type socket struct {
	net.Conn
	writeNow   func([]byte) int // writes as much as the kernel takes without blocking
	isBuffered bool             // false during the handshake, when Write blocks as usual
	needsFlush chan struct{}    // signals writeLoop that there is a backlog
	fullReadAt atomic.Int64     // since startTime, as a [time.Duration]

	mu      sync.Mutex // guards the fields below, and calls of writeNow
	held    *[]byte    // what was written since hold, or nil
	backlog []byte
	waiting int // bytes in backlog, plus those that flush is writing
}

var errBacklog = errors.New("the peer does not read")

// fullPacket is the size from which a packet is probably part of a larger message.
const fullPacket = 1000

// startTime lets an atomic hold a reading of the monotonic clock.
var startTime = time.Now()

// Read implements [io.Reader]. It notes the time for lastFullRead.
func (s *socket) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	if n >= fullPacket {
		s.fullReadAt.Store(int64(time.Since(startTime)))
	}
	return n, err
}

// lastFullRead returns when a full packet has last arrived.
func (s *socket) lastFullRead() time.Time { return startTime.Add(time.Duration(s.fullReadAt.Load())) }

// hold makes s collect what is written until release. TLS writes one record of 16 KiB at a time, and a system call
// costs as much as encrypting a record.
func (s *socket) hold() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held == nil {
		s.held = heldBuffers.Get().(*[]byte)
	}
}

// release writes what s has collected since hold, if that is atLeast bytes or more. Otherwise s keeps holding.
func (s *socket) release(atLeast int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	held := s.held
	if held == nil || len(*held) < atLeast {
		return nil
	}
	_, err := s.write(*held)
	s.held, *held = nil, (*held)[:0]
	heldBuffers.Put(held)
	return err
}

// Write implements [io.Writer]. Errors of the connection are returned by flush instead.
func (s *socket) Write(data []byte) (int, error) {
	if !s.isBuffered {
		return s.Conn.Write(data)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held != nil {
		*s.held = append(*s.held, data...)
		return len(data), nil
	}
	return s.write(data)
}

// write passes data to the kernel or to the backlog. s.mu is held.
func (s *socket) write(data []byte) (int, error) {
	rest := data
	switch {
	case s.waiting == 0: // Otherwise a direct write would overtake the backlog.
		rest = rest[s.writeNow(rest):]
	case s.waiting > maxBacklog:
		return 0, errBacklog
	}
	if len(rest) > 0 {
		s.backlog = append(s.backlog, rest...)
		s.waiting += len(rest)
		select {
		case s.needsFlush <- struct{}{}:
		default: // A signal is already pending.
		}
	}
	return len(data), nil
}

// flush writes the backlog, and may block. directConn.shutdown interrupts it with a deadline.
func (s *socket) flush() error {
	s.mu.Lock()
	data := s.backlog
	s.backlog = nil
	s.mu.Unlock()
	n, err := s.Conn.Write(data)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting -= n
	return err
}

// discardUnsent makes Close drop the data that the kernel has not sent yet.
func (s *socket) discardUnsent() {
	if c, ok := s.Conn.(interface{ SetLinger(seconds int) error }); ok {
		_ = c.SetLinger(0) // It fails if the connection is closed.
	}
}
