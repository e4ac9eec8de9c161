package discovery

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

func (r *testRegistrar) wantDraining(w *world, when string, want map[string]bool) {
	w.Helper()
	nodes := r.Nodes()
	if len(nodes) != len(want) {
		w.Errorf("%s: %d nodes, want %d", when, len(nodes), len(want))
	}
	for _, n := range nodes {
		if n.Draining != want[n.Node.Name] || n.State != StateUp {
			w.Errorf("%s: node %s is %s with Draining %v, want up with %v", when, n.Node.Name, n.State, n.Draining, want[n.Node.Name])
		}
	}
}

func TestRegistrar_listsDrainingNodes(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.fresh()
		busy, empty := w.node("busy"), w.node("empty")
		busy.register("bob")
		w.node("other").register("eve")
		for _, n := range []*testNode{busy, empty} {
			if err := n.Drain(Why{Reason: "update"})(w.Context()); err != nil {
				w.Fatal(err)
			}
		}
		wait(time.Millisecond)
		want := map[string]bool{"busy": true, "empty": true, "other": false}
		r.wantDraining(w, "at once", want)
		later := w.fresh()
		wait(2 * time.Second)
		later.wantDraining(w, "at a registrar that started later", want)
	})
}

func TestGossip_spreadsThatANodeDrains(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		rs := gossipers(w, &net, 2)
		n := nodeAt(w, rs[0], "n")
		wait(2 * time.Second)
		rs[1].wantDraining(w, "before", map[string]bool{"n": false})
		n.Drain(Why{})
		wait(2 * time.Second)
		rs[1].wantDraining(w, "after", map[string]bool{"n": true})
	})
}
