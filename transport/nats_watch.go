package transport

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/internal/link/lag"
)

// startPings pings the broker until the bus is closed. The pings of nats.go cannot tell an answer that waits behind
// data from one that never comes.
func (n *NATS) startPings() {
	ctx, stop := context.WithCancel(context.Background())
	n.stopPings = stop
	n.pinging.Go(func() {
		tick := time.NewTimer(untilPing(time.Now()))
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				tick.Reset(untilPing(time.Now()))
			case <-ctx.Done():
				return
			}
			if conn := n.conn.Load(); conn.IsConnected() { // It may wait for a reconnect, which replaces the socket.
				n.dropShunned(conn)
				n.socket.Load().ping(func() error { return conn.FlushTimeout(2 * (pongTimeout + lag.MaxSlack)) })
			}
		}
	})
}

// pingGrid divides pingInterval. Pings are sent at its multiples on the wall clock. A node then wakes once for both of
// its connections, and a broker once for many nodes, as far as their clocks agree.
const pingGrid = 100 * time.Millisecond

// untilPing returns the time from now to the next ping, which is at most pingInterval.
func untilPing(now time.Time) time.Duration {
	return pingInterval - time.Duration(now.Nanosecond())%pingGrid
}

// A watchingDialer makes each new connection the socket of its bus.
type watchingDialer struct {
	next nats.CustomDialer
	bus  *NATS
}

// Dial implements [nats.CustomDialer].
func (d watchingDialer) Dial(network, addr string) (net.Conn, error) {
	conn, err := d.next.Dial(network, addr)
	if err != nil {
		return nil, err
	}
	watched := &watchedConn{Conn: conn}
	d.bus.socket.Store(watched)
	return watched, nil
}

// A watchedConn is a connection to a broker, below TLS. It measures how far it lags, and stretches its timeouts by that.
type watchedConn struct {
	net.Conn

	mu       sync.Mutex // Guards what follows.
	gauge    lag.Gauge
	bytes    int // In both directions, since the last answer to a ping.
	readAt   time.Time
	pingedAt time.Time     // Zero while no ping is open.
	applied  time.Duration // The slack that the kernel knows.
	isStale  bool
	greeting greeting
}

// ping calls roundTrip, and records its time as a measure of the lag. If it takes longer than pongTimeout and the
// slack, reads of c fail, which closes it.
func (c *watchedConn) ping(roundTrip func() error) {
	began := time.Now()
	var timer *time.Timer
	c.mu.Lock()
	c.pingedAt = began
	timer = time.AfterFunc(pongTimeout, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !c.pingedAt.Equal(began) { // The answer has just come.
			return
		}
		if left := pongTimeout + c.slackLocked() - time.Since(began); left > 0 {
			timer.Reset(left)
			return
		}
		c.isStale = true
		_ = c.SetReadDeadline(time.Unix(1, 0)) // The reader of nats.go then closes c.
	})
	c.mu.Unlock()
	err := roundTrip()
	c.mu.Lock()
	defer c.mu.Unlock()
	timer.Stop()
	if err == nil {
		c.gauge.Add(time.Now(), time.Since(began), c.bytes >= lag.Small)
	}
	c.pingedAt, c.bytes = time.Time{}, 0
	c.tellKernel()
}

// slack returns how much longer than usual an answer may take on c.
func (c *watchedConn) slack() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.slackLocked()
}

// slackLocked returns how much longer than usual an answer may take, with c.mu held. It counts an open ping only up to
// the last byte that has arrived, so a silent broker gains nothing.
func (c *watchedConn) slackLocked() time.Duration {
	now, open := time.Now(), c.gauge
	if !c.pingedAt.IsZero() && c.bytes >= lag.Small {
		open.Add(now, c.readAt.Sub(c.pingedAt), true)
	}
	return max(c.gauge.Slack(now), open.Slack(now))
}

// tellKernel sets the kernel's timeout for unacknowledged data to sendTimeout and the slack, if that has changed. c.mu
// is held.
func (c *watchedConn) tellKernel() {
	slack := c.slackLocked().Round(time.Second)
	if slack == c.applied {
		return
	}
	c.applied = slack
	conn := c.Conn
	if peeked, ok := conn.(*peekedConn); ok {
		conn = peeked.Conn
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			_ = setSendTimeout(raw, sendTimeout+slack) // It fails if the connection is closed.
		}
	}
}

// Read implements [io.Reader]. Bytes that arrive during a ping may add to the slack. Read fails once a ping has timed
// out.
func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isStale {
		return 0, nats.ErrStaleConnection
	}
	c.greeting.add(p[:n])
	c.bytes = min(c.bytes+n, lag.Small)
	if n > 0 && !c.pingedAt.IsZero() {
		c.readAt = time.Now()
		c.tellKernel()
	}
	return n, err
}

// Write implements [io.Writer]. It adds the slack to the deadline that nats.go has set.
func (c *watchedConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	c.bytes = min(c.bytes+len(p), lag.Small)
	c.mu.Unlock()
	n, err := c.Conn.Write(p)
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return n, err
	}
	slack := c.slack()
	if slack == 0 || c.SetWriteDeadline(time.Now().Add(slack)) != nil {
		return n, err
	}
	more, err := c.Conn.Write(p[n:])
	return n + more, err
}
