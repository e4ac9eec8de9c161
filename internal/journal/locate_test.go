package journal_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/transport"
)

// The context of a request may not have reached its node yet. Only that node's silence is a reason for doubt.
func TestLocate_aRequestIsUncertainOnlyIfItsWorkerIsSilent(t *testing.T) {
	for _, callee := range []string{"awake", "silent"} {
		synctest.Test(t, func(t *testing.T) {
			fabric := transport.NewMemory()
			bus := fabric.Attach()
			defer bus.Close()
			gate, silent := identity.NodeID{Name: "gate", UUID: identity.New()}, identity.NodeID{Name: "silent", UUID: identity.New()}
			nodes := map[string]identity.NodeID{"silent": silent, "awake": newTestNode(t, fabric, "awake").id}
			request := identity.ActorID{Name: "ann", UUID: identity.New(), Node: gate}
			n := journal.NewNode(gate)
			n.Requests = func() []journal.Event {
				return []journal.Event{{Actor: request, Opener: true, Peer: identity.ActorID{Name: "sh", UUID: identity.New(), Node: nodes[callee]}, Endpoint: "run"}}
			}
			if err := n.Serve(bus, "", journal.SearchAmong()); err != nil {
				t.Fatal(err)
			}
			stop, err := (&journal.Locator{Bus: bus, Match: func(func(identity.ActorID) bool) ([]identity.NodeID, []identity.ActorID) {
				return []identity.NodeID{gate, silent, nodes["awake"]}, nil
			}}).Serve()
			if err != nil {
				t.Fatal(err)
			}
			defer stop()

			found, err := journal.Locate(t.Context(), bus, "", request.UUID.String())
			want := []journal.Target{{Actor: request, Endpoint: "run", Opener: request}}
			if err != nil || !slices.Equal(found.Targets, want) || slices.Contains(found.Silent, silent) != (callee == "silent") {
				t.Errorf("a request that calls the %s node: found %+v, %v", callee, found, err)
			}
		})
	}
}

func TestLocate_visitsAllActorsOnlyForAShortID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bus := transport.NewMemory().Attach()
		defer bus.Close()
		bob := identity.ActorID{Name: "bob", UUID: identity.New(), Node: identity.NodeID{Name: "n", UUID: identity.New()}}
		var visits atomic.Int64
		l := &journal.Locator{Bus: bus, Match: func(func(identity.ActorID) bool) ([]identity.NodeID, []identity.ActorID) {
			visits.Add(1)
			return nil, []identity.ActorID{bob}
		}}
		l.MatchUUID = func(identity.UUID) ([]identity.NodeID, []identity.ActorID) {
			return nil, []identity.ActorID{bob}
		}
		stop, err := l.Serve()
		if err != nil {
			t.Fatal(err)
		}
		defer stop()
		for want, id := range []string{bob.UUID.String(), journal.Short(bob.UUID)} {
			found, err := journal.Locate(t.Context(), bus, "", id)
			if err != nil || !slices.Equal(found.Targets, []journal.Target{{Actor: bob}}) || visits.Load() != int64(want) {
				t.Errorf("Locate(%s) = %+v, %v after %d visits, want %v after %d", id, found, err, visits.Load(), bob, want)
			}
		}
	})
}

// The call of an entity that is not registered yet must not be canceled in its place.
func TestLocate_keepsALateEntityWhoseNodeIsSilent(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ isShort, isEvicted bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
		synctest.Test(t, func(t *testing.T) {
			bus := transport.NewMemory().Attach()
			defer bus.Close()
			host, callee := identity.NodeID{Name: "host", UUID: identity.New()}, identity.NodeID{Name: "callee", UUID: identity.New()}
			lamp := identity.ActorID{Name: "entity:lamp:a", UUID: identity.New(), Node: host}
			call := journal.Event{Actor: identity.ActorID{Name: "sh", UUID: identity.New(), Node: callee}, Context: identity.New(), Peer: lamp}
			if err := journal.NewNode(callee).Serve(bus, "", journal.SearchAmong(call)); err != nil {
				t.Fatal(err)
			}
			nodes, want := []identity.NodeID{callee, host}, journal.Target{Actor: lamp}
			if tt.isEvicted {
				nodes, want = nodes[:1], journal.Target{Actor: call.Actor, Context: call.Context, Opener: lamp}
			}
			stop, err := (&journal.Locator{Bus: bus, Match: func(func(identity.ActorID) bool) ([]identity.NodeID, []identity.ActorID) { return nodes, nil }}).Serve()
			if err != nil {
				t.Fatal(err)
			}
			defer stop()
			id := lamp.UUID.String()
			if tt.isShort {
				id = journal.Short(lamp.UUID)
			}
			if found, err := journal.Locate(t.Context(), bus, "", id); err != nil || !slices.Equal(found.Targets, []journal.Target{want}) {
				t.Errorf("%+v: found %+v, %v, want %+v", tt, found, err, want)
			}
		})
	}
}
