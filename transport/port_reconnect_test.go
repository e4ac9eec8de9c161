package transport_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/link/reconnect"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
	"github.com/tandem-actors/tandem/transport/internal/bustest"
)

func TestNATS_noticesAProxy(t *testing.T) {
	t.Parallel()
	for _, advertise := range []string{"", "localhost"} {
		server := bustest.StartBroker(t, broker.Config{Advertise: advertise})
		for addr, want := range map[string]bool{server.Addr(): false, testkit.NewProxy(t, server.Addr()).Addr: true} {
			bus := bustest.Dial(t, "nats://"+addr)
			if got := reconnect.IsExpected(bus); got != want {
				t.Errorf("advertised as %q, behind a proxy %v: IsExpected() = %v", advertise, want, got)
			}
			_ = bus.Close()
		}
	}
}

// The bus of the peer has a proxy. Its closed TCP port proves its death, unless that is the port of a proxy, too.
func TestDirect_closedPortOfAProxyIsNoDeath(t *testing.T) {
	t.Parallel()
	for _, isForwarded := range []bool{true, false} {
		c := newPortPair(t)
		reconnect.SetProxied(&c.buses[0].Causes, true)
		proxy := c.openBehindProxy(time.Hour)
		redirect := c.buses[0].change
		if isForwarded {
			c.buses[0].change = func(proposal []byte) []byte {
				return bytes.Replace(redirect(proposal), []byte(`"addr"`), []byte(`"forwarded":true,"addr"`), 1)
			}
		}
		c.talk("a direct connection", c.hasDirectConn)
		settled(t, c.ends[:]...) // With nothing unacknowledged, no timeout can end the link.
		proxy.Stall()            // Otherwise the peer could close the connection in an orderly way.
		_ = c.buses[0].Close()
		proxy.Close()
		if !isForwarded {
			testkit.Receive(t, "the loss", c.ends[1].lost)
			continue
		}
		send(t, c.ends[1], c.ends[0], transport.Control, "ping")
		for range 6 { // Two prove a death.
			testkit.Receive(t, "Unreachable", c.ends[1].missing)
		}
		if len(c.ends[1].lost) > 0 {
			t.Error("a peer is lost with its proxy")
		}
	}
}
