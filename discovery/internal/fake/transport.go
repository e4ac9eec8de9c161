package fake

import (
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// A SlowTransport is a gossip network on which connections to the address Slow time out.
type SlowTransport struct {
	memberlist.NodeAwareTransport
	Slow string
}

// DialAddressTimeout implements [memberlist.NodeAwareTransport].
func (s *SlowTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if a.Addr == s.Slow {
		time.Sleep(timeout)
		return nil, errors.New("connection timed out")
	}
	return s.NodeAwareTransport.DialAddressTimeout(a, timeout)
}

// A Meter is a gossip network that counts bytes: those of the packets that a member sends, and those in both
// directions of the streams that it opens.
type Meter struct {
	memberlist.NodeAwareTransport
	Packets, Streams atomic.Int64
}

// WriteTo implements [memberlist.NodeAwareTransport].
func (m *Meter) WriteTo(b []byte, addr string) (time.Time, error) {
	m.Packets.Add(int64(len(b)))
	return m.NodeAwareTransport.WriteTo(b, addr)
}

// WriteToAddress implements [memberlist.NodeAwareTransport].
func (m *Meter) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	m.Packets.Add(int64(len(b)))
	return m.NodeAwareTransport.WriteToAddress(b, a)
}

// DialTimeout implements [memberlist.NodeAwareTransport].
func (m *Meter) DialTimeout(addr string, d time.Duration) (net.Conn, error) {
	return m.metered(m.NodeAwareTransport.DialTimeout(addr, d))
}

// DialAddressTimeout implements [memberlist.NodeAwareTransport].
func (m *Meter) DialAddressTimeout(a memberlist.Address, d time.Duration) (net.Conn, error) {
	return m.metered(m.NodeAwareTransport.DialAddressTimeout(a, d))
}

// metered wraps the result of a dial, so that the connection counts its bytes.
func (m *Meter) metered(c net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return meteredConn{c, m}, nil
}

// A meteredConn adds the bytes that it writes and reads to meter.Streams.
type meteredConn struct {
	net.Conn
	meter *Meter
}

func (c meteredConn) Write(b []byte) (int, error) {
	c.meter.Streams.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func (c meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.meter.Streams.Add(int64(n))
	return n, err
}
