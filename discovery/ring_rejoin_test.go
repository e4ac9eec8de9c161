package discovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// A slowTransport reaches nobody at one address, and takes long to find out.
type slowTransport struct {
	memberlist.NodeAwareTransport
	slow string
}

func (s *slowTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if a.Addr == s.slow {
		time.Sleep(timeout)
		return nil, errors.New("nobody answers")
	}
	return s.NodeAwareTransport.DialAddressTimeout(a, timeout)
}

func TestGossip_deadSeedHoldsUpNoOther(t *testing.T) {
	inBubble(t, func(w *world) {
		var ring sim.Gossip
		a := newWorld(w.T).registrar(&GossipConfig{transport: ring.Join()})
		tr := &slowTransport{NodeAwareTransport: ring.Join(), slow: "1.0.0.1:1"}
		b := newWorld(w.T).registrar(&GossipConfig{Seeds: []string{tr.slow, a.GossipAddr()}, transport: tr})
		wait(time.Second)
		if got := len(b.Status().Members); got != 2 {
			w.Errorf("%d members a second after the start, want 2", got)
		}
	})
}

// An address that stays dead is tried less and less, for about a day: it may be all
// that leads back over a partition.
func TestGossip_forgetsAddressesThatStayDead(t *testing.T) {
	inBubble(t, func(w *world) {
		var ring sim.Gossip
		rs := gossipers(w, &ring, 2)
		between(rs[0], rs[1], ring.Cut)
		g := rs[0].gossip
		wait(2 * backoffAfter * rejoinEvery)
		tried := func() (failures int, known bool) {
			g.mu.Lock()
			defer g.mu.Unlock()
			failures, known = g.remembered[rs[1].GossipAddr()]
			return failures, known
		}
		if failures, known := tried(); !known || failures < backoffAfter || failures > backoffAfter+2*backoffAfter/backoffEvery {
			w.Errorf("tried %d times, known %v", failures, known)
		}
		g.mu.Lock()
		g.remembered[rs[1].GossipAddr()] = maxFailures
		g.mu.Unlock()
		wait(3 * backoffEvery * rejoinEvery)
		if _, known := tried(); known {
			w.Error("it is still tried after a day")
		}
		if got := rs[1].gossip.searchAddrs(w.Context()); !slices.Contains(got, rs[0].GossipAddr()) {
			w.Errorf("addresses to try: %q, want the seed", got)
		}
	})
}

// A name may stand for many, most of whom are gone: the service of a cluster on
// Kubernetes, after a restart.
func TestGossip_deadOfOneNameHoldUpNoOther(t *testing.T) {
	inBubble(t, func(w *world) {
		var ring sim.Gossip
		a := newWorld(w.T).registrar(&GossipConfig{transport: ring.Join()})
		tr := &slowTransport{NodeAwareTransport: ring.Join(), slow: "1.0.0.1:7946"}
		alive, _, err := net.SplitHostPort(a.GossipAddr())
		if err != nil {
			w.Fatal(err)
		}
		b := newWorld(w.T).registrar(&GossipConfig{
			Seeds: []string{"all:7946"}, transport: tr,
			lookup: func(context.Context, string) ([]string, error) {
				return []string{"1.0.0.1", "1.0.0.1", "1.0.0.1", alive}, nil
			},
		})
		wait(time.Second)
		if got := len(b.Status().Members); got != 2 {
			w.Errorf("%d members a second after the start, want 2", got)
		}
	})
}

// A member that missed the news of a new one learns from the others' answers that they see more.
func TestRing_findsOutWhatItMissed(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var net sim.Gossip
		a := member(t, &net, RingConfig{Name: "a"})
		seeds := GossipConfig{Seeds: []string{a.Addr()}}
		b := member(t, &net, RingConfig{Name: "b", GossipConfig: seeds})
		wait(2 * time.Second)
		c := member(t, &net, RingConfig{Name: "c", GossipConfig: GossipConfig{Seeds: []string{b.Addr()}}})
		toA := func(do func(from, to string)) { do(b.Addr(), a.Addr()); do(c.Addr(), a.Addr()) }
		toA(net.Cut)
		wait(1500 * time.Millisecond) // Too short to take anybody for dead.
		toA(net.Heal)
		if got := len(a.Members()); got != 2 {
			t.Fatalf("%d members, though the news was lost, want 2", got)
		}
		wait(3 * rejoinEvery)
		if got := len(a.Members()); got != 3 {
			t.Errorf("%d members, want 3", got)
		}
	})
}

func TestGossip_doesNotJoinItself(t *testing.T) {
	r := newWorld(t).registrar(&GossipConfig{})
	_, port, err := net.SplitHostPort(r.GossipAddr())
	if err != nil {
		t.Fatal(err)
	}
	addrs := r.gossip.resolve(t.Context(), fmt.Sprint("localhost:", port))
	if !slices.Contains(addrs, r.GossipAddr()) || !r.gossip.hasMemberAt(r.GossipAddr()) {
		t.Errorf("it would join one of %q, and is one of them", addrs)
	}
}

func TestNewRegistrar_refusesASeedWithoutPort(t *testing.T) {
	_, err := NewRegistrar(t.Context(), RegistrarConfig{Bus: newWorld(t).attach(), Gossip: &GossipConfig{Seeds: []string{"localhost"}}})
	if err == nil || !strings.Contains(err.Error(), "seed: address localhost: missing port") {
		t.Errorf("NewRegistrar = %v, want something about the port of the seed", err)
	}
}
