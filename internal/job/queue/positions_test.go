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
	var old Position // A stored Position is the head of Positions.
	if err := Unmarshal(Marshal(all), &old); err != nil || old != all.Position {
		t.Errorf("got %+v, %v", old, err)
	}
}

func TestPositions_ofATrialDoNotReturnToItsOriginal(t *testing.T) {
	t.Parallel()
	var all Positions
	for commit, step := range []struct {
		home    string
		earlier []string
		want    uint32 // The commit that the node shows there.
	}{
		{"", nil, 0},
		{"trial", []string{""}, 1},
		{"trial", []string{""}, 2},
		{"", nil, 1},
		{"", nil, 4},
		{"second trial", []string{"", "successor"}, 5}, // It has had no run from the successor.
		{"successor", []string{""}, 5},
	} {
		all = all.At(step.home, step.earlier)
		if all.Commit != step.want || len(all.Left) != len(step.earlier) {
			t.Errorf("at %+v, got %+v", step, all)
		}
		data := Marshal(all.With(Position{Segment: Segment{Store: identity.UUID{1}}, Commit: uint32(commit + 1)}))
		if all = (Positions{}); Unmarshal(data, &all) != nil {
			t.Fatal("the positions cannot be read")
		}
	}
}
