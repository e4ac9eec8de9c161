package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"net/url"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
)

const (
	// headStart is how long an address has to answer before the other known ones are tried beside it.
	headStart = 50 * time.Millisecond

	// acceptHeadStart replaces headStart for brokers that do not speak first. A frozen one of them accepts connections
	// like any other, so it could win against one that works but is far away.
	acceptHeadStart = 250 * time.Millisecond

	// rivalPause is the pause between two tries of one of the other addresses. A load balancer may lead to the broker
	// that has stopped for a moment longer.
	rivalPause = 100 * time.Millisecond

	// spareTime is how long the connection of a winner waits for nats.go. Brokers allow 2 seconds for the login.
	spareTime = time.Second
)

var errSkipped = errors.New("other brokers are tried first")

// A redialer makes the connections of a bus, and finds a broker that works soon after one was lost.
//
// nats.go dials the addresses of its pool one by one, the lost one last, and waits for each. But brokers advertise
// addresses that a client behind a load balancer can never reach, and the address of that balancer is the lost one. So
// in nats.go's first round after a loss, these rules hold:
//
//  1. The lost address is skipped. nats.go may know it twice, by name and by address, and a silent broker takes seconds
//     to fail.
//  2. If an address has not answered after headStart, all known ones are tried beside it, the lost one included.
//  3. If one of them answers first, every other address is skipped until nats.go dials that one. It then gets the
//     connection that has answered, because a load balancer may lead a new one to the broker that has stopped.
//
// There is one winner for each loss, so a near broker that rejects the login cannot keep the bus from a distant one.
type redialer struct {
	dial    func(ctx context.Context, network, addr string) (net.Conn, error)
	brokers *brokers
	greets  bool // Brokers send the first byte. Only that byte counts as an answer, because a frozen process accepts connections.

	mu       sync.Mutex // guards all below
	lost     string     // the address of the latest connection; "" after the first round
	isRacing bool       // rule 2 applies
	winner   string     // the address of rule 3, or ""
	spare    *spare     // the connection of rule 3, or nil
}

// A spare is a connection that is closed unless it is taken within spareTime.
type spare struct {
	conn   net.Conn
	expiry *time.Timer
}

func newSpare(conn net.Conn) *spare {
	return &spare{conn, time.AfterFunc(spareTime, func() { _ = conn.Close() })} // Nothing was sent.
}

// take returns the connection if it leads to addr and is still open. s may be nil.
func (s *spare) take(addr string) (conn net.Conn, ok bool) {
	if s == nil || s.conn.RemoteAddr().String() != addr || !s.expiry.Stop() {
		return nil, false
	}
	return s.conn, true
}

func newRedialer(cfg DialConfig, b *brokers) *redialer {
	isTLSFirst := cfg.servers() != cfg.URL
	return &redialer{dial: dialer().DialContext, brokers: b, greets: !isTLSFirst && !b.hasScheme("ws") && !b.hasScheme("wss")}
}

// connected prepares for the loss of the connection to addr.
func (d *redialer) connected(addr string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lost = addr
	d.isRacing = true
	d.winner = ""
}

// prefer makes conn the winner of this round, or of the next if the bus is still connected.
func (d *redialer) prefer(conn net.Conn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isRacing = false
	d.winner = conn.RemoteAddr().String()
	d.spare = newSpare(conn)
}

// endRound lets nats.go dial every address again. It reports whether the lost address has won the round. nats.go
// dials that one next.
func (d *redialer) endRound() (isBack bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	isBack = d.winner != "" && d.winner == d.lost
	d.lost = ""
	d.isRacing = false
	d.winner = ""
	return isBack
}

// Dial implements nats.CustomDialer.
func (d *redialer) Dial(network, addr string) (net.Conn, error) {
	d.mu.Lock()
	isSkipped, isRacing := addr == d.lost || d.winner != "" && addr != d.winner, d.isRacing
	if !isSkipped {
		d.winner = ""
		if conn, ok := d.spare.take(addr); ok {
			d.mu.Unlock()
			return conn, nil
		}
	}
	d.mu.Unlock()
	switch {
	case isSkipped:
		return nil, errSkipped
	case isRacing:
		return d.race(network, addr)
	}
	return d.dial(context.Background(), network, addr)
}

// race connects to addr, unless another address answers first.
func (d *redialer) race(network, addr string) (net.Conn, error) {
	ctx, stop := context.WithTimeout(context.Background(), loginTimeout)
	winners := make(chan net.Conn, 1) // Only the first one counts.
	var rivals sync.WaitGroup
	for _, one := range d.brokers.all() {
		if u, err := url.Parse(one); err == nil && u.Host != addr {
			rivals.Go(func() {
				if conn, ok := d.await(ctx, network, u.Host); ok {
					select {
					case winners <- conn:
						stop()
					default:
						_ = conn.Close() // Nothing was sent.
					}
				}
			})
		}
	}
	conn, err := d.answer(ctx, network, addr)
	stop()
	rivals.Wait()
	if len(winners) == 0 {
		return conn, err
	}
	won := <-winners
	winner := won.RemoteAddr().String() // The IP address and port, as nats.go dials them.
	switch {
	case err == nil:
		_ = won.Close() // Nothing was sent.
		return conn, nil
	case winner == addr: // It has won under its name.
		return won, nil
	}
	d.prefer(won)
	return nil, errSkipped
}

// await tries host until it answers or ctx is done.
func (d *redialer) await(ctx context.Context, network, host string) (conn net.Conn, ok bool) {
	pause := acceptHeadStart
	if d.greets {
		pause = headStart
	}
	for ; sleep.For(ctx, pause) == nil; pause = rivalPause {
		if conn, err := d.answer(ctx, network, host); err == nil {
			return conn, true
		}
	}
	return nil, false
}

// answer returns a connection to addr once the broker there has answered.
func (d *redialer) answer(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := d.dial(ctx, network, addr)
	if err != nil || !d.greets {
		return conn, err
	}
	keep := context.AfterFunc(ctx, func() { _ = conn.Close() })
	first := make([]byte, 1)
	_, err = io.ReadFull(conn, first)
	if !keep() {
		err = context.Cause(ctx)
	}
	if err != nil {
		_ = conn.Close() // The first error says more.
		return nil, err
	}
	return &peekedConn{conn, first}, nil
}

// A peekedConn is a connection whose first bytes have been read already.
type peekedConn struct {
	net.Conn
	unread []byte
}

// Read implements [io.Reader].
func (c *peekedConn) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}
