package discovery

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func TestQueryChanged_listsActorsOnlyAfterAChange(t *testing.T) {
	inBubble(t, func(w *world) {
		c := newCrowd(w, 1)
		var known uint64
		wants := func(when string, actors int) {
			w.Helper()
			for _, want := range []int{actors, 0} {
				all, edition, err := c.caller.QueryChanged(w.Context(), "pool", known)
				if err != nil || len(all) != want || (edition > known) != (want > 0) {
					w.Fatalf("%s: %d actors in edition %d after %d, want %d; %v", when, len(all), edition, known, want, err)
				}
				known = edition
			}
		}
		wants("at first", len(c.actors))
		c.replaceOne()
		c.wantAll("after a change", len(c.actors)*2)
		wants("after a change", len(c.actors))
	})
}

func TestEdition_endsWhenAvoidedNodesChange(t *testing.T) {
	v := newView(identity.NodeID{})
	now := time.Now()
	node := identity.New()
	v.entry(now, "pool")
	last := v.editionOf(now, "pool")
	for _, step := range []struct {
		name  string
		do    func()
		isNew bool
	}{
		{"nothing happens", func() { v.markAlive(node) }, false},
		{"a node is avoided", func() { v.avoid(now, node, time.Second, false) }, true},
		{"it answers", func() { v.markAlive(node) }, true},
		{"it is avoided again", func() { v.avoid(now, node, time.Second, false) }, true},
		{"that expires", func() { now = now.Add(time.Second) }, true},
		{"time passes", func() { now = now.Add(time.Second) }, false},
	} {
		step.do()
		next := v.editionOf(now, "pool")
		if (next > last) != step.isNew {
			t.Errorf("%s: edition %d follows %d", step.name, next, last)
		}
		last = next
	}
}
