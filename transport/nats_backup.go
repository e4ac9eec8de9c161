package transport

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/internal/address"
)

// backupQueue is how many messages wait for a backup connection. More are dropped, and the port
// repeats them.
const backupQueue = 4096

// brokerAddrs implements backupDialer.
func (n *NATS) brokerAddrs() []string { return n.brokers.all() }

// dialBackup implements backupDialer. The connection has the credentials and the name of n.
func (n *NATS) dialBackup(ctx context.Context, addr string) (Bus, string, error) {
	b := &NATS{cfg: n.cfg, log: slog.New(slog.DiscardHandler), brokers: n.brokers, isBackup: true}
	b.cfg.Queue = backupQueue
	d := &cancelingDialer{ctx: ctx, stop: func() bool { return false }}
	conn, err := nats.Connect(addr, append(b.options(d), nats.NoReconnect(), nats.IgnoreDiscoveredServers())...)
	if err == nil {
		if err = b.start(conn); err != nil {
			conn.Close()
		}
	}
	d.stop()
	if err != nil {
		n.log.Debug("no backup connection", slog.String("url", address.Hide(addr)), slog.String("error", address.Hide(err.Error())))
		return nil, "", err
	}
	n.log.Debug("backup connection opened", slog.String("url", address.Hide(addr)))
	return b, conn.ConnectedServerId(), nil
}

// A cancelingDialer closes its last connection when ctx is done, until stop is called. nats.Connect takes
// no ctx, and would wait for a silent broker for seconds.
type cancelingDialer struct {
	ctx  context.Context // Dial cannot take one.
	stop func() bool
}

// Dial implements [nats.CustomDialer].
func (d *cancelingDialer) Dial(network, addr string) (net.Conn, error) {
	conn, err := dialer().DialContext(d.ctx, network, addr)
	if err == nil {
		d.stop()
		d.stop = context.AfterFunc(d.ctx, func() { _ = conn.Close() })
	}
	return conn, err
}

// A skippingDialer refuses to dial one address, that of the broker that was just lost. nats.go already tries
// that broker last. But it may know the broker twice, by name and by address, and a silent broker takes
// seconds to fail.
type skippingDialer struct {
	next nats.CustomDialer
	skip *atomic.Pointer[string] // holds nil if no address is skipped
}

var errSkipped = errors.New("other brokers are tried first")

// Dial implements [nats.CustomDialer].
func (d skippingDialer) Dial(network, addr string) (net.Conn, error) {
	if skip := d.skip.Load(); skip != nil && *skip == addr {
		return nil, errSkipped
	}
	return d.next.Dial(network, addr)
}
