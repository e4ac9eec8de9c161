package tunnel

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

type countedConn struct {
	net.Conn
	writes *atomic.Int32
}

func (c countedConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

func TestTunnel_writesALargeMessageInFewSystemCalls(t *testing.T) {
	t.Parallel()
	node := identity.New()
	r := routeTo(t, ToNode(node, func(far net.Conn) {
		io.Copy(io.Discard, far)
		far.Close()
	}))
	var writes atomic.Int32
	r.Transport = &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		tcp, err := new(net.Dialer).DialContext(ctx, network, addr)
		return countedConn{tcp, &writes}, err
	}}
	near := must(dialPatiently(t, r, node))
	defer near.Close()
	writes.Store(0)
	if _, err := near.Write(make([]byte, maxGathered*5/2)); err != nil || writes.Load() != 3 {
		t.Errorf("%d system calls, want 3; %v", writes.Load(), err)
	}
}
