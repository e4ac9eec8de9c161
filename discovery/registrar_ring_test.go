package discovery

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/fake"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// A registrar waits only half a second for a vote. So the voter must ask the ring and the brokers concurrently, and
// give up on both in time.
func TestRegistrar_asksRingAndBrokersConcurrently(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var net sim.Gossip
		id := identity.New()
		ring := member(t, &net, RingConfig{Name: "r", Role: RoleRegistrar})
		n := member(t, &net, RingConfig{Name: "n", ID: id, Role: RoleNode, GossipConfig: GossipConfig{Seeds: []string{ring.Addr()}}})
		r := startBare(t, RegistrarConfig{Ring: ring, Oracle: fake.MuteOracle{}})
		wait(2 * time.Second)
		net.Cut(ring.Addr(), n.Addr())
		began := time.Now()
		vote := probe{node: identity.NodeID{UUID: id}, tries: 1, hasFailed: true}
		if res := r.runProbe(vote); res.seenBy != "" {
			t.Errorf("%s sees a member that is cut off", res.seenBy)
		}
		if took := time.Since(began); took > probeWait {
			t.Errorf("looking took %v, longer than the %v that a question takes", took, probeWait)
		}
	})
}

// Several registrars of one process may share its ring. One that is closed is no longer told of lost members.
func TestRegistrar_sharesTheRing(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var net sim.Gossip
		ring := member(t, &net, RingConfig{Name: "r", Role: RoleRegistrar})
		cfg := RegistrarConfig{Ring: ring, Heartbeat: time.Hour, Fresh: true} // Missed heartbeats cause no probe.
		open, closed := startBare(t, cfg), startBare(t, cfg)
		for range 2 {
			if err := closed.Close(t.Context()); err != nil {
				t.Error(err)
			}
		}
		h := newAuthor(1).head
		heartbeat := &message{Kind: kindUpdate, Update: &update{Head: h}}
		open.enqueue(input{message: heartbeat, subject: open.subjects.Log(h.Node.UUID.String())})
		node := member(t, &net, RingConfig{
			Name: "n", ID: h.Node.UUID, GossipConfig: GossipConfig{Seeds: []string{ring.Addr()}},
		})
		wait(2 * time.Second)
		_ = node.Close(fake.Crash())
		wait(30 * time.Second)
		if got := open.Nodes(); len(got) != 1 || got[0].State == StateUp {
			t.Errorf("the open registrar has %+v, want a node that is not up", got)
		}
		if n := len(closed.inputs); n > 0 {
			t.Errorf("the closed registrar got %d reports from the ring", n)
		}
	})
}
