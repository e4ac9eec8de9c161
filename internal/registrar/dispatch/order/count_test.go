package order

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func TestCounts_leaveOutTheTimeOfAPause(t *testing.T) {
	t.Parallel()
	m, key := holding(annsRun(1, inBatch(1))), BatchKey{id(1), "ann"}
	resumed := time.Unix(100, 0)
	m.Set(key, Setting{Paused: true})
	m.Advance(resumed)
	m.Set(key, Setting{})
	if got := m.Counts()["job"].Total().OldestReady; !got.Equal(resumed) {
		t.Errorf("the run has needed a worker since %v, want %v", got, resumed)
	}
}

// A lane may have a million runs.
func TestCounts_visitOnlyTheFrontOfALane(t *testing.T) {
	t.Parallel()
	const millisecond = 1 << 16
	m := holding(annsRun(millisecond), annsRun(2*millisecond), annsRun(3*millisecond))
	m.lanes[annsKind].ready[2] = id(1) // A visit would take it for the oldest.
	want := identity.Born(id(millisecond))
	if got := m.Counts()["job"].Total().OldestReady; !got.Equal(want) {
		t.Errorf("a run has needed a worker since %v, want %v", got, want)
	}
}
