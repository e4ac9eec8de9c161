package server

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/tandem-actors/tandem/discovery/internal/membership"
	"github.com/tandem-actors/tandem/discovery/internal/wire"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
	"github.com/tandem-actors/tandem/transport"
)

// The tests of this package run registrars without nodes. Those with nodes are in package discovery.

// newBus returns a connection to a broker of its own, so that registrars reach each other only by gossip.
func newBus(t *testing.T) wire.Bus {
	bus := transport.NewMemory().Attach()
	t.Cleanup(func() { _ = bus.Close() })
	return bus
}

// start starts a registrar on a new bus, and closes it when the test ends.
func start(t *testing.T, cfg RegistrarConfig) *Registrar {
	t.Helper()
	cfg.Bus = newBus(t)
	r, err := NewRegistrar(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := r.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return r
}

// gossipers starts n registrars, and waits until they know each other.
func gossipers(t *testing.T, net *sim.Gossip, n int) (all []*Registrar) {
	t.Helper()
	var seeds []string
	for range n {
		r := start(t, RegistrarConfig{Gossip: over(net.Join(), seeds...)})
		all, seeds = append(all, r), append(seeds, r.GossipAddr())
	}
	wait(2 * time.Second)
	for _, r := range all {
		if got := len(r.Status().Members); got != n {
			t.Fatalf("%d members, want %d", got, n)
		}
	}
	return all
}

// over returns the configuration for gossip over a network in memory.
func over(network memberlist.NodeAwareTransport, seeds ...string) *membership.GossipConfig {
	return membership.WithTransport(membership.GossipConfig{Seeds: seeds}, network)
}

// wait lets d pass in the bubble, and then waits until all goroutines are idle.
func wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
