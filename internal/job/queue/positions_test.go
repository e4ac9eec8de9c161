package queue

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

func TestPositions_keepOnePositionOfAFewStores(t *testing.T) {
	t.Parallel()
	var all Positions
	for commit, store := range []byte{1, 2, 3, 4, 5, 5, 3} {
		all = all.With(Position{Segment: Segment{Store: identity.UUID{store}}, Commit: uint32(commit)})
	}
	var stored Positions
	if err := Unmarshal(Marshal(all), &stored); err != nil || len(stored.Elsewhere) != maxElsewhere {
		t.Fatalf("got %+v, %v", stored, err)
	}
	for i, want := range []uint32{5, 3, 1} {
		if got := stored.Elsewhere[i].Commit; got != want {
			t.Errorf("position %d has the commit %d, want %d", i, got, want)
		}
	}
	var old Position // As release 0.6.0 reads it.
	if err := Unmarshal(Marshal(all), &old); err != nil || old != all.Position {
		t.Errorf("got %+v, %v", old, err)
	}
}
