package transport_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/link/tunneling"
	"github.com/tandem-actors/tandem/transport"
)

// An overheard tunnel keeps what its near end writes.
type overheard struct {
	net.Conn
	mu      sync.Mutex // Guards written.
	written []byte
}

func (c *overheard) Write(data []byte) (int, error) {
	c.mu.Lock()
	c.written = append(c.written, data...)
	c.mu.Unlock()
	return c.Conn.Write(data)
}

// listenForTunnels returns the function that gives a tunnel to e.
func listenForTunnels(e *end) (admit func(net.Conn)) {
	e.Port.Internal(door.Key{}).AttachTunnels(tunneling.Ends{Listen: func(_ identity.UUID, f func(net.Conn)) { admit = f }})
	return admit
}

func TestDirect_takesATunnelWhereNoPortAnswers(t *testing.T) {
	t.Parallel()
	for server := range 2 { // Either may make the first proposal.
		c := newPortPair(t)
		for _, bus := range c.buses {
			bus.change = field("addr", func(string) string { return "" })
		}
		c.open(nil)
		from, to := c.ends[1-server], c.ends[server]
		admit, tunnels := listenForTunnels(to), make(chan *overheard, 100)
		from.Port.Internal(door.Key{}).AttachTunnels(tunneling.Ends{Dial: func(context.Context, identity.UUID) (net.Conn, error) {
			near, far := net.Pipe()
			tunnel := &overheard{Conn: near}
			tunnels <- tunnel
			admit(far)
			return tunnel, nil
		}})
		c.talk("a direct connection", c.hasDirectConn)
		secret := strings.Repeat("secret", 10_000)
		send(t, from, to, transport.Data, secret)
		expect(t, to, from, transport.Data, secret)
		var heard []byte
		for range len(tunnels) {
			tunnel := <-tunnels
			_ = tunnel.Close()
			tunnel.mu.Lock()
			heard = append(heard, tunnel.written...)
			tunnel.mu.Unlock()
		}
		if isClear := bytes.Contains(heard, []byte("secret")); isClear || len(heard) < len(secret) {
			t.Errorf("the tunnel has carried %d bytes; in clear: %v", len(heard), isClear)
		}
		send(t, from, to, transport.Data, "after the tunnel")
		expect(t, to, from, transport.Data, "after the tunnel")
	}
}

func TestDirect_silentTunnelsAreFewAndBrief(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newPortPair(t)
		c.open(nil)
		admit := listenForTunnels(c.ends[0])
		var strangers []net.Conn
		for range 100 {
			near, far := net.Pipe()
			strangers = append(strangers, near)
			admit(far)
		}
		for _, want := range []int{64, 0} {
			open := 0
			for _, near := range strangers {
				_ = near.SetReadDeadline(time.Now())
				if _, err := near.Read(nil); !errors.Is(err, io.EOF) {
					open++
				}
			}
			if open != want {
				t.Errorf("%d tunnels are open, want %d", open, want)
			}
			time.Sleep(5 * time.Second)
		}
	})
}
