package discovery

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

func TestAdmissions_eachRegistrarReservesItsShareForAWhile(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var net sim.Gossip
		a := admissions{Ring: member(t, &net, RingConfig{Name: "a", Role: RoleRegistrar})}
		member(t, &net, RingConfig{Name: "b", Role: RoleRegistrar, GossipConfig: GossipConfig{Seeds: []string{a.Ring.Addr()}}})
		wait(time.Second)
		var admitted []identity.UUID
		for range maxMembers {
			if id := identity.New(); a.Admit(time.Now(), id) {
				admitted = append(admitted, id)
			}
		}
		if want := (maxMembers - 2) / 2; len(admitted) != want {
			t.Fatalf("one of two registrars has admitted %d nodes, want %d", len(admitted), want)
		}
		if !a.Admit(time.Now(), admitted[0]) {
			t.Error("a node whose answer was lost has lost its reservation")
		}
		if !a.Admit(time.Now().Add(joinTime), identity.New()) {
			t.Error("nodes that never join keep their reservations")
		}
		a.IsLarge = true
		if a.Admit(time.Now().Add(joinTime), identity.New()) {
			t.Error("the ring of a large cluster admits a node")
		}
	})
}
