package transport

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/link/tunneling"
)

// This file lets a direct connection take a tunnel if the peer's TCP port cannot be reached; see package tunneling.
// Whoever carries a tunnel is a stranger, so its handshake always begins with TLS.

// tunnelDialTimeout is how long a node may look for a tunnel to one peer.
const tunnelDialTimeout = 15 * time.Second

// Internal is the door for the other packages of Tandem. Programs cannot call it.
func (p *Port) Internal(door.Key) portDoor { return portDoor{p} }

// A portDoor has what internal packages need of a port.
type portDoor struct{ port *Port }

// AttachTunnels keeps ends for later dials and, if they listen, admits each tunnel as a direct connection. The port must
// have direct connections.
func (pd portDoor) AttachTunnels(ends tunneling.Ends) {
	p := pd.port
	p.mu.Lock()
	d := p.direct
	d.tunnels = ends
	p.mu.Unlock()
	if ends.Listen == nil {
		return
	}
	slots := make(chan struct{}, maxHandshakes) // Strangers may fill these, and the TCP port still accepts.
	ends.Listen(p.self, func(conn net.Conn) {
		p.mu.Lock() // Close must not begin to wait for the goroutines of d while one is added.
		isClosed := p.closed
		if !isClosed {
			d.admit(conn, slots, true)
		}
		p.mu.Unlock()
		if isClosed {
			_ = conn.Close() // Nothing was sent.
		}
	})
}

// connectByTunnel opens a tunnel to a peer that has made a proposal, and starts to use it as their direct connection.
func (d *direct) connectByTunnel(to *peer, proposed *proposal) error {
	d.port.mu.Lock()
	dial := d.tunnels.Dial
	d.port.mu.Unlock()
	if dial == nil {
		return errors.New("this node opens no tunnels")
	}
	ctx, stop := context.WithTimeout(d.closing, tunnelDialTimeout)
	defer stop()
	conn, err := dial(ctx, to.id)
	if err != nil {
		return err
	}
	c := newDirectConn(conn)
	c.peer = to // It gets no peerAddr, because what answers there says nothing about the peer.
	return d.introduce(c, true, proposed.Ticket)
}
