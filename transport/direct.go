package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// A DirectConfig says how a port connects directly to the nodes that it talks to.
type DirectConfig struct {
	// Listen is the host:port on which the node accepts roads. With port 0, it listens on a free
	// port, and only when it first needs to.
	Listen string
	// Advertise is the address at which others reach that port, if the host of Listen is unspecified.
	Advertise netip.Addr
	// Prover proves and checks the keys of nodes. If nil, a node only proves that it gets the
	// messages for its uuid on the bus.
	Prover Prover
	// Patience is how long a peer may acknowledge nothing before the bus takes over from its road.
	// It should be well below the port's Grace. If zero, 750 milliseconds.
	Patience time.Duration
	// Logger is told why a road was not built. If nil, nothing is logged.
	Logger *slog.Logger
}

// A Prover has the keys of a node. Its methods may be called at the same time.
type Prover interface {
	// Prove returns the answer of this node to a challenge.
	Prove(challenge []byte) ([]byte, error)
	// Verify returns an error unless proof is the answer of that node.
	Verify(node identity.UUID, challenge, proof []byte) error
}

// ErrListen is matched by all errors of [Port.OpenDirect].
var ErrListen = errors.New("cannot listen for direct connections")

// ErrGone is why a link is lost if the peer's road has broken, its port refuses connections, and
// nobody subscribes for it. So its process has ended.
var ErrGone = errors.New("nobody listens there any more")

const (
	maxDirectConns = 256 // Further peers are reached by the bus.
	maxHandshakes  = 64  // At the same time, in each direction.

	directDialTimeout = time.Second     // For a connection. Then the peer tries the other direction.
	handshakeTimeout  = 3 * time.Second // For TLS and the proofs.
)

// direct builds and owns the roads of a port.
type direct struct {
	cfg        DirectConfig
	port       *Port
	loopbackID string                      // See [place].
	listen     func() (string, error)      // Listens, once, and returns the address for others.
	serverTLS  func() (*tls.Config, error) // Makes a certificate, once.
	closing    context.Context             // Of the port, not of a call.
	close      context.CancelFunc
	dialing    chan struct{} // Holds an element for each handshake that this node has begun.
	accepting  chan struct{} // Likewise for those of others.
	wg         sync.WaitGroup
}

// OpenDirect lets the port send batches over a road, a TCP connection between two nodes, whenever it
// has one. The package's doc says how. It may be called once.
func (p *Port) OpenDirect(cfg DirectConfig) error {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	d := &direct{
		cfg: cfg, port: p, loopbackID: loopbackID(), serverTLS: sync.OnceValues(selfSigned),
		dialing: make(chan struct{}, maxHandshakes), accepting: make(chan struct{}, maxHandshakes),
	}
	at, err := net.ResolveTCPAddr("tcp", cfg.Listen)
	if err == nil && (at.IP == nil || at.IP.IsUnspecified()) && (!cfg.Advertise.IsValid() || cfg.Advertise.IsLoopback()) {
		err = errors.New("give an address at which other nodes reach this one")
	}
	d.closing, d.close = context.WithCancel(context.Background())
	d.listen = sync.OnceValues(func() (string, error) { return d.bind(at) })
	if err == nil && at.Port != 0 {
		_, err = d.listen()
	}
	p.mu.Lock()
	if err == nil && (p.closed || p.direct != nil) {
		err = fault.ErrMisuse
	}
	if err == nil {
		p.direct, p.table.directTimeout = d, cmp.Or(cfg.Patience, 750*time.Millisecond)
		p.seat.Open()
	}
	p.mu.Unlock()
	if err != nil {
		d.stop()
		return fmt.Errorf("%w on %s: %w", ErrListen, cfg.Listen, err)
	}
	return nil
}

// Direct returns the nodes to which the port has a road now.
func (p *Port) Direct() (nodes []identity.UUID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id := range p.table.directPeers {
		nodes = append(nodes, id)
	}
	return nodes
}

// stop ends all goroutines of d, which may be nil.
func (d *direct) stop() {
	if d != nil {
		d.close()
		d.wg.Wait()
	}
}

// bind listens at an address until d stops, and returns the address for others.
func (d *direct) bind(at *net.TCPAddr) (string, error) {
	l, err := net.ListenTCP("tcp", at)
	if err != nil {
		return "", err
	}
	own := l.Addr().(*net.TCPAddr).AddrPort()
	host := own.Addr().Unmap()
	if host.IsUnspecified() {
		host = d.cfg.Advertise
	}
	d.wg.Go(func() {
		<-d.closing.Done()
		_ = l.Close() // It has written nothing.
	})
	d.wg.Go(func() { d.accept(l, d.isEncrypted(host)) })
	return netip.AddrPortFrom(host, own.Port()).String(), nil
}

// isEncrypted reports whether a road to a listener on that host has TLS.
func (d *direct) isEncrypted(host netip.Addr) bool { return d.cfg.Prover != nil || !host.IsLoopback() }

// self returns where others reach this node.
func (d *direct) ownLocation() location {
	addr, err := d.listen()
	if err != nil { // It can still dial.
		d.logFailure(d.port.self, err)
	}
	return location{addr, d.loopbackID}
}

func (d *direct) logFailure(peer identity.UUID, err error) {
	if d.closing.Err() == nil {
		d.cfg.Logger.Debug("no direct connection", slog.String("peer", peer.String()), slog.String("error", err.Error()))
	}
}

// accept accepts roads until l is closed.
func (d *direct) accept(l *net.TCPListener, encrypted bool) {
	for d.closing.Err() == nil {
		tcp, err := l.AcceptTCP()
		if err != nil { // The process may be out of descriptors.
			d.sleep(100 * time.Millisecond)
			continue
		}
		accepted := d.tryGo(d.accepting, func() {
			c := newDirectConn(tcp)
			if err := d.runHandshake(c, encrypted, nil); err != nil {
				c.reject(d, err)
				return
			}
			d.start(c)
		})
		if !accepted {
			_ = tcp.Close() // Its node stays with the bus.
		}
	}
}

// try runs f on a goroutine that holds one of slots, and reports whether one was free.
func (d *direct) tryGo(slots chan struct{}, f func()) bool {
	select {
	case slots <- struct{}{}:
		d.wg.Go(func() { f(); <-slots })
		return true
	default:
		return false
	}
}

// pause waits, and reports whether d still runs.
func (d *direct) sleep(t time.Duration) bool {
	select {
	case <-time.After(t):
		return true
	case <-d.closing.Done():
		return false
	}
}

// invite asks a peer to connect to this node. It never waits.
func (d *direct) invite(to *peer) { d.tryGo(d.dialing, func() { d.sendOffer(to) }) }

func (d *direct) sendOffer(to *peer) {
	o := offer{Ticket: newTicket(), At: d.ownLocation()}
	d.port.mu.Lock()
	to.direct.ticket = o.Ticket
	d.port.mu.Unlock()
	d.sendSignal(to, signalMsg{Offer: &o}, "")
}

// hear handles a note of a peer. The port's lock is held.
func (d *direct) handleSignal(from *peer, n signalMsg) {
	t := d.port.table
	switch {
	case n.Offer != nil && len(t.directPeers) < maxDirectConns:
		d.tryGo(d.dialing, func() { d.acceptOffer(from, n.Offer) })
	case n.Closed != 0:
		if from.direct.closedID = n.Closed; from.direct.conn != nil && from.direct.conn.id == n.Closed {
			t.detach(time.Now(), from).shutdown()
		}
	}
}

// follow connects to a peer that has made an offer. If that fails, it may make one itself: a firewall
// may let only one of the two connect.
func (d *direct) acceptOffer(to *peer, o *offer) {
	tcp, host, err := d.dial(o.At)
	if err == nil {
		c := newDirectConn(tcp)
		c.peer, c.peerAddr = to, o.At
		if err = d.runHandshake(c, d.isEncrypted(host), o.Ticket); err == nil {
			c.isReachable.Store(true)
			d.start(c)
			return
		}
		_ = tcp.Close() // No batch was sent.
	}
	d.logFailure(to.id, err)
	if !d.port.table.offersFirst(to) {
		d.sendOffer(to)
	}
}

// dial connects to where a node listens.
func (d *direct) dial(at location) (*net.TCPConn, netip.Addr, error) {
	addr, err := netip.ParseAddrPort(at.Addr)
	switch host := addr.Addr().Unmap(); {
	case err != nil || host.IsUnspecified():
		return nil, host, errors.New("it has no address")
	case host.IsLoopback() && at.Place != d.loopbackID: // Here that port belongs to somebody else.
		return nil, host, errors.New("it listens only on the loopback interface of another host")
	}
	tcp, err := (&net.Dialer{Timeout: directDialTimeout}).DialTCP(d.closing, "tcp", netip.AddrPort{}, addr)
	return tcp, addr.Addr().Unmap(), err
}

// knock returns nil if a node accepts connections.
func (d *direct) probePort(at location) error {
	tcp, _, err := d.dial(at)
	if err != nil {
		return err
	}
	return tcp.Close()
}

// use sends batches over c from now on, and starts its goroutines.
func (d *direct) start(c *directConn) {
	p := d.port
	p.mu.Lock()
	if old := p.table.detach(time.Now(), c.peer); old != nil {
		old.shutdown()
	}
	ok := !p.closed && p.table.attach(time.Now(), c.peer, c)
	p.wakeWriter()
	p.mu.Unlock()
	if !ok {
		c.shutdown()
	}
	d.wg.Go(func() {
		c.writeLoop()
		d.detach(c)
	})
	d.wg.Go(func() {
		isBroken := c.readLoop(p)
		d.detach(c)
		c.close()
		d.sendSignal(c.peer, signalMsg{Closed: c.id}, "") // The peer may not hear the road's end.
		if isBroken && c.isReachable.Load() {
			d.checkPeerDeath(c)
		}
	})
	if ok && !c.isReachable.Load() {
		c.isReachable.Store(d.probePort(c.peerAddr) == nil)
	}
}

// leave lets the bus take over from c, unless it has.
func (d *direct) detach(c *directConn) {
	p := d.port
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.peer.direct.conn == c {
		p.table.detach(time.Now(), c.peer)
		p.wakeWriter()
	}
}

// investigate finds out whether the peer of a broken road has died. Neither witness is enough alone:
// a firewall may refuse the port, and a node has no subscription while it moves to another broker.
// Both may also take a moment to learn of a death, so they are asked several times.
func (d *direct) checkPeerDeath(c *directConn) {
	p := d.port
	setRefusing := func(isRefusing bool) {
		p.mu.Lock()
		defer p.mu.Unlock()
		c.peer.direct.setRefusing(c.id, isRefusing)
	}
	defer setRefusing(false)
	for wait := time.Millisecond; wait < 200*time.Millisecond; wait *= 2 {
		err := d.probePort(c.peerAddr)
		if setRefusing(isRefused(err)); isRefused(err) {
			d.sendSignal(c.peer, signalMsg{}, c.peer.lanes[Control].reply) // See [Port.miss].
		}
		if !d.sleep(wait) {
			return
		}
	}
}
