package discovery

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/fake"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// gossipers starts n registrars that gossip. Each has a broker of its own, so it knows the nodes of the others only
// by gossip.
func gossipers(w *world, net *sim.Gossip, n int) []*testRegistrar {
	w.Helper()
	var seeds []string
	var all []*testRegistrar
	for range n {
		r := newWorld(w.T).registrar(over(net.Join(), seeds...))
		seeds = append(seeds, r.GossipAddr())
		all = append(all, r)
	}
	wait(2 * time.Second)
	for _, r := range all {
		if got := len(r.Status().Members); got != n {
			w.Fatalf("%d members, want %d", got, n)
		}
	}
	return all
}

// nodeAt starts a node on the broker of r.
func nodeAt(w *world, r *testRegistrar, name string) *testNode {
	w.Helper()
	return (&world{T: w.T, broker: r.broker}).node(name)
}

func between(a, b *testRegistrar, cutOrHeal func(from, to string)) {
	cutOrHeal(a.GossipAddr(), b.GossipAddr())
	cutOrHeal(b.GossipAddr(), a.GossipAddr())
}

func TestGossip_replicatesWithoutACommonBus(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		rs := gossipers(w, &net, 3)
		n, m := nodeAt(w, rs[0], "n"), nodeAt(w, rs[1], "m")
		bob := n.register("bob")
		m.register("eve")
		wait(2 * time.Second)
		for _, r := range rs {
			r.wantNames("2s after Register", "bob", "eve")
		}
		if err := n.Deregister(bob.UUID, Why{})(w.Context()); err != nil {
			w.Fatal(err)
		}
		wait(2 * time.Second)
		for _, r := range rs {
			r.wantNames("2s after Deregister", "eve")
		}
		wait(3 * lastSeenTTL)
		for _, r := range rs {
			r.wantNames("long after", "eve")
		}
		m.kill()
		wait(6 * time.Second)
		for _, r := range rs {
			r.wantNames("6s after a kill")
			r.wantState("6s after a kill", m.id, StateEvicted)
		}
	})
}

func TestGossip_partitionHealsWithoutStaleActors(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		rs := gossipers(w, &net, 2)
		n := nodeAt(w, rs[0], "n")
		bob := n.register("bob")
		wait(2 * time.Second)
		rs[1].wantNames("before the partition", "bob")
		events := rs[0].Watch()
		defer events.Close()

		between(rs[0], rs[1], net.Cut)
		n.register("eve")
		if err := n.Deregister(bob.UUID, Why{})(w.Context()); err != nil {
			w.Fatal(err)
		}
		wait(3 * time.Minute)
		rs[1].wantNames("when no registrar hears the node")

		between(rs[0], rs[1], net.Heal)
		wait(15 * time.Second)
		for _, r := range rs {
			r.wantNames("15s after the heal", "eve")
		}
		got := eventTypes(events)
		if want := []EventType{EventActorRegistered, EventActorDeregistered}; !slices.Equal(got, want) {
			w.Errorf("events where the node is heard: %q, want %q", got, want)
		}
		wait(time.Minute)
		rs[1].wantNames("a minute later", "eve")
	})
}

func TestGossip_staleReplicaRevivesNoInstance_A46(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		rs := gossipers(w, &net, 2)
		n := nodeAt(w, rs[0], "n")
		n.register("bob")
		wait(2 * time.Second)
		between(rs[0], rs[1], net.Cut)
		rs[1].bus.cut.Store(true) // It cannot evict, and keeps its replica.
		n.kill()
		wait(2 * replicaTTL)
		rs[0].wantNames("long after the kill")
		rs[1].wantNames("where it cannot be evicted", "bob")
		events := rs[0].Watch()
		defer events.Close()
		between(rs[0], rs[1], net.Heal)
		wait(15 * time.Second)
		rs[1].wantNames("after the heal")
		if got := eventTypes(events); len(got) > 0 {
			w.Errorf("events where it was known: %q, want none", got)
		}
	})
}

func TestGossip_restartedRegistrarCatchesUp_A44(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		rs := gossipers(w, &net, 2)
		nodeAt(w, rs[0], "n").register("bob")
		if err := rs[1].Close(context.Background()); err != nil {
			w.Fatal(err)
		}
		wait(time.Second)
		if got := len(rs[0].Status().Members); got != 1 {
			w.Errorf("after a leave, %d members, want 1", got)
		}
		again := newWorld(w.T).registrar(over(net.Join(), rs[0].GossipAddr()))
		wait(2 * time.Second)
		again.wantNames("2s after the restart", "bob")
	})
}

func TestGossip_crashedRegistrarIsForgotten(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		rs := gossipers(w, &net, 3)
		n := nodeAt(w, rs[0], "n")
		bob := n.register("bob")
		between(rs[0], rs[2], net.Cut) // To the others, this looks like a crash.
		between(rs[1], rs[2], net.Cut)
		wait(30 * time.Second)
		if got := len(rs[0].Status().Members); got != 2 {
			w.Errorf("30s after the crash, %d members, want 2", got)
		}
		n.wantFound("bob", bob)
		rs[1].wantNames("after the crash", "bob")
	})
}

func TestGossip_sharedBusServesAll(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		a := w.registrar(over(net.Join()))
		b := w.registrar(over(net.Join(), a.GossipAddr()))
		n, m := w.node("n"), w.node("m")
		n.register("bob")
		m.register("eve")
		a.wantNames("at once", "bob", "eve")
		b.wantNames("at once", "bob", "eve")
		a.bus.frozen.Store(true) // Registrar a hears no node, and must not make b evict them.
		wait(time.Minute)
		b.wantNames("with a deaf registrar", "bob", "eve")
		n.kill()
		wait(2900 * time.Millisecond)
		b.wantNames("2.9s after a kill", "eve")
		a.bus.frozen.Store(false)
		wait(15 * time.Second)
		a.wantNames("when it hears again", "eve")
		b.wantNames("when all hear again", "eve")
	})
}

func TestGossip_overRealSockets(t *testing.T) {
	keys := func() [][]byte { return [][]byte{bytes.Repeat([]byte{7}, 32)} }
	a := newWorld(t).registrar(&GossipConfig{Keys: keys})
	b := newWorld(t).registrar(&GossipConfig{Keys: keys, Seeds: []string{a.GossipAddr()}})
	events := b.Watch()
	defer events.Close()
	n := nodeAt(newWorld(t), a, "n")
	bob := n.register("bob")
	late := time.After(testkit.Timeout)
	for {
		select {
		case e := <-events.Events():
			if e.Type != EventActorRegistered {
				continue
			}
			if e.Actor == nil || *e.Actor != bob {
				t.Errorf("event %+v, want bob", e)
			}
			return
		case <-late:
			t.Fatalf("bob did not come within 20s; members %+v", b.Status().Members)
		}
	}
}

// The traffic of an idle registrar grows only by the size of a head for each node.
func TestLongGossip_bytesPerNodeAreConstant(t *testing.T) {
	testkit.Long(t)
	var least float64
	for _, n := range []int{5, fake.RingSize()} {
		inBubble(t, func(w *world) {
			var nw sim.Gossip
			m := &fake.Meter{NodeAwareTransport: nw.Join()}
			a := w.registrar(over(m))
			for range 2 {
				w.registrar(over(nw.Join(), a.GossipAddr()))
			}
			for range n {
				w.node("n").register("bob")
			}
			wait(20 * time.Second)
			m.Packets.Store(0)
			m.Streams.Store(0)
			const span = 2 * time.Minute
			wait(span)
			packets, streams := float64(m.Packets.Load())/span.Seconds(), float64(m.Streams.Load())/span.Seconds()
			t.Logf("%d nodes: a registrar sends %.0f bytes/s in packets and exchanges %.0f in streams, %.0f for each node",
				n, packets, streams, streams/float64(n))
			each := streams / float64(n)
			if least == 0 {
				least = each
			} else if each > least {
				t.Errorf("of %d nodes each takes %.0f bytes/s, of 5 %.0f", n, each, least)
			}
		})
	}
}
