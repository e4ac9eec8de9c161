package discovery

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport"
)

// joined returns two nodes in memory, in real time.
func joined(tb testing.TB) (n, m *Client) {
	tb.Helper()
	broker := transport.NewMemory()
	attach := func() Bus {
		bus := broker.Attach()
		tb.Cleanup(func() { _ = bus.Close() })
		return bus
	}
	r, err := NewRegistrar(tb.Context(), RegistrarConfig{Bus: attach(), Fresh: true})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = r.Close(context.Background()) })
	join := func(name string) *Client {
		c, err := Join(tb.Context(), ClientConfig{Bus: attach(), Node: identity.NodeID{Name: name, UUID: identity.New()}})
		if err != nil {
			tb.Fatal(err)
		}
		tb.Cleanup(func() { _ = c.Close(context.Background()) })
		return c
	}
	return join("n"), join("m")
}

func register(tb testing.TB, c *Client, name string) identity.ActorID {
	tb.Helper()
	actor := identity.ActorID{Name: name, UUID: identity.New(), Node: c.cfg.Node}
	if err := c.Register(tb.Context(), actor, nil); err != nil {
		tb.Fatal(err)
	}
	return actor
}

// settled waits until n has cached the actor, and no notification about its registration is in flight.
func settled(tb testing.TB, n *Client, bob identity.ActorID) {
	tb.Helper()
	deadline := time.Now().Add(20 * time.Second)
	asked := func() uint64 {
		n.lookups.mu.Lock()
		defer n.lookups.mu.Unlock()
		return n.lookups.counter
	}
	for before := asked(); ; before = asked() {
		got, err := n.Query(tb.Context(), bob.Name)
		if err != nil || !got.Equal(bob) {
			tb.Fatalf("Query = %v, %v, want %v", got, err, bob)
		}
		<-time.After(10 * time.Millisecond)
		if asked() == before {
			return
		}
		if time.Now().After(deadline) {
			tb.Fatal("the name does not settle")
		}
	}
}

func TestClient_A36_queryDoesNotAllocate(t *testing.T) {
	n, m := joined(t)
	for i, who := range []*Client{m, n} {
		bob := register(t, who, fmt.Sprint("bob", i))
		settled(t, n, bob)
		// A refresh may allocate now and then.
		if got := testing.AllocsPerRun(1000, func() { _, _ = n.Query(t.Context(), bob.Name) }); got >= 1 {
			t.Errorf("Query of %v allocates %v times, want 0", bob, got)
		}
	}
}

// BenchmarkQuery measures the lookup of a cached actor on another node.
func BenchmarkQuery(b *testing.B) {
	n, m := joined(b)
	for i := range 1000 {
		name := fmt.Sprint("other", i)
		register(b, m, name)
		if _, err := n.Query(b.Context(), name); err != nil {
			b.Fatal(err)
		}
	}
	bob := register(b, m, "bob")
	settled(b, n, bob)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := n.Query(b.Context(), "bob"); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkFind measures a lookup that probes the actor's node.
func BenchmarkFind(b *testing.B) {
	n, m := joined(b)
	settled(b, n, register(b, m, "bob"))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := n.Find(b.Context(), "bob"); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkFindLinked measures the lookup of an actor with which this node shares a context.
func BenchmarkFindLinked(b *testing.B) {
	n, m := joined(b)
	settled(b, n, register(b, m, "bob"))
	n.cfg.Linked = func(identity.ActorID) bool { return true }
	b.ReportAllocs()
	for b.Loop() {
		if _, err := n.Find(b.Context(), "bob"); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkRegister measures concurrent registrations on one node, each until a registrar has acknowledged it.
func BenchmarkRegister(b *testing.B) {
	n, _ := joined(b)
	b.SetParallelism(128)
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			actor := identity.ActorID{Name: "bob", UUID: identity.New(), Node: n.cfg.Node}
			if err := n.Register(b.Context(), actor, []string{"greet"}); err != nil {
				b.Error(err)
			}
		}
	})
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "actors/s")
}
