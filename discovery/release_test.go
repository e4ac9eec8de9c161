package discovery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// The third registrar joins before any periodic state exchange, and two of them know the node only by gossip.
func TestGossip_spreadsVersions(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		rs := []*testRegistrar{newWorld(w.T).registrar(over(net.Join()))}
		for range 2 {
			rs = append(rs, newWorld(w.T).registrar(over(net.Join(), rs[0].GossipAddr())))
			wait(time.Second)
		}
		old := startGossip(w.T, GossipConfig{Seeds: []string{rs[0].GossipAddr()}, transport: net.Join()})
		nodeAt(w, rs[0], "n")
		wait(time.Second)
		for i, r := range rs {
			if nodes := r.Nodes(); len(nodes) != 1 || nodes[0].Version != release.Version {
				w.Errorf("registrar %d lists %+v, want a node of version %s", i, nodes, release.Version)
			}
			s := r.Status()
			if s.Version != release.Version || len(s.Members) != 4 {
				w.Errorf("registrar %d has version %q and %d members, want %s and 4", i, s.Version, len(s.Members), release.Version)
			}
			for _, m := range s.Members {
				if isOld := m.ID == old.host.ID; isOld && m.Version != "" || !isOld && m.Version != release.Version || m.IsUnversioned != isOld {
					w.Errorf("registrar %d lists %+v; only %s reports no version", i, m, old.host.ID)
				}
			}
		}
	})
}

func TestGossip_takesNoMemberForOldBeforeItsStateArrives(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var net sim.Gossip
		g := startGossip(t, GossipConfig{transport: net.Join()})
		for _, kind := range []messageKind{kindTombstone, kindState} {
			g.NotifyMsg((&message{Kind: kind, From: "other"}).Encode())
			if _, isKnown := g.releaseOf("other"); isKnown != (kind == kindState) {
				t.Errorf("after a message of kind %d, the version is known: %t", kind, isKnown)
			}
		}
	})
}

func TestGossip_forgetsTheVersionsOfFormerMembers(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var net sim.Gossip
		g := startGossip(t, GossipConfig{transport: net.Join()})
		for i := range 3 * maxRegistrars {
			g.recordRelease(fmt.Sprint(i), "9.0.0")
			if got, _ := g.releaseOf(fmt.Sprint(i)); got != "9.0.0" || len(g.releases.byID) > maxRegistrars {
				t.Fatalf("registrar %d has version %q, among %d", i, got, len(g.releases.byID))
			}
		}
	})
}

// Registrars of earlier releases pass on heads without the version.
func TestRegistry_keepsTheVersionOfANode(t *testing.T) {
	t.Parallel()
	c := newBench(t, 0).core
	for i, step := range []struct{ reported, want string }{{"", ""}, {"9.0.0", "9.0.0"}, {"", "9.0.0"}} {
		c.observe(epoch, head{Node: someNode, Epoch: 1, Release: step.reported}, false)
		if got := c.nodes()[0].Version; got != step.want {
			t.Errorf("after head %d, the version is %q, want %q", i, got, step.want)
		}
	}
}

func TestDecode_limitsVersions(t *testing.T) {
	t.Parallel()
	for version, isValid := range map[string]bool{"": true, release.Version: true, strings.Repeat("9", maxRelease+1): false} {
		h := head{Node: someNode, Release: version}
		for _, m := range []*message{
			{Kind: kindUpdate, Update: &update{Head: h}},
			{Kind: kindState, Heads: []sighting{{Head: h}}},
			{Kind: kindState, Release: version},
		} {
			if _, err := decodeMessage(m.Encode()); (err == nil) != isValid {
				t.Errorf("%+v with the version %q: got %v, want valid = %t", m, version, err, isValid)
			}
		}
	}
}
