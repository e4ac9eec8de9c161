//go:build linux

package e2e_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// Every host loses a quarter of the packets that come to it. Nobody is evicted, and
// nobody dead is found.
func TestLongNetns_A45_loss(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newSite(t, 3)
	begun := time.Now()
	for _, h := range s.hosts {
		h.drop([]string{"numgen random mod 100 < 25"}, nil)
	}
	time.Sleep(7 * time.Second)
	s.kill(s.nodes["n2"])
	time.Sleep(13 * time.Second)
	s.evictedNobody(begun, s.registrars, s.nodes["n1"], s.nodes["n3"])
	s.foundNoDead(begun)
	for _, h := range s.hosts {
		h.heal()
	}
	s.converge("after the loss")
}

// A node is stopped for three seconds: it may be hidden, and is not evicted.
func TestNetns_A45_stoppedNodeIsNotEvictedAtOnce(t *testing.T) {
	t.Parallel()
	stopNode(t, 3*time.Second, func(s *site, begun time.Time) { s.evictedNobody(begun, s.registrars, s.nodes["n1"]) })
}

// A node is stopped for thirty seconds: it is evicted, not found, and back as soon as it goes on.
func TestLongNetns_A45_stoppedNodeIsEvicted(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	stopNode(t, 30*time.Second, func(s *site, _ time.Time) { s.converge("during the stop") })
}

// stopNode stops the node n1 of a new site for d, and calls check before the node goes on.
func stopNode(t *testing.T, d time.Duration, check func(s *site, begun time.Time)) {
	s := newSite(t, 3)
	n1 := s.nodes["n1"]
	n2 := s.nodes["n2"]
	n3 := s.nodes["n3"]
	begun := time.Now()
	resume := strike(t, n1.program, syscall.SIGSTOP)
	n1.dead = begun.Add(time.Second) // For a look: SIGSTOP needs a moment.
	time.Sleep(d)
	check(s, begun)
	s.foundNoDead(begun, n2, n3)
	n1.dead = time.Time{}
	resume()
	s.converge("after the stop")
	s.lostNobody(begun, s.registrars, n2, n3)
	s.evictedNobody(begun, s.registrars, n2, n3)
}

// A node is killed and comes back under its name: its new run takes over, and
// nobody sees the old one again.
func TestLongNetns_A22_A44_restartUnderTheSameName(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newSite(t, 3)
	begun := time.Now()
	for range 3 {
		s.kill(s.nodes["n1"])
		s.startNode("n1", s.natsOf(0, 1))
		s.converge("after the restart")
		s.looks(3)
	}
	s.lostNobody(begun, s.registrars, s.nodes["n2"], s.nodes["n3"])
	s.evictedNobody(begun, s.registrars, s.nodes["n1"], s.nodes["n2"], s.nodes["n3"])
	s.foundNoDead(begun, s.nodes["n2"], s.nodes["n3"])
}

// Two of five registrars are killed at once. The three that are left lose nobody
// who was not connected through those two, take registrations, and finding goes on.
func TestLongNetns_A47_twoOfFiveRegistrars(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newSite(t, 5)
	left, gone := s.registrars[:3], s.registrars[3:]
	n1, n2 := s.nodes["n1"], s.nodes["n2"]
	begun := time.Now()
	for _, r := range gone {
		r.program.stop(syscall.SIGKILL)
	}
	n4 := s.startNode("n4", s.natsOf(0, 1))
	s.converge("after the kill", gone...)
	s.kill(n2)
	time.Sleep(10 * time.Second)
	s.converge("afterwards", gone...)
	s.lostNobody(begun, left, n1)
	s.evictedNobody(begun, left, n1, s.nodes["n3"], n4)
	s.foundNoDead(begun, n1)
}
