package discovery

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/fake"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// A ringNode is a node with a port in the ring.
type ringNode struct {
	*testNode
	port  *RingPort
	meter *fake.Meter
}

func (w *world) ringNode(net *sim.Gossip, name string) ringNode {
	w.Helper()
	n := ringNode{testNode: w.node(name), meter: &fake.Meter{NodeAwareTransport: net.Join()}}
	var err error
	if n.port, err = n.OpenRingPort(*over(n.meter)); err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = n.port.Close(fake.Crash()) })
	return n
}

func isIn(ring *Ring, id identity.UUID) bool {
	return slices.ContainsFunc(ring.Members(), func(m RingMember) bool { return m.ID == id })
}

func TestRingPort_aFullRingHasGuests(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		ring := member(w.T, &net, RingConfig{Name: "r", Role: RoleRegistrar})
		r := w.registrarOf(RegistrarConfig{Ring: ring, Fresh: true})
		var nodes []ringNode
		for i := range maxMembers + 4 { // All at once, before the ring has heard of any.
			nodes = append(nodes, w.ringNode(&net, fmt.Sprint("n", i)))
		}
		wait(3 * time.Second)
		var guests []ringNode
		records := r.Nodes()
		for _, n := range nodes {
			record := records[slices.IndexFunc(records, func(r NodeRecord) bool { return r.Node == n.id })]
			if record.GuestAddr == n.port.Addr() {
				guests = append(guests, n)
			} else if !ring.PingAt(n.id.UUID, n.port.Addr()) {
				w.Errorf("%v is no guest, and does not answer as a member", n.id)
			}
		}
		if len(guests) != 5 {
			w.Fatalf("%d guests, want the 5 nodes for which the ring had no room", len(guests))
		}
		for _, n := range guests {
			if sent := n.meter.Packets.Load() + n.meter.Streams.Load(); sent > 0 {
				w.Errorf("guest %v has sent %d bytes", n.id, sent)
			}
		}

		// A guest's answer to a ping keeps it from being evicted, as that of a member does.
		seen, unseen := guests[0], guests[1]
		seen.bus.frozen.Store(true)
		unseen.bus.frozen.Store(true)
		if err := unseen.port.Close(w.Context()); err != nil {
			w.Error(err)
		}
		stranger := member(w.T, &net, RingConfig{Name: "s", GossipConfig: GossipConfig{Seeds: []string{seen.port.Addr()}}})
		wait(6 * time.Second)
		r.wantState("6s after its silence", seen.id, StateSuspect)
		r.wantState("6s after its silence", unseen.id, StateEvicted)
		if isIn(ring, seen.id.UUID) || isIn(stranger, seen.id.UUID) {
			w.Error("pings or a join have made a guest a member")
		}

		// Nodes of earlier releases do not apply, and join.
		earlier := identity.New()
		member(w.T, &net, RingConfig{Name: "earlier", ID: earlier, Find: func(ctx context.Context) []string {
			addrs, _ := FindRing(ctx, nodes[0].bus, "")
			return addrs
		}})
		wait(2 * time.Second)
		if !isIn(ring, earlier) {
			w.Error("a node of an earlier release is not in the ring")
		}
	})
}

// A node applies until a registrar answers. One of an earlier release admits every node.
func TestRingPort_joinsLaterAndLeaves(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		n := w.ringNode(&net, "n")
		wait(time.Second)
		ring, bus := member(w.T, &net, RingConfig{Name: "r", Role: RoleRegistrar}), w.attach()
		answer := marshal(seedsMessage{Version: release.Protocol, Addrs: []string{ring.Addr()}})
		if _, err := bus.Subscribe(n.subjects.Ring(), "", func(_, reply string, _ []byte) { _ = bus.Publish(reply, "", answer) }); err != nil {
			w.Fatal(err)
		}
		wait(6 * time.Second)
		if !ring.Ping(n.id.UUID) {
			w.Fatal("the node has not joined")
		}
		if err := n.port.Close(w.Context()); err != nil {
			w.Fatal(err)
		}
		wait(time.Second)
		if isIn(ring, n.id.UUID) {
			w.Error("the node has not left")
		}
	})
}

// A guest frees its sockets.
func TestRingPort_closesItsSockets(t *testing.T) {
	n, bind := newWorld(t).node("n"), fmt.Sprint("127.0.0.1:", testkit.FreePort(t))
	for range 2 {
		port, err := n.OpenRingPort(GossipConfig{Bind: bind})
		if err != nil {
			t.Fatal(err)
		}
		if second, err := n.OpenRingPort(GossipConfig{Bind: bind}); err == nil {
			t.Errorf("%s was opened twice", second.Addr())
		}
		if err := port.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// By default, a node's port is on the loopback interface, where a ring on other hosts cannot reach it.
func TestRingPort_nodesOutOfReachTakeNoRoom(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		ring := member(w.T, &net, RingConfig{Name: "r", Role: RoleRegistrar})
		w.registrarOf(RegistrarConfig{Ring: ring, Fresh: true})
		for i := range maxMembers {
			port, err := w.node(fmt.Sprint("n", i)).OpenRingPort(*withTransport(GossipConfig{Bind: "127.0.0.1:0"}, net.Join()))
			if err != nil {
				w.Fatal(err)
			}
			w.Cleanup(func() { _ = port.Close(fake.Crash()) })
		}
		wait(time.Second)
		n := w.ringNode(&net, "in reach")
		wait(time.Second)
		if !isIn(ring, n.id.UUID) || len(ring.Members()) != 2 {
			w.Errorf("the ring has %v, want the registrar and %v", ring.Members(), n.id)
		}
	})
}

// A guest answers only those who have one of its current keys.
func TestRingPort_aGuestNeedsKeys(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		first, second := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
		var current atomic.Pointer[[]byte]
		current.Store(&first)
		n, keys := w.node("n"), func() [][]byte { return [][]byte{*current.Load()} }
		port, err := n.OpenRingPort(*withTransport(GossipConfig{Keys: keys}, net.Join()))
		if err != nil {
			w.Fatal(err)
		}
		defer port.Close(fake.Crash())
		answers := func(keys func() [][]byte) bool {
			r, err := JoinRing(RingConfig{GossipConfig: *withTransport(GossipConfig{Keys: keys}, net.Join()), Name: "r", ID: identity.New()})
			if err != nil {
				w.Fatal(err)
			}
			defer r.Close(fake.Crash())
			return r.PingAt(n.id.UUID, port.Addr())
		}
		if !answers(keys) || answers(nil) {
			w.Errorf("it answers with the key: %t; without a key: %t", answers(keys), answers(nil))
		}
		current.Store(&second)
		wait(10 * time.Second)
		if old := func() [][]byte { return [][]byte{first} }; !answers(keys) || answers(old) {
			w.Errorf("it answers with the new key: %t; with the old one: %t", answers(keys), answers(old))
		}
	})
}
