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
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/link/tunneling"
)

// A DirectConfig says how a port connects directly to the nodes that it talks to.
type DirectConfig struct {
	// Listen is the host:port on which the node accepts direct connections. With port 0, it listens on a free
	// port, and only when it first needs to.
	Listen string
	// Advertise is the address at which others reach that port, if the host of Listen is unspecified.
	Advertise netip.Addr
	// Prover proves and checks the keys of nodes. If nil, a node only proves that it gets the
	// messages for its uuid on the bus.
	Prover Prover
	// Patience is how long a peer may acknowledge nothing before the bus takes over from the direct
	// connection. It should be well below the port's Grace. If zero, 750 milliseconds.
	Patience time.Duration
	// Logger gets the reason when a direct connection cannot be established. If nil, nothing is logged.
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

// ErrGone is the reason for a lost link when the peer's process has ended. The port concludes that from three
// signs together: the direct connection broke, the peer's TCP port refuses connections, and the peer has no
// subscription on the bus.
var ErrGone = errors.New("it can no longer be reached")

const (
	maxDirectConns = 256 // per port; further peers are reached over the bus
	maxHandshakes  = 64  // concurrent handshakes in each direction

	directDialTimeout = time.Second     // for the TCP connection; the other direction may be tried next
	handshakeTimeout  = 3 * time.Second // for TLS and the hellos
)

// direct establishes and owns the direct connections of a port.
type direct struct {
	cfg        DirectConfig
	port       *Port
	loopbackID string                      // the result of [address.LoopbackID]
	listen     func() (string, error)      // starts the listener once, and returns the address to advertise
	serverTLS  func() (*tls.Config, error) // creates the listener's certificate once
	closing    context.Context             // canceled when the port closes
	close      context.CancelFunc
	dialing    chan struct{}  // a semaphore for proposals and outgoing handshakes
	accepting  chan struct{}  // a semaphore for incoming handshakes
	tunnels    tunneling.Ends // guarded by the port's mu
	wg         sync.WaitGroup

	isForwarded bool // see location
}

// OpenDirect enables direct connections. The port then opens a TCP connection to each node that it talks to
// regularly, and sends batches over it instead of the bus. The package documentation has the details.
// OpenDirect may be called only once.
func (p *Port) OpenDirect(cfg DirectConfig) error {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	d := &direct{
		cfg: cfg, port: p, loopbackID: address.LoopbackID(), serverTLS: sync.OnceValues(selfSigned),
		dialing: make(chan struct{}, maxHandshakes), accepting: make(chan struct{}, maxHandshakes),
	}
	at, err := net.ResolveTCPAddr("tcp", cfg.Listen)
	listensEverywhere := err == nil && (at.IP == nil || at.IP.IsUnspecified())
	canAdvertise := cfg.Advertise.IsValid() && !cfg.Advertise.IsLoopback()
	if listensEverywhere && !canAdvertise {
		err = errors.New("give an address at which other nodes reach this one")
	}
	d.isForwarded = listensEverywhere && !isOwnAddr(cfg.Advertise)
	d.closing, d.close = context.WithCancel(context.Background())
	d.listen = sync.OnceValues(func() (string, error) { return d.bind(at) })
	if err == nil && at.Port != 0 { // Bind a fixed port now, so that the caller learns if it is taken.
		_, err = d.listen()
	}
	p.mu.Lock()
	if err == nil && (p.closed || p.direct != nil) {
		err = fault.ErrMisuse
	}
	if err == nil {
		p.direct, p.table.directTimeout = d, cmp.Or(cfg.Patience, 750*time.Millisecond)
	}
	p.mu.Unlock()
	if err != nil {
		d.stop()
		return fmt.Errorf("%w on %s: %w", ErrListen, cfg.Listen, err)
	}
	return nil
}

// isOwnAddr reports whether an interface of this host is known to have addr.
func isOwnAddr(addr netip.Addr) bool {
	all, _ := net.InterfaceAddrs() // After an error, none is known.
	return slices.ContainsFunc(all, func(a net.Addr) bool {
		own, ok := a.(*net.IPNet)
		return ok && own.IP.Equal(addr.AsSlice())
	})
}

// Direct returns the nodes to which the port currently has a direct connection.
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

// bind listens on at until d stops, and returns the address that peers should dial.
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
		_ = l.Close() // Closing a listener loses no data.
	})
	d.wg.Go(func() { d.accept(l, d.isEncrypted(host)) })
	return netip.AddrPortFrom(host, own.Port()).String(), nil
}

// isEncrypted reports whether connections to a listener on host use TLS. Only loopback connections between
// nodes without keys do not.
func (d *direct) isEncrypted(host netip.Addr) bool { return d.cfg.Prover != nil || !host.IsLoopback() }

// ownLocation returns where peers can reach this node, and starts the listener if necessary. The address is
// empty if listening failed.
func (d *direct) ownLocation() location {
	addr, err := d.listen()
	if err != nil { // The node can still dial its peers.
		d.logFailure(d.port.self, err)
	}
	return location{addr, d.loopbackID, d.isForwarded}
}

// logFailure logs why a direct connection was not established, unless the port is closing.
func (d *direct) logFailure(peer identity.UUID, err error) {
	if d.closing.Err() == nil {
		d.cfg.Logger.Debug("no direct connection", slog.String("peer", peer.String()), slog.String("error", err.Error()))
	}
}

// accept accepts connections on l until d stops, and admits each.
func (d *direct) accept(l *net.TCPListener, encrypted bool) {
	for d.closing.Err() == nil {
		tcp, err := l.AcceptTCP()
		if err != nil { // The process may be out of descriptors.
			d.sleep(100 * time.Millisecond)
			continue
		}
		d.admit(tcp, d.accepting, encrypted)
	}
}

// admit runs the handshake of a connection that the peer has dialed on a new goroutine, and then starts to use it. It
// uses TLS if encrypted is set. If the semaphore slots has no room, it closes the connection.
func (d *direct) admit(conn net.Conn, slots chan struct{}, encrypted bool) {
	accepted := d.tryGo(slots, func() {
		c := newDirectConn(conn)
		if err := d.runHandshake(c, encrypted, nil); err != nil {
			c.reject(d, err)
			return
		}
		d.start(c)
	})
	if !accepted {
		_ = conn.Close() // There are too many handshakes. The peer keeps using the bus.
	}
}

// tryGo runs f on a new goroutine if the semaphore slots has room, and reports whether it had.
func (d *direct) tryGo(slots chan struct{}, f func()) bool {
	select {
	case slots <- struct{}{}:
		d.wg.Go(func() { f(); <-slots })
		return true
	default:
		return false
	}
}

// sleep waits for t. It returns false if d stops first.
func (d *direct) sleep(t time.Duration) bool {
	select {
	case <-time.After(t):
		return true
	case <-d.closing.Done():
		return false
	}
}

// invite sends a proposal to a peer in the background. It never blocks, so p.mu may be held. With too many handshakes in
// progress, it sends nothing, and shouldPropose causes another try later.
func (d *direct) invite(to *peer) { d.tryGo(d.dialing, func() { d.sendProposal(to) }) }

// sendProposal asks a peer to connect to this node. The new ticket replaces that of any earlier proposal.
func (d *direct) sendProposal(to *peer) {
	proposed := proposal{Ticket: newTicket(), At: d.ownLocation()}
	d.port.mu.Lock()
	to.direct.ticket = proposed.Ticket
	proposed.HasTunnel = d.tunnels.Listen != nil
	d.port.mu.Unlock()
	d.sendSignal(to, signalMsg{Proposal: &proposed}, "")
}

// handleSignal handles a signaling message: it accepts a proposal, or detaches the connection that the peer has
// closed. The port's mu must be held.
func (d *direct) handleSignal(from *peer, n signalMsg) {
	t := d.port.table
	switch {
	case n.Proposal != nil && len(t.directPeers) < maxDirectConns:
		d.tryGo(d.dialing, func() { d.acceptProposal(from, n.Proposal) })
	case n.Closed != 0:
		from.direct.closedID = n.Closed
		if from.direct.conn != nil && from.direct.conn.id == n.Closed {
			t.detach(time.Now(), from).shutdown()
		}
	}
}

// acceptProposal connects to a peer that has made a proposal, by TCP or else through a tunnel. If that fails and it was
// the first proposal, this node makes one in return, because a firewall may allow connections in only one direction.
func (d *direct) acceptProposal(to *peer, proposed *proposal) {
	err := d.connectByTCP(to, proposed)
	if err != nil && proposed.HasTunnel {
		d.logFailure(to.id, err)
		err = d.connectByTunnel(to, proposed)
	}
	if err == nil {
		return
	}
	d.logFailure(to.id, err)
	if !d.port.table.proposesFirst(to) { // If this node proposes first, the peer has made its proposal in return.
		d.sendProposal(to)
	}
}

// connectByTCP connects to the listener in the proposal of a peer, and starts to use that connection.
func (d *direct) connectByTCP(to *peer, proposed *proposal) error {
	tcp, host, err := d.dial(proposed.At)
	if err != nil {
		return err
	}
	c := newDirectConn(tcp)
	c.peer, c.peerAddr = to, proposed.At
	c.isReachable.Store(true)
	return d.introduce(c, d.isEncrypted(host), proposed.Ticket)
}

// introduce runs the handshake of a connection that this node has dialed, and then starts c or closes it.
func (d *direct) introduce(c *directConn, encrypted bool, ticket []byte) error {
	if err := d.runHandshake(c, encrypted, ticket); err != nil {
		_ = c.tcp.Close() // No batch was sent.
		return err
	}
	d.start(c)
	return nil
}

// dial opens a TCP connection to a peer's listener, and also returns the listener's host.
func (d *direct) dial(at location) (*net.TCPConn, netip.Addr, error) {
	addr, err := netip.ParseAddrPort(at.Addr)
	switch host := addr.Addr().Unmap(); {
	case err != nil || host.IsUnspecified():
		return nil, host, errors.New("it has no address")
	// On this host, that port would belong to an unrelated process.
	case host.IsLoopback() && at.LoopbackID != d.loopbackID:
		return nil, host, errors.New("it listens only on the loopback interface of another host")
	}
	tcp, err := (&net.Dialer{Timeout: directDialTimeout}).DialTCP(d.closing, "tcp", netip.AddrPort{}, addr)
	return tcp, addr.Addr().Unmap(), err
}

// probePort returns nil if the listener at that location accepts a TCP connection.
func (d *direct) probePort(at location) error {
	tcp, _, err := d.dial(at)
	if err != nil {
		return err
	}
	return tcp.Close()
}

// start makes c the direct connection of its peer, replacing any earlier one, and starts its reader and
// writer. If the port is closed or cannot attach c, it shuts c down, and the two goroutines clean up.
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
		// The peer may not notice the close itself, so tell it over the bus.
		d.sendSignal(c.peer, signalMsg{Closed: c.id}, "")
		if isBroken && c.isReachable.Load() {
			d.checkPeerDeath(c)
		}
	})
	// The peer dialed this connection. Find out whether its port is reachable from here, because only then is
	// a later refusal a sign of its death.
	if ok && !c.isReachable.Load() {
		c.isReachable.Store(d.probePort(c.peerAddr) == nil)
	}
}

// detach moves the link from c back to the bus, unless c is no longer in use.
func (d *direct) detach(c *directConn) {
	p := d.port
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.peer.direct.conn == c {
		p.table.detach(time.Now(), c.peer)
		p.wakeWriter()
	}
}

// checkPeerDeath finds out whether the peer of a broken connection has died. That takes two signs: its port
// refuses connections, and it has no subscription. Neither is enough alone, because a firewall may refuse
// connections, and a node has no subscription while it moves to another broker. Both signs may appear with a
// delay, so they are checked several times. They prove nothing if a proxy that restarts could cause both.
func (d *direct) checkPeerDeath(c *directConn) {
	p := d.port
	setRefusing := func(isRefusing bool) {
		p.mu.Lock()
		defer p.mu.Unlock()
		mayBeProxy := c.peerAddr.IsForwarded && c.peer.mayReconnect
		c.peer.direct.setRefusing(c.id, isRefusing && !mayBeProxy)
	}
	defer setRefusing(false)
	for wait := time.Millisecond; wait < 200*time.Millisecond; wait *= 2 {
		err := d.probePort(c.peerAddr)
		setRefusing(isRefused(err))
		if isRefused(err) {
			// If the peer has no subscription, the broker answers this empty message, and table.recordMiss
			// counts that.
			d.sendSignal(c.peer, signalMsg{}, c.peer.lanes[Control].reply)
		}
		if !d.sleep(wait) {
			return
		}
	}
}
