package web

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Listen listens on a TCP address for a [Server]. Clients that ask for Multipath TCP get plain
// TCP: of several paths, the server could check only the first.
func Listen(addr string) (net.Listener, error) {
	var config net.ListenConfig
	config.SetMultipathTCP(false)
	return config.Listen(context.Background(), "tcp", addr)
}

// tcpState is what the kernel knows about the other end of a connection.
type tcpState struct {
	closed     bool          // The connection was reset, or the kernel has given up.
	silence    time.Duration // The time since the last packet from the client.
	unanswered bool          // The client has not answered the latest data, or several probes.
	backingOff bool          // Retransmissions or window probes are sent at growing intervals.
	inFlight   bool          // Data was sent that is not acknowledged.
	unsent     bool          // Data waits for the client to make room.
	acked      uint64        // How many bytes the client has acknowledged.
}

// A monitor closes a connection whose client's machine has not answered for timeout.
//
// TCP keep-alive cannot do that alone, because it is suspended while data waits to be sent or
// acknowledged. TCP_USER_TIMEOUT covers that time, but starts anew with a heartbeat, and also
// disconnects a live client whose receive window stays closed. So keep-alive only makes an idle
// client answer, and the monitor asks the kernel when the last answer came. Where the kernel does
// not tell, only keep-alive is left.
//
// A monitor also extends the write deadline while a slow client makes progress. The kernel wakes a writer only when a
// third of its buffer is free, which may be more than a megabyte.
type monitor struct {
	conn    *net.TCPConn
	timeout time.Duration
	cancel  context.CancelFunc // Cancels the requests of conn.

	hasVanished  atomic.Bool
	writeTimeout atomic.Int64 // of the latest response, as a [time.Duration]; if zero, no deadline is extended

	mu         sync.Mutex  // Guards the fields below, and is held during a check.
	timer      *time.Timer // runs the next check; nil once stopped
	requests   int         // number of requests being handled
	unanswered bool        // tcpState.unanswered at the last check
	acked      uint64      // tcpState.acked at the last check
	limited    bool        // limitBackoff has lowered the kernel's maximum backoff
}

// newMonitor monitors c until stop. It returns nil if c is not a TCP connection.
func newMonitor(c net.Conn, timeout time.Duration, cancel context.CancelFunc) *monitor {
	if encrypted, ok := c.(*tls.Conn); ok {
		c = encrypted.NetConn()
	}
	conn, ok := c.(*net.TCPConn)
	if !ok {
		return nil
	}
	idle, interval := max(timeout/4, time.Second), max(timeout/10, time.Second)
	_ = conn.SetKeepAliveConfig(net.KeepAliveConfig{ // It fails if the client has left already.
		Enable: true, Idle: idle, Interval: interval, Count: int((timeout-idle)/interval) + 1,
	})
	m := &monitor{conn: conn, timeout: timeout, cancel: cancel}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.timer = time.AfterFunc(timeout/4, m.check)
	return m
}

// stop ends the checks, and waits for one that is running.
func (m *monitor) stop() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.timer != nil {
		m.timer.Stop()
		m.timer = nil
	}
}

// check closes the connection if the client is gone, and otherwise schedules the next check.
func (m *monitor) check() {
	m.mu.Lock()
	defer m.mu.Unlock()
	state, err := readTCPState(m.conn)
	if err != nil || m.timer == nil {
		return
	}
	// It takes two checks, because the answer to a packet that was just sent may be on its way.
	isUnresponsive := state.silence >= m.timeout && state.unanswered && m.unanswered
	if state.closed || isUnresponsive {
		m.hasVanished.Store(state.silence >= m.timeout)
		m.cancel() // net/http notices a closed connection only while it reads from it.
		m.reset()
		return
	}
	if d := time.Duration(m.writeTimeout.Load()); d > 0 && state.unsent && state.acked > m.acked {
		_ = m.conn.SetWriteDeadline(time.Now().Add(d)) // It fails if the connection is closed.
	}
	m.unanswered, m.acked = state.unanswered, state.acked
	m.limitBackoff(state)
	step := m.timeout / 20
	m.timer.Reset(min(max(m.timeout-step-state.silence, step), m.timeout/4))
}

// HasVanished reports whether the connection of r was closed because the client's machine has stopped answering.
func HasVanished(r *http.Request) bool {
	m, ok := r.Context().Value(monitorKey{}).(*monitor)
	return ok && m.hasVanished.Load()
}

// reset closes the connection, and discards unsent data.
func (m *monitor) reset() {
	_, _ = m.conn.SetLinger(0), m.conn.Close() // They fail if it is closed already.
}

// limitBackoff makes the kernel probe a client that does not read every few seconds. By default
// the interval grows to two minutes, and a client that vanishes is noticed that much later. m.mu
// is held.
func (m *monitor) limitBackoff(state tcpState) {
	switch {
	case !state.backingOff || m.requests == 0:
		m.restoreBackoff()
	case state.inFlight: // If the window has shrunk, Linux gives up after twice the limit.
		m.limited = setMaxBackoff(m.conn, m.timeout*2/5) == nil
	default:
		m.limited = setMaxBackoff(m.conn, m.timeout/6) == nil
	}
}

// restoreBackoff undoes limitBackoff. m.mu is held.
func (m *monitor) restoreBackoff() {
	if m.limited {
		m.limited = false
		_ = setMaxBackoff(m.conn, defaultMaxBackoff) // It fails if the connection is closed.
	}
}

// defaultMaxBackoff is the longest interval between Linux's retransmissions or window probes.
const defaultMaxBackoff = 2 * time.Minute

// begin records that a request is being handled, until end.
func (m *monitor) begin() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requests++
}

// end records that a request was handled. If its client has stopped reading, end waits until the
// client reads again, but no longer than idleTimeout, or until ctx is done or stopping is closed.
// The connection may be closed next, and Linux drops the unsent data of a closed connection after
// ten window probes, which take less time under limitBackoff.
func (m *monitor) end(ctx context.Context, stopping <-chan struct{}) (waited bool) {
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.requests--
		m.restoreBackoff()
	}()
	for deadline := time.Now().Add(idleTimeout); m.isStalled() && time.Now().Before(deadline); waited = true {
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done(): // A write has failed, or the client is gone.
			return true
		case <-stopping:
			return true
		}
	}
	return waited
}

// isStalled reports whether the kernel is backing off under the limit of limitBackoff.
func (m *monitor) isStalled() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.limited {
		return false
	}
	state, err := readTCPState(m.conn)
	return err == nil && !state.closed && state.backingOff
}
