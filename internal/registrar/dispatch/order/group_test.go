package order

import (
	"testing"
)

func TestGroup_O2_putsANewRunLastAlthoughTheClockHasGoneBack(t *testing.T) {
	t.Parallel()
	m, next := holding(annsRun(9, grouped)), annsRun(1, grouped)
	next.Order = m.NextOrder(next, 1)
	m.Add(next)
	wantIDs(t, "the next runs", m.Next(annsSubqueue, annsEndpoints, 2), 9)
}

func TestGroupOf_namesOnlyTheGroupOfAMember(t *testing.T) {
	t.Parallel()
	m := holding(annsRun(1, grouped), annsRun(2))
	if a, b := m.GroupOf(id(1)), m.GroupOf(id(2)); a != "g" || b != "" {
		t.Errorf("the groups are %q and %q", a, b)
	}
}

func TestAhead_O2_namesARunOnlyIfNoOtherIsBefore(t *testing.T) {
	t.Parallel()
	m, last := holding(), annsRun(9, grouped)
	for waiting, want := range []struct {
		ahead int
		ok    bool
	}{{0, true}, {1, true}, {0, false}} {
		if got, ok := m.Ahead(last); got != id(want.ahead) || ok != want.ok {
			t.Errorf("behind %d runs, Ahead = %v, %v", waiting, got, ok)
		}
		m.Add(annsRun(waiting+1, grouped))
	}
}
