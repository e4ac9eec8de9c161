package journal

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

func TestWork_takesFromEachNodeWhatItMaySay(t *testing.T) {
	t.Parallel()
	other := identity.NodeID{Name: "other", UUID: identity.New()}
	current := identity.NodeID{Name: "current", UUID: identity.New()}
	on := func(node identity.NodeID, name string) identity.ActorID {
		return identity.ActorID{Name: name, UUID: identity.New(), Node: node}
	}
	pool, alice := on(other, "pool"), on(current, "alice/x")
	now := time.Now()
	list := workOf([]*batch{
		{Node: current, Waiting: work.List{Items: []work.Item{
			{Opener: alice, Actor: identity.ActorID{Name: "pool"}, Since: now},
			{Opener: on(other, "alice"), Actor: identity.ActorID{Name: "of another node"}, Since: now},
		}}},
		{Node: other, Running: 5, Events: []Event{
			{Actor: pool, Peer: alice, Context: identity.New(), Time: now.Add(time.Second)},
		}},
	}, "alice", map[identity.UUID]bool{pool.UUID: true})
	if len(list.Items) != 2 || list.Items[0].IsWaiting() || !list.Items[1].IsWaiting() || list.Items[1].Actor.Name != "pool" {
		t.Errorf("got %+v, want a context of alice and then her waiting job", list.Items)
	}
	if !list.More || list.Doubt != "" {
		t.Errorf("more: %t, doubt: %q", list.More, list.Doubt)
	}
}

func TestWork_ofAnOwnerLacksThatOfAnActorWithTheSameName(t *testing.T) {
	t.Parallel()
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	actor := identity.ActorID{Name: "alice", UUID: identity.New(), Node: node}
	answers := []*batch{{
		Node: node, Events: []Event{{Peer: actor, Context: identity.New()}},
		Waiting: work.List{Items: []work.Item{{Opener: actor, Since: time.Now()}}},
	}}
	for owner, want := range map[string]int{"": 2, "alice": 0} {
		if list := workOf(answers, owner, map[identity.UUID]bool{actor.UUID: true}); len(list.Items) != want {
			t.Errorf("the work of %q is %+v", owner, list.Items)
		}
	}
}
