package transport

import (
	"context"
	"log/slog"
	"net"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/internal/base/address"
)

// backupQueue is how many messages wait for a backup connection. More are dropped, and the port
// repeats them.
const backupQueue = 4096

// moveTimeout is how long a bus may take to move to another broker, if it tries a silent one first.
const moveTimeout = loginTimeout + connectTimeout

// natsFailover implements [busFailover] for a bus. It is a type of its own because the methods of NATS are public.
type natsFailover struct{ bus *NATS }

// BrokerAddrs implements [busFailover]. The addresses include credentials, so they must not be logged as they are.
func (f natsFailover) BrokerAddrs() []string { return f.bus.brokers.all() }

// IsMoving implements [busFailover]. bus is what the port uses, which is not a *NATS if a user has wrapped it. An
// outage longer than moveTimeout is no longer a move.
func (f natsFailover) IsMoving(bus Bus) bool {
	n, ok := bus.(*NATS)
	return ok && n.Outage() < moveTimeout
}

// DialBackup opens a connection with the credentials and the name of the bus. The backup has a queue, so that its
// Publish never blocks. It logs nothing itself, because losing a backup is no outage of the node.
func (f natsFailover) DialBackup(ctx context.Context, addr string) (Bus, string, error) {
	n := f.bus
	d := &cancelingDialer{ctx: ctx, stop: func() bool { return false }}
	b, err := n.dialFixed(addr, n.cfg.Name, d)
	d.stop() // From here on, the connection outlives ctx.
	if err != nil {
		n.log.Debug("no backup connection", slog.String("url", address.Hide(addr)), slog.String("error", address.Hide(err.Error())))
		return nil, "", err
	}
	n.log.Debug("backup connection opened", slog.String("url", address.Hide(addr)))
	return b, b.conn.Load().ConnectedServerId(), nil
}

// dialFixed opens a further bus with the credentials of n, which stays with one broker and never reconnects.
func (n *NATS) dialFixed(addr, name string, d nats.CustomDialer) (*NATS, error) {
	b := &NATS{cfg: n.cfg, log: slog.New(slog.DiscardHandler), brokers: n.brokers, redialer: new(redialer), isBackup: true}
	b.cfg.Name, b.cfg.Queue = name, backupQueue
	conn, err := nats.Connect(addr, append(b.options(d), nats.NoReconnect(), nats.IgnoreDiscoveredServers())...)
	if err != nil {
		return nil, err
	}
	if err := b.start(conn); err != nil {
		conn.Close()
		return nil, err
	}
	return b, nil
}

// A cancelingDialer closes its last connection when ctx is done, until stop is called. nats.Connect takes
// no ctx, and would wait for a silent broker for seconds.
type cancelingDialer struct {
	ctx  context.Context // Dial cannot take one.
	stop func() bool     // detaches the last connection from ctx; never nil
}

// Dial implements [nats.CustomDialer].
func (d *cancelingDialer) Dial(network, addr string) (net.Conn, error) {
	conn, err := dialer().DialContext(d.ctx, network, addr)
	if err == nil {
		d.stop() // Only the newest connection is closed with ctx.
		d.stop = context.AfterFunc(d.ctx, func() { _ = conn.Close() })
	}
	return conn, err
}
