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

// attachments are the subscriptions and services of a bus. nats.go renews them when it reconnects. But it
// closes a connection for good after a server error that it does not know, such as one about a message that
// has become too large. The bus then opens a new connection and attaches them there.
type attachments struct {
	mu      sync.Mutex // guards all below, and is held while something is attached
	all     map[*attachment]bool
	renewed time.Time // when the connection was last replaced
}

// An attachment is a subscription or service that can be set up again on a new connection.
type attachment struct {
	attach func(*nats.Conn) (detach func(), err error)
	detach func() // removes it from the current connection; nil if attach failed there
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

// closed is called by nats.go when a connection has been closed for good. Unless the bus is closing or is a
// backup, it opens a replacement, which keeps trying to connect for as long as the bus lives.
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
	// Log: Usually somebody has lowered a limit of the NATS server. The error names it.
	n.log.Error("broker ended the connection; a new one replaces it", slog.Any("error", err))
	// The gate stays shut until all subscriptions are attached to the new connection.
	gated := &gatedDialer{next: n.redialer}
	conn, err := nats.Connect(n.firstURLs(), append(n.options(gated), nats.RetryOnFailedConnect(true), nats.ConnectHandler(n.reconnected))...)
	if err != nil {
		// Connect can fail here only for invalid options, and Dial has checked them.
		// Log: Restart the process, and report this.
		n.log.Error("BUG: no connection replaces the one that ended", slog.Any("error", err))
		return
	}
	n.isFlapping.Store(time.Since(n.attached.renewed) < 2*refusedWait)
	n.attached.renewed = time.Now()
	n.lost.Store(conn) // It has never been connected, so disconnected will not store it for nextReconnectDelay.
	n.conn.Store(conn)
	for a := range n.attached.all {
		if a.detach, err = a.attach(conn); err != nil {
			// Log: The process no longer receives all its messages. Restart it.
			n.log.Error("a subscription is lost with the connection", slog.Any("error", err))
		}
	}
	gated.isOpen.Store(true)
	if n.closing.Load() { // A concurrent Close may have seen only the old connection.
		conn.Close()
	}
}

// A gatedDialer fails every dial until isOpen is set. That makes nats.Connect return at once, so that
// subscriptions can be attached before the connection is established.
type gatedDialer struct {
	next   nats.CustomDialer
	isOpen atomic.Bool
}

var errNotYet = errors.New("the connection is being prepared")

// Dial implements [nats.CustomDialer].
func (d *gatedDialer) Dial(network, addr string) (net.Conn, error) {
	if !d.isOpen.Load() {
		return nil, errNotYet
	}
	return d.next.Dial(network, addr)
}
