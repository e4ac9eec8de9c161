package discovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/tandem-actors/tandem/discovery/internal/fake"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// startGossip joins the group of registrars as one that has no state and ignores all messages.
func startGossip(t *testing.T, cfg GossipConfig) *gossipGroup {
	t.Helper()
	g, err := joinGossip(t.Context(), cfg, gossipHost{
		ID: identity.New(), Name: "r", Realm: identity.DefaultRealm, Logger: slog.New(slog.DiscardHandler),
		Receive:    func(*message) {},
		TakesTurns: func() bool { return false },
		State:      func() *message { return &message{Kind: kindState} },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := g.Leave(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return g
}

func TestGossip_loneRegistrarQueuesNothing(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var network sim.Gossip
		g := startGossip(t, GossipConfig{transport: network.Join()})
		for i := range 10 {
			g.Broadcast(fmt.Sprint(i), &message{Kind: kindTombstone})
		}
		if got := g.queue.NumQueued(); got != 1 {
			t.Errorf("%d broadcasts wait, want only the ballast", got)
		}
	})
}

func TestGossip_deadSeedDelaysNoOther(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var network sim.Gossip
		a := startGossip(t, GossipConfig{transport: network.Join()})
		tr := &fake.SlowTransport{NodeAwareTransport: network.Join(), Slow: "1.0.0.1:1"}
		b := startGossip(t, GossipConfig{Seeds: []string{tr.Slow, a.Addr()}, transport: tr})
		wait(time.Second)
		if got := len(b.Registrars()); got != 2 {
			t.Errorf("%d members a second after the start, want 2", got)
		}
	})
}

// An address that stays dead is tried less often, but for about a day, because it may be the only way to heal a
// partition.
func TestGossip_forgetsAddressesThatStayDead(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var network sim.Gossip
		a := startGossip(t, GossipConfig{transport: network.Join()})
		b := startGossip(t, GossipConfig{Seeds: []string{a.Addr()}, transport: network.Join()})
		wait(2 * time.Second)
		network.Cut(a.Addr(), b.Addr())
		network.Cut(b.Addr(), a.Addr())
		wait(2 * backoffAfter * rejoinEvery)
		addr := b.Addr()
		tried := func() (failures int, known bool) {
			a.mu.Lock()
			defer a.mu.Unlock()
			failures, known = a.remembered[addr]
			return failures, known
		}
		if failures, known := tried(); !known || failures < backoffAfter || failures > backoffAfter+2*backoffAfter/backoffEvery {
			t.Errorf("tried %d times, known %v", failures, known)
		}
		a.mu.Lock()
		a.remembered[addr] = maxFailures
		a.mu.Unlock()
		wait(3 * backoffEvery * rejoinEvery)
		if _, known := tried(); known {
			t.Error("the address is still tried after a day")
		}
		if got := b.searchAddrs(t.Context()); !slices.Contains(got, a.Addr()) {
			t.Errorf("addresses to try: %q, want the seed", got)
		}
	})
}

// A host name may resolve to many addresses, most of them dead. A Kubernetes service does so after a restart.
func TestGossip_deadAddressesOfAHostDelayNoOther(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var network sim.Gossip
		a := startGossip(t, GossipConfig{transport: network.Join()})
		alive, _, err := net.SplitHostPort(a.Addr())
		if err != nil {
			t.Fatal(err)
		}
		b := startGossip(t, GossipConfig{
			Seeds:     []string{"all:7946"},
			transport: &fake.SlowTransport{NodeAwareTransport: network.Join(), Slow: "1.0.0.1:7946"},
			lookup: func(context.Context, string) ([]string, error) {
				return []string{"1.0.0.1", "1.0.0.1", "1.0.0.1", alive}, nil
			},
		})
		wait(time.Second)
		if got := len(b.Registrars()); got != 2 {
			t.Errorf("%d members a second after the start, want 2", got)
		}
	})
}

func TestGossip_doesNotJoinItself(t *testing.T) {
	g := startGossip(t, GossipConfig{})
	_, port, err := net.SplitHostPort(g.Addr())
	if err != nil {
		t.Fatal(err)
	}
	addrs := g.resolve(t.Context(), "localhost:"+port)
	if !slices.Contains(addrs, g.Addr()) || !g.hasMemberAt(g.Addr()) {
		t.Errorf("localhost resolves to %q, want that %s is among them and counts as a member", addrs, g.Addr())
	}
}

func TestGossip_everyBroadcastFitsAPacket(t *testing.T) {
	long := strings.Repeat("n", identity.MaxName)
	node := identity.NodeID{Name: long, UUID: identity.New()}
	h := head{Node: node, Epoch: finalIncarnation, Inc: finalIncarnation, Seq: finalIncarnation, Hash: finalIncarnation}
	h.Release = strings.Repeat("9", maxRelease)
	ts := tombstone{Node: node, Inc: finalIncarnation, Reason: clip(strings.Repeat("x", 2*maxWhy)), By: long, At: time.Now().UnixNano()}
	for _, m := range []*message{
		{Kind: kindUpdate, Update: &update{Head: h}},
		{Kind: kindTombstone, Tombstones: []tombstone{ts}},
	} {
		m.From = identity.New().String()
		if got := len(m.Encode()); got > maxBroadcast {
			t.Errorf("kind %d takes %d bytes, want %d at most", m.Kind, got, maxBroadcast)
		}
	}
	c := memberlist.DefaultLANConfig()
	label := len("tandem-") + 63 + 2
	encryption := 45
	headers := 2 + 2 + 1
	if room := c.UDPBufferSize - label - encryption - headers; room < maxBroadcast {
		t.Errorf("a packet has room for %d bytes, want %d at least", room, maxBroadcast)
	}
}

// A refusingTransport counts dials, and lets each fail after a second.
type refusingTransport struct {
	memberlist.NodeAwareTransport
	dials atomic.Int64
}

func (r *refusingTransport) DialAddressTimeout(memberlist.Address, time.Duration) (net.Conn, error) {
	r.dials.Add(1)
	time.Sleep(time.Second)
	return nil, errors.New("refused")
}

// withUnreachableMember starts a registrar that knows the member b, and cannot connect to it.
func withUnreachableMember(t *testing.T) (*gossipGroup, *refusingTransport, *memberlist.Node) {
	t.Helper()
	var network sim.Gossip
	tr := &refusingTransport{NodeAwareTransport: network.Join()}
	g := startGossip(t, GossipConfig{transport: tr})
	member := &memberlist.Node{Name: "b", Addr: net.IPv4(192, 0, 2, 1), Port: 1}
	g.NotifyJoin(member)
	wait(2 * time.Second) // The greeting of the new member fails.
	tr.dials.Store(0)
	return g, tr, member
}

func TestGossip_queueOfAMemberIsBoundedAndDroppedAfterAFailure(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		g, tr, member := withUnreachableMember(t)
		for range 1 + maxSends + 3 { // The first is on its way.
			g.Send(member.Name, &message{Kind: kindState})
			wait(0)
		}
		wait(3 * time.Second)
		if g.dropped.Load() != 3 || tr.dials.Load() != 1 {
			t.Errorf("%d messages found no room, and %d were tried, want 3 and 1", g.dropped.Load(), tr.dials.Load())
		}
	})
}

func TestGossip_neitherJoinsALiveMemberAgainNorSendsToADeadOne(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		g, tr, member := withUnreachableMember(t)
		g.join(t.Context(), member.Address())
		g.NotifyLeave(member)
		g.Send(member.Name, &message{Kind: kindState})
		wait(0)
		if got := tr.dials.Load(); got > 0 {
			t.Errorf("%d connections, want none", got)
		}
	})
}

// maxBroadcast is the size of the largest broadcast. It fits into a packet with any realm and key.
const maxBroadcast = 1200
