package discovery

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
	"github.com/tandem-actors/tandem/internal/trust/serverlist"
)

func TestGossip_anOpenListIsFollowedAtOnceAndLeavesNoTrace(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var network sim.Gossip
		var list atomic.Pointer[serverlist.List]
		list.Store(&serverlist.List{IsOpen: true})
		join := func(ctx context.Context) *gossipGroup {
			g, err := joinGossip(ctx, GossipConfig{transport: network.Join()}, gossipHost{
				ID: identity.New(), Name: "r", Realm: identity.DefaultRealm, Logger: slog.New(slog.DiscardHandler),
				Receive:    func(*message) {},
				TakesTurns: func() bool { return false },
				State:      func() *message { return &message{Kind: kindState} },
				Servers:    func() serverlist.List { return *list.Load() },
			})
			if err != nil {
				t.Fatal(err)
			}
			return g
		}
		stays := join(t.Context())
		t.Cleanup(func() { _ = stays.Leave(context.Background()) })
		ctx, stop := context.WithCancel(t.Context())
		leaves := join(ctx)
		wait(time.Second)
		list.Store(&serverlist.List{IsOpen: true, Seeds: []string{leaves.Addr()}})
		stays.followSeeds(list.Load().Seeds)
		wait(time.Second)
		if got := len(stays.Registrars()); got != 2 {
			t.Errorf("%d members a second after the list has grown, want 2", got)
		}

		stop()
		_ = leaves.Leave(t.Context())
		list.Store(&serverlist.List{IsOpen: true})
		wait(3 * rejoinEvery)
		if _, isKnown := stays.peer(leaves.self); isKnown || len(stays.Peers()) > 0 {
			t.Errorf("the member that has left is known: %t; the addresses are %v", isKnown, stays.Peers())
		}
	})
}

func TestCore_theNodesOfCopiesThatAreGoneAreNoMassFailure(t *testing.T) {
	t.Parallel()
	b := newBench(t, 2)
	names := []string{"stays"}
	for n := range byte(massFailureMin + 1) {
		a := newAuthor(n)
		names = append(names, fmt.Sprint("copy", n))
		a.head.Node.Name = serverlist.NodeOf(names[n+1])
		b.heartbeat(a).suspectSince = b.now
	}
	b.followList(names)
	if !b.isMassFailure(b.now) {
		t.Error("silent nodes of listed copies are no mass failure")
	}
	b.registrars.update(b.now, nil)
	b.followList(names[:1])
	if known, _ := b.registrars.count(); known != 1 || b.isMassFailure(b.now) {
		t.Errorf("%d registrars count, and a mass failure is %t", known, b.massFailure)
	}
}
