package tunnel

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// dialPatiently is DialNode, but tries again if a busy machine has let a try time out.
func dialPatiently(t *testing.T, r Route, node identity.UUID) (near net.Conn, err error) {
	t.Helper()
	testkit.Eventually(t, "tries without a timeout", func() bool {
		begun := time.Now()
		near, err = DialNode(t.Context(), []Route{r}, node)
		return err == nil || time.Since(begun) < nodeTryTimeout
	})
	return near, err
}

func TestDialNode_findsItsNodeBehindALoadBalancer(t *testing.T) {
	t.Parallel()
	nodes := []identity.UUID{identity.New(), identity.New(), identity.New()}
	var turn atomic.Int32
	balancer := routeTo(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		self := nodes[int(turn.Add(1))%len(nodes)]
		ToNode(self, func(far net.Conn) {
			far.Write(self[:])
			far.Close()
		}).ServeHTTP(w, r)
	}))
	for _, node := range nodes {
		near := must(dialPatiently(t, balancer, node))
		var got identity.UUID
		if _, err := io.ReadFull(near, got[:]); err != nil || got != node {
			t.Errorf("the tunnel to %v leads to %v, %v", node, got, err)
		}
		near.Close()
	}
	if _, err := dialPatiently(t, balancer, identity.New()); !errors.As(err, new(*webcore.Problem)) {
		t.Errorf("the tunnel to another node: got %v, want a refusal", err)
	}
}

func TestTunnel_deadlinesEndTheWaitsOfBothEnds(t *testing.T) {
	t.Parallel()
	node, admitted := identity.New(), make(chan net.Conn, 1)
	s := httptest.NewTLSServer(ToNode(node, func(far net.Conn) { admitted <- far }))
	defer s.Close()
	r := Route{URL: s.URL + "?node=" + node.String(), Transport: s.Client().Transport.(*http.Transport)}
	near := must(r.dial(t.Context(), testkit.Timeout))
	defer near.Close()
	far := testkit.Receive(t, "the far end", admitted)
	defer far.Close()
	for _, c := range []net.Conn{near, far} {
		c.SetDeadline(time.Now().Add(10 * time.Millisecond))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a read ends with %v", err)
		}
		if _, err := c.Write([]byte("late")); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a write ends with %v", err)
		}
	}
}
