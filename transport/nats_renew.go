package transport

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/fault"
)

// attachments are the subscriptions and services of a bus. nats.go renews them when it connects
// again. But it closes a connection for good after an error of the server that it does not know,
// such as a message that has become too large. Then they move to a new connection.
type attachments struct {
	mu      sync.Mutex // guards all below, and is held while something is attached
	all     map[*attachment]bool
	renewed time.Time // when they last moved
}

// An attachment can be made on any connection.
type attachment struct {
	attach func(*nats.Conn) (detach func(), err error)
	detach func() // from the current connection; nil: it failed there
}

// attach calls f with the connection, and again with each that replaces it. detach may be called
// twice.
func (n *NATS) attach(f func(*nats.Conn) (detach func(), err error)) (detach func(), err error) {
	n.attached.mu.Lock()
	defer n.attached.mu.Unlock()
	a := &attachment{attach: f}
	if a.detach, err = f(n.conn.Load()); err != nil {
		return nil, err
	}
	if n.attached.all == nil {
		n.attached.all = make(map[*attachment]bool)
	}
	n.attached.all[a] = true
	return func() {
		n.attached.mu.Lock()
		isAttached, detach := n.attached.all[a], a.detach
		delete(n.attached.all, a)
		n.attached.mu.Unlock()
		if isAttached && detach != nil {
			detach()
		}
	}, nil
}

// closed is called when a connection has been closed for good. If that was not this process's
// wish, a new one takes its place, which tries to connect for as long as the bus lives.
func (n *NATS) closed(old *nats.Conn) {
	n.attached.mu.Lock()
	defer n.attached.mu.Unlock()
	if n.conn.Load() != old {
		return // It never came into use, or was replaced.
	}
	if n.closing.Load() || n.isBackup {
		n.setDown(fault.ErrClosed)
		return
	}
	err := withSettingHint(old.LastError())
	n.setDown(fmt.Errorf("%w: %w", ErrDisconnected, err))
	n.log.Error("broker ended the connection; a new one replaces it", slog.Any("error", err))
	gated := &gatedDialer{Dialer: dialer()}
	conn, err := nats.Connect(n.cfg.servers(), append(n.options(gated), nats.RetryOnFailedConnect(true), nats.ConnectHandler(n.reconnected))...)
	if err != nil {
		n.log.Error("BUG: no connection replaces the one that ended", slog.Any("error", err)) // Dial has checked all options.
		return
	}
	n.isFlapping.Store(time.Since(n.attached.renewed) < 2*refusedWait)
	n.attached.renewed = time.Now()
	n.lost.Store(conn)
	n.conn.Store(conn)
	for a := range n.attached.all {
		if a.detach, err = a.attach(conn); err != nil {
			n.log.Error("a subscription is lost with the connection", slog.Any("error", err))
		}
	}
	gated.isOpen.Store(true)
	if n.closing.Load() { // Close may have closed the old one.
		conn.Close()
	}
}

// A door lets nobody through until it is open. So nats.Connect returns at once, and its connection
// is ready for use before it connects.
type gatedDialer struct {
	*net.Dialer
	isOpen atomic.Bool
}

var errNotYet = errors.New("the connection is being prepared")

// Dial implements [nats.CustomDialer].
func (d *gatedDialer) Dial(network, addr string) (net.Conn, error) {
	if !d.isOpen.Load() {
		return nil, errNotYet
	}
	return d.Dialer.Dial(network, addr)
}
