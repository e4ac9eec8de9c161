package testkit

import (
	"io"
	"net"
	"strings"
	"sync"
	"testing"
)

// A Proxy forwards TCP connections to a server, and simulates network failures on request.
type Proxy struct {
	Addr string // host:port, where it listens

	dial     func() (net.Conn, error)
	listener net.Listener
	serving  sync.WaitGroup

	mu    sync.Mutex // Guards what follows.
	conns []net.Conn
	held  chan struct{} // if not nil, data from the server is blocked until it is closed
	mute  bool          // held also blocks data from clients
	done  bool          // Close was called
}

// NewProxy starts a proxy for the server at an address, which may begin with nats://.
// It ends with the test.
func NewProxy(t *testing.T, to string) *Proxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return ServeProxy(t, l, func() (net.Conn, error) { return net.Dial("tcp", strings.TrimPrefix(to, "nats://")) })
}

// ServeProxy starts a proxy that calls dial for each client of l. It ends with the test.
func ServeProxy(t *testing.T, l net.Listener, dial func() (net.Conn, error)) *Proxy {
	t.Helper()
	p := &Proxy{Addr: l.Addr().String(), dial: dial, listener: l}
	p.serving.Go(p.serve)
	t.Cleanup(p.Close)
	return p
}

// Close resets all connections and stops accepting new ones.
func (p *Proxy) Close() {
	p.mu.Lock()
	p.done = true
	p.mu.Unlock()
	_ = p.listener.Close()
	p.Cut()
	p.serving.Wait()
}

func (p *Proxy) serve() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return // Closed.
		}
		p.serving.Go(func() { p.forward(client) })
	}
}

// forward connects a client to the server.
func (p *Proxy) forward(client net.Conn) {
	server, err := p.dial()
	if err != nil {
		_ = client.Close()
		return
	}
	p.mu.Lock()
	p.conns = append(p.conns, client, server) // Before any data flows, so that Cut cannot miss them.
	done := p.done
	p.mu.Unlock()
	p.serving.Go(func() { p.copy(server, client, true) })
	p.serving.Go(func() { p.copy(client, server, false) })
	if done { // Close may have missed them.
		p.Cut()
	}
}

// copy forwards data in one direction until either end closes.
func (p *Proxy) copy(to, from net.Conn, fromClient bool) {
	_, _ = io.Copy(gated{to, p, fromClient}, from)
	_, _ = to.Close(), from.Close()
}

// A gated connection blocks writes during a Hold or Stall.
type gated struct {
	net.Conn
	proxy      *Proxy
	fromClient bool // the data comes from a client
}

func (g gated) Write(b []byte) (int, error) {
	g.proxy.mu.Lock()
	held := g.proxy.held
	if g.fromClient && !g.proxy.mute {
		held = nil
	}
	g.proxy.mu.Unlock()
	if held != nil {
		<-held
	}
	return g.Conn.Write(b)
}

// Hold blocks all data from the server until Cut or Release.
func (p *Proxy) Hold() { p.hold(false) }

// Stall blocks all data in both directions until Cut or Release, like a dead network.
func (p *Proxy) Stall() { p.hold(true) }

func (p *Proxy) hold(mute bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.held == nil {
		p.held = make(chan struct{})
	}
	p.mute = mute
}

// Cut resets all connections, and ends a hold. Clients may connect again.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range p.conns {
		if tcp, ok := conn.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0)
		}
		_ = conn.Close()
	}
	p.conns = nil
	p.release()
}

// Release ends a hold, and lets the blocked data go on.
func (p *Proxy) Release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.release()
}

// release ends a hold, and lets the blocked data go on. p.mu must be held.
func (p *Proxy) release() {
	if p.held != nil {
		close(p.held)
		p.held, p.mute = nil, false
	}
}
