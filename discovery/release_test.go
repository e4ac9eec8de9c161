package discovery

import (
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
		nodeAt(w, rs[0], "n")
		wait(time.Second)
		for i, r := range rs {
			if nodes := r.Nodes(); len(nodes) != 1 || nodes[0].Version != release.Version {
				w.Errorf("registrar %d lists %+v, want a node of version %s", i, nodes, release.Version)
			}
			s := r.Status()
			if s.Version != release.Version || len(s.Members) != 3 {
				w.Errorf("registrar %d has version %q and %d members, want %s and 3", i, s.Version, len(s.Members), release.Version)
			}
			for _, m := range s.Members {
				if m.Version != release.Version {
					w.Errorf("registrar %d lists %+v", i, m)
				}
			}
		}
	})
}

func TestDecode_limitsVersions(t *testing.T) {
	t.Parallel()
	for version, isValid := range map[string]bool{"": true, release.Version: true, strings.Repeat("9", maxRelease+1): false} {
		h := head{Node: someNode, Release: version}
		for _, m := range []*message{
			{Kind: kindUpdate, Update: &update{Head: h}},
			{Kind: kindState, Heads: []sighting{{Head: h}}},
		} {
			if _, err := decodeMessage(m.Encode()); (err == nil) != isValid {
				t.Errorf("%+v with the version %q: got %v, want valid = %t", m, version, err, isValid)
			}
		}
	}
}
