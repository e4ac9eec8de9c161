package discovery

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/fake"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// The traffic of an idle member does not grow with the ring. It sends only probes and their answers.
func TestLongRing_bytesPerMemberAreConstant(t *testing.T) {
	testkit.Long(t)
	var least float64
	for _, n := range []int{5, fake.RingSize()} {
		sim.Bubble(t, func(t *testing.T) {
			packets, streams := quietTraffic(t, n)
			t.Logf("%d members: each sends %.0f bytes/s in packets and %.0f in streams", n, packets, streams)
			if least == 0 {
				least = packets + streams
			}
			if packets+streams > 1.1*least {
				t.Errorf("with %d members each sends %.0f bytes/s, with 5 it is %.0f", n, packets+streams, least)
			}
		})
	}
}

// quietTraffic returns how many bytes each of n members sends in a second when all
// know each other.
func quietTraffic(t *testing.T, n int) (packets, streams float64) {
	t.Helper()
	var nw sim.Gossip
	var meters []*fake.Meter
	var seeds []string
	var all []*Ring
	for range n {
		m := &fake.Meter{NodeAwareTransport: nw.Join()}
		r := memberOver(t, m, RingConfig{Name: "n", Role: RoleNode, GossipConfig: GossipConfig{Seeds: seeds}})
		if len(seeds) < 3 {
			seeds = append(seeds, r.Addr())
		}
		meters, all = append(meters, m), append(all, r)
		time.Sleep(20 * time.Millisecond)
	}
	testkit.Eventually(t, "all members know each other", func() bool {
		return !slices.ContainsFunc(all, func(r *Ring) bool { return int(r.group.alive.Load()) != n })
	})
	wait(30 * time.Second) // The broadcasts about the joins end.
	for _, m := range meters {
		m.Packets.Store(0)
		m.Streams.Store(0)
	}
	const span = 2 * time.Minute
	wait(span)
	for _, m := range meters {
		packets += float64(m.Packets.Load()) / float64(n) / span.Seconds()
		streams += float64(m.Streams.Load()) / float64(n) / span.Seconds()
	}
	return packets, streams
}
