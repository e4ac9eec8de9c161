package discovery

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
)

func TestRegistrar_matchSelects(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.registrar(nil)
		n := w.node("n")
		m := w.node("m")
		bob := n.register("bob")
		m.register("eve")
		wait(time.Second)
		nodes, actors := r.Match(func(a identity.ActorID) bool { return a.UUID == bob.UUID })
		if len(nodes) != 2 || len(actors) != 1 || !actors[0].Equal(bob) {
			w.Errorf("Match = %v, %v, want both nodes and %v", nodes, actors, bob)
		}
		if nodes, actors = r.Known(); len(nodes) != 2 || len(actors) != 2 {
			w.Errorf("Known = %v, %v, want all", nodes, actors)
		}
	})
}

func TestRegistrar_matchUUIDFindsOnlyLiveActors(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.registrar(nil)
		n := w.node("n")
		bob := n.register("bob")
		n.register("eve")
		w.node("m").register("bob")
		wait(5 * time.Second)
		match := r.Internal(door.Key{}).MatchUUID
		if nodes, actors := match(bob.UUID); len(nodes) != 2 || !slices.Equal(actors, []identity.ActorID{bob}) {
			w.Errorf("MatchUUID = %v, %v, want both nodes and %v", nodes, actors, bob)
		}
		n.kill()
		wait(5 * time.Second)
		if _, actors := match(bob.UUID); len(actors) > 0 {
			w.Errorf("after the end of its node, MatchUUID = %v, want no actor", actors)
		}
	})
}

func TestRegistrar_listSelects(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.registrar(nil)
		n := w.node("n")
		m := w.node("m")
		n.register("bob")
		n.register("eve")
		m.register("bob")
		wait(time.Second)
		for _, tt := range []struct {
			query Query
			want  []string
		}{
			{Query{}, []string{"bob@m", "bob@n", "eve@n"}},
			{Query{Name: "bob"}, []string{"bob@m", "bob@n"}},
			{Query{Name: "bob", Node: "n"}, []string{"bob@n"}},
			{Query{Node: n.id.UUID.String(), All: true}, []string{"bob@n", "eve@n"}},
			{Query{Name: "unknown", All: true}, nil},
			{Query{Node: "nowhere"}, nil},
		} {
			var got []string
			for _, record := range r.List(tt.query) {
				got = append(got, record.Actor.String())
			}
			if !slices.Equal(got, tt.want) {
				w.Errorf("List(%+v) = %q, want %q", tt.query, got, tt.want)
			}
		}
		if list := r.List(Query{Name: "unknown"}); list == nil {
			w.Error("an empty list is nil")
		}
	})
}
