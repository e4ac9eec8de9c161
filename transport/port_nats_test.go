package transport_test

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

func TestNATS_connectionResetsAreInvisible_H18(t *testing.T) {
	checkLeaks(t)
	server := startBroker(t, broker.Config{})
	var proxies [2]*testkit.Proxy
	var ends [2]*end
	for i := range ends {
		proxies[i] = testkit.NewProxy(t, server.URL())
		bus := dial(t, "nats://"+proxies[i].Addr)
		t.Cleanup(func() { _ = bus.Close() })
		ends[i] = listen(t, bus)
	}
	for range 20 { // A cut may find nothing under way.
		exchange(t, ends[0], ends[1], sim.Often(60_000), func(i int) { proxies[i%2].Cut() })
		settled(t, ends[:]...)
		if t.Failed() || ends[0].Stats().BatchesResent+ends[1].Stats().BatchesResent > 0 {
			return
		}
	}
	t.Error("nothing was sent again: the cuts cut nothing")
}

func TestNATS_brokerRestartsAreInvisible_H18(t *testing.T) {
	checkLeaks(t)
	port := testkit.FreePort(t)
	server := startBroker(t, broker.Config{Port: port})
	be := backend{t, func() transport.Bus { return dial(t, server.URL()) }}
	a, b := listen(t, be.bus()), listen(t, be.bus())
	exchange(t, a, b, sim.Often(60_000), func(int) {
		if err := server.Close(); err != nil {
			t.Error(err)
		}
		server = startBroker(t, broker.Config{Port: port})
	})
	settled(t, a, b)
}
