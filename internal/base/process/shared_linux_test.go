package process

import (
	"testing"
	"time"
)

func TestAddSharedDeadline_shimGetsThoseOfTheJobsThatGoOn(t *testing.T) {
	t.Parallel()
	tree, now := start(t, newGroup(t), withDescendants, Command{}), Now()
	in := func(hours time.Duration) Instant { return now.Add(hours * time.Hour) }
	add := func(id uint64, at Instant, wantShared bool) {
		t.Helper()
		if got := tree.share(id, at); got != wantShared {
			t.Fatalf("job %d shares a deadline: %v, want %v", id, got, wantShared)
		}
	}
	add(1, in(2), true)
	add(2, in(2), true)
	tree.RemoveDeadline(1)
	tree.ExtendDeadline(2, in(3))
	awaitAlarm(t, tree, 3)
	add(3, in(2), false) // That would be too early for job 2.
	add(4, in(4), true)
	add(5, in(1), false)
	add(6, never, false)
	add(7, in(4), false)
	for _, id := range []uint64{2, 3, 5, 6, 7} {
		tree.RemoveDeadline(id)
	}
	awaitAlarm(t, tree, 4)
	tree.RemoveDeadline(4)
	add(8, now.Add(farAway), false)
	add(9, in(2), true)
	tree.RemoveDeadline(9)
	awaitAlarm(t, tree, 0)
}
