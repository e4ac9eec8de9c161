package dashboard

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
)

func nodes(n int) (all []discovery.NodeRecord) {
	for i := range n {
		state := []discovery.State{discovery.StateUp, discovery.StateUp, discovery.StateEvicted, discovery.StateSuspect}[i%4]
		all = append(all, discovery.NodeRecord{Node: identity.NodeID{Name: fmt.Sprintf("n%03d", i), UUID: identity.New()}, State: state, Actors: 2})
	}
	return all
}

func actors(node identity.NodeID, names ...string) (all []discovery.Record) {
	for _, name := range names {
		all = append(all, discovery.Record{State: discovery.StateUp, Entry: discovery.Entry{
			Actor: identity.ActorID{Name: name, UUID: identity.New(), Node: node}, Endpoints: []string{"run"}, Registered: time.Now(),
		}})
	}
	return all
}

// Of too many nodes, those are shown that need attention.
func TestHealth_showsWhoIsNotWellFirst(t *testing.T) {
	t.Parallel()
	_, h := healthOf(View{Nodes: nodes(600)})
	states := make(map[discovery.State]int)
	for _, n := range h.Nodes {
		states[n.State]++
	}
	if len(h.Nodes) != maxNodes || h.More != 400 || states[discovery.StateSuspect] != 150 || states[discovery.StateEvicted] != 0 {
		t.Errorf("%d nodes, %d more, %v", len(h.Nodes), h.More, states)
	}
	if h.Up != 300 || h.Suspect != 150 || h.Actors != 600 {
		t.Errorf("%+v", h)
	}
}

func TestHealth_aGuestWithoutActorsIsNoClient(t *testing.T) {
	t.Parallel()
	all := nodes(2)
	all[0].Actors = 0
	all[1].Actors = 0
	all[1].GuestAddr = "127.0.0.1:7947"
	if _, h := healthOf(View{Nodes: all}); h.Clients != 1 || h.Up != 1 {
		t.Errorf("%d clients and %d nodes, want one of each", h.Clients, h.Up)
	}
}

func TestCast_fewActorsAreShownEach(t *testing.T) {
	t.Parallel()
	n := nodes(1)[0].Node
	groups := groupActors(actors(n, "feed-1", "feed-2"), nil)[n.UUID.String()]
	if len(groups) != 2 || groups[0].Name != "feed-1" || groups[0].UUID == (identity.UUID{}) {
		t.Errorf("%+v", groups)
	}
}

// Many actors are groups of like names, the largest first, and nobody is lost.
func TestCast_manyActorsAreGroups(t *testing.T) {
	t.Parallel()
	n := nodes(1)[0].Node
	var names []string
	for i := range 5000 {
		names = append(names, fmt.Sprintf("feed-%d", i))
	}
	for i := range 30 {
		names = append(names, "only-"+string(rune('A'+i)))
	}
	groups := groupActors(actors(n, names...), map[identity.UUID]bool{n.UUID: true})[n.UUID.String()]
	total := 0
	for _, g := range groups {
		total += g.Count
	}
	if len(groups) != maxGroups || total != 5030 || groups[0].Name != "feed-#" || groups[0].Count != 5000 || !groups[maxGroups-1].More {
		t.Errorf("%d actors in %+v", total, groups)
	}
}

func TestTable_filtersAndSorts(t *testing.T) {
	t.Parallel()
	n := nodes(2)
	all := slices.Concat(actors(n[0].Node, "b-12", "c"), actors(n[1].Node, "a", "b-7"))
	for _, tt := range []struct {
		filter, order string
		down          bool
		want          []string
	}{
		{"", "node", false, []string{"b-12", "c", "a", "b-7"}},
		{"", "node", true, []string{"a", "b-7", "b-12", "c"}},
		{"B-", "name", false, []string{"b-12", "b-7"}},
		{"b-#  n001", "", false, []string{"b-7"}},
		{"run up", "name", true, []string{"c", "b-7", "b-12", "a"}},
		{all[1].Actor.UUID.String()[20:], "", false, []string{"c"}},
		{"nothing", "no such order", false, nil},
	} {
		got := tableOf(all, tt.filter, tt.order, tt.down)
		var names []string
		for _, r := range got.Rows {
			names = append(names, r.Actor.Name)
		}
		if !slices.Equal(names, tt.want) || got.Selected != len(tt.want) || got.Total != 4 {
			t.Errorf("%+v: got %v of %d", tt, names, got.Total)
		}
	}
}
