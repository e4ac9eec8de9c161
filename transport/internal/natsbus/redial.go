package natsbus

import (
	"context"
	"errors"
	"io"
	"net"
	"net/url"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/sleep"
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
//  3. If one of them answers first, every other address is skipped until nats.go dials that one.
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
}

func newRedialer(cfg DialConfig, b *brokers) *redialer {
	isTLSFirst := cfg.servers() != cfg.URL
	return &redialer{dial: dialer().DialContext, brokers: b, greets: !isTLSFirst && !b.hasScheme("ws") && !b.hasScheme("wss")}
}

// connected prepares for the loss of the connection to addr.
func (d *redialer) connected(addr string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lost, d.isRacing, d.winner = addr, true, ""
}

// endRound lets nats.go dial every address again. It reports whether the lost address has won the round. nats.go
// dials that one next.
func (d *redialer) endRound() (isBack bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	isBack = d.winner != "" && d.winner == d.lost
	d.lost, d.isRacing, d.winner = "", false, ""
	return isBack
}

// Dial implements nats.CustomDialer.
func (d *redialer) Dial(network, addr string) (net.Conn, error) {
	d.mu.Lock()
	isSkipped, isRacing := addr == d.lost || d.winner != "" && addr != d.winner, d.isRacing
	if !isSkipped {
		d.winner = ""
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
	winners := make(chan string, 1) // Only the first one counts.
	var rivals sync.WaitGroup
	for _, one := range d.brokers.all() {
		if u, err := url.Parse(one); err == nil && u.Host != addr {
			rivals.Go(func() {
				if at, ok := d.await(ctx, network, u.Host); ok {
					select {
					case winners <- at:
						stop()
					default:
					}
				}
			})
		}
	}
	conn, err := d.answer(ctx, network, addr)
	stop()
	rivals.Wait()
	if err == nil || len(winners) == 0 {
		return conn, err
	}
	winner := <-winners
	if winner == addr { // It has won under its name.
		return d.dial(context.Background(), network, addr)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isRacing, d.winner = false, winner
	return nil, errSkipped
}

// await tries host until it answers or ctx is done. It returns the IP address and port, as nats.go would dial them.
func (d *redialer) await(ctx context.Context, network, host string) (addr string, ok bool) {
	pause := acceptHeadStart
	if d.greets {
		pause = headStart
	}
	for ; sleep.For(ctx, pause) == nil; pause = rivalPause {
		if conn, err := d.answer(ctx, network, host); err == nil {
			addr = conn.RemoteAddr().String()
			_ = conn.Close() // Nothing was sent.
			return addr, true
		}
	}
	return "", false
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
