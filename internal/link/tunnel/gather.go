package tunnel

import (
	"context"
	"net"
	"net/http"
	"sync"
)

// maxGathered is the number of gathered bytes at which a gatherer writes them.
const maxGathered = 256 << 10

// gatherBuffers has the buffers of gatherers. An idle one keeps none.
var gatherBuffers = sync.Pool{New: func() any { return new([]byte) }}

// A gatherer is the TCP connection below the near end of a tunnel. The WebSocket masks and writes a message in pieces of
// 4 KiB there, and a system call for each would cost more than encrypting it.
type gatherer struct {
	net.Conn

	mu   sync.Mutex // Guards held, and serializes writes.
	held *[]byte    // What was written since begin, or nil.
}

// gathering returns a copy of t whose connections are gatherers. It calls dialed with each.
func gathering(t *http.Transport, dialed func(net.Conn)) *http.Transport {
	dial := t.DialContext
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	t = t.Clone()
	t.DisableKeepAlives = true // Nobody would use or close the connection of a refusal.
	t.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		tcp, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		g := &gatherer{Conn: tcp}
		dialed(g)
		return g, nil
	}
	return t
}

// begin makes g gather what is written until end.
func (g *gatherer) begin() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.held = gatherBuffers.Get().(*[]byte)
}

// end writes the rest of what g has gathered.
func (g *gatherer) end() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	err := g.flush()
	gatherBuffers.Put(g.held)
	g.held = nil
	return err
}

// Write implements [io.Writer].
func (g *gatherer) Write(p []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.held == nil {
		return g.Conn.Write(p)
	}
	*g.held = append(*g.held, p...)
	if len(*g.held) < maxGathered {
		return len(p), nil
	}
	return len(p), g.flush()
}

// flush writes what g holds. g.mu is held.
func (g *gatherer) flush() error {
	_, err := g.Conn.Write(*g.held)
	*g.held = (*g.held)[:0]
	return err
}
