package discovery

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/fake"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// withRing starts a registrar that is in the ring, and a node that has found the ring over the bus.
func withRing(w *world, net *sim.Gossip, heartbeat time.Duration) (*testRegistrar, *testNode, *Ring) {
	w.Helper()
	bus, ring := w.attach(), member(w.T, net, RingConfig{Name: "r", Role: RoleRegistrar})
	reg, err := NewRegistrar(w.Context(), RegistrarConfig{Bus: bus, Ring: ring, Heartbeat: heartbeat})
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = reg.Close(context.Background()) })
	n := w.node("n")
	nodeRing := member(w.T, net, RingConfig{Name: "n", ID: n.id.UUID, Role: RoleNode, Find: func(ctx context.Context) []string {
		addrs, err := FindRing(ctx, n.bus, "")
		if err != nil && !errors.Is(err, fault.ErrClosed) {
			w.Errorf("FindRing: %v", err)
		}
		return addrs
	}})
	wait(time.Second)
	if got := ring.Members(); len(got) != 2 || got[0].Role != RoleNode || got[1].Role != RoleRegistrar {
		w.Fatalf("members: %v, want the node and the registrar", got)
	}
	return &testRegistrar{reg, w.T, bus, w.broker}, n, nodeRing
}

// A node that is silent on the bus but answers in the ring is only hidden. If it is silent in both, it is evicted
// soon.
func TestRing_A45_silentMemberIsOnlySuspect(t *testing.T) {
	for name, seen := range map[string]bool{"seen": true, "not seen": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(w *world) {
				var net sim.Gossip
				r, n, ring := withRing(w, &net, 0)
				n.register("bob")
				n.bus.frozen.Store(true)
				if !seen {
					_ = ring.Close(fake.Crash())
				}
				wait(6 * time.Second)
				want := StateEvicted
				if seen {
					want = StateSuspect
				}
				r.wantState("6s after its silence", n.id, want)
				r.wantNames("6s after its silence")
				n.bus.frozen.Store(false)
				wait(5 * time.Second)
				r.wantState("5s after its return", n.id, StateUp)
				r.wantNames("5s after its return", "bob")
			})
		})
	}
}

// A node that the ring has lost is probed without waiting for missed heartbeats.
func TestRing_A20_lostMemberIsProbed(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		r, n, ring := withRing(w, &net, time.Hour) // Missed heartbeats cause no probe.
		n.register("bob")
		n.kill()
		wait(time.Minute)
		r.wantNames("while it is a member", "bob")
		_ = ring.Close(fake.Crash())
		wait(30 * time.Second)
		r.wantNames("30s after the membership lost it")
	})
}

// FindRing fails if no registrar is in the ring, and refuses invalid answers.
func TestFindRing_errors(t *testing.T) {
	inBubble(t, func(w *world) {
		w.registrar(nil)
		bus := w.attach()
		if _, err := FindRing(w.Context(), bus, ""); !errors.Is(err, fault.ErrUnreachable) {
			w.Errorf("no membership: %v, want %v", err, fault.ErrUnreachable)
		}
		if _, err := FindRing(w.Context(), bus, "no realm"); err == nil {
			w.Error("a realm that is none is taken")
		}
		answers := map[string][]byte{
			"other": marshal(seedsMessage{Version: 9}), "empty": {}, "junk": []byte("\xff\xff"),
			"address": marshal(seedsMessage{Version: release.Protocol, Addrs: []string{"nowhere"}}),
			"many":    marshal(seedsMessage{Version: release.Protocol, Addrs: make([]string, maxSeeds+1)}),
		}
		for realm, answer := range answers {
			s, err := newSubjects(realm)
			if err != nil {
				w.Fatal(err)
			}
			if _, err := bus.Subscribe(s.Ring(), "", func(_, reply string, _ []byte) { _ = bus.Publish(reply, "", answer) }); err != nil {
				w.Fatal(err)
			}
			if _, err := FindRing(w.Context(), bus, realm); err == nil {
				w.Errorf("%s: taken", realm)
			}
		}
	})
}

// A node that listens on loopback, as one does that is told nothing else, joins nobody who
// would look for it on another host.
func TestRing_onlyWhoReachesEachOther(t *testing.T) {
	for bind, want := range map[string][]string{
		"127.0.0.1:0":   {"127.0.0.1:7947", "[::1]:7947"},
		"10.0.0.2:7947": {"10.0.0.1:7947", "127.0.0.1:7947", "[::1]:7947"},
	} {
		if got := inReach(bind, []string{"10.0.0.1:7947", "127.0.0.1:7947", "[::1]:7947"}); !slices.Equal(got, want) {
			t.Errorf("a node at %s joins %v, want %v", bind, got, want)
		}
	}
}
