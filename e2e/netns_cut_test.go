//go:build linux

package e2e_test

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// What a rule of the packet filter matches. Hosts are named by their addresses.
const (
	natsPorts   = "meta l4proto tcp th dport { 4222, 6222 }"
	natsReplies = "meta l4proto tcp th sport { 4222, 6222 }"
	gossipPort  = "meta l4proto { tcp, udp } th dport 7946"
	gossipReply = "meta l4proto { tcp, udp } th sport 7946"
)

// A cutting is what befalls the last of three registrars, r3.
type cutting struct {
	in, out  []string // What is dropped on its way to r3 and from it.
	lasts    time.Duration
	isolated bool // It must say that it is degraded.
}

var all = []string{""}

var partialCuts = map[string]cutting{
	"NATS only":        {in: []string{natsPorts, natsReplies}, out: []string{natsPorts, natsReplies}, lasts: 15 * time.Second},
	"gossip only":      {in: []string{gossipPort, gossipReply}, out: []string{gossipPort, gossipReply}, lasts: 15 * time.Second, isolated: true},
	"hears nobody":     {in: all, lasts: 15 * time.Second, isolated: true},
	"is heard nowhere": {out: all, lasts: 15 * time.Second, isolated: true},
}

// A registrar is cut off from all other hosts, and says so. The others lose nobody who is reachable, and no registrar
// evicts a live node. Meanwhile a node comes and another is killed. All know of that once the cut is healed.
func TestLongNetns_A46_A47_isolatedRegistrar(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	cutRegistrar(t, cutting{in: all, out: all, lasts: 20 * time.Second, isolated: true})
}

// The same holds if it is cut off one way, or on one of its two networks.
func TestLongNetns_A46_A47_partlyCutRegistrar(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, cut := range partialCuts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cutRegistrar(t, cut)
		})
	}
}

func cutRegistrar(t *testing.T, cut cutting) {
	s := newSite(t, 3)
	whole, r3 := s.registrars[:2], s.registrars[2]
	n1 := s.nodes["n1"]
	n2 := s.nodes["n2"]
	n3 := s.nodes["n3"]
	begun := time.Now()
	r3.drop(cut.in, cut.out)
	wait := time.After(cut.lasts)
	time.Sleep(cut.lasts / 3)
	n4 := s.startNode("n4", s.natsOf(0, 1))
	s.kill(n2)
	arrived := time.Now()
	<-wait
	s.lostNobody(begun, whole, n1)
	s.lostNobody(arrived.Add(time.Second), whole, n4)
	s.evictedNobody(begun, s.registrars, n1, n4)
	if cut.isolated && len(cut.in) > 0 { // Else it hears the others, from whom n3 is away until it has moved.
		s.evictedNobody(begun, []*keeper{r3}, n3)
	}
	s.foundNoDead(begun, n1)
	if cut.isolated {
		s.saidDegraded(begun, r3)
	}
	r3.heal()
	s.converge("after the heal")
	s.foundNoDead(time.Now())
}

// saidDegraded checks that a registrar said so since a time.
func (s *site) saidDegraded(since time.Time, k *keeper) {
	s.Helper()
	views := k.seen(since)
	i := slices.IndexFunc(views, func(v view) bool { return v.degraded != "" })
	if i < 0 {
		s.Errorf("%s never said that it was degraded, in %d views", k.name, len(views))
		return
	}
	s.Logf("%s said after %v that it was degraded: %s", k.name, views[i].at.Sub(since).Round(10*time.Millisecond), views[i].degraded)
}
