package order

import (
	"testing"
)

func TestMayPrefetch_O1_O4_letsNoRunPassAPriorityOrABatch(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		setting       Setting
		otherPriority int
		want          bool
	}{
		"nothing against it": {want: true},
		"a pause":            {setting: Setting{Paused: true}},
		"a limit":            {setting: Setting{Limit: new(9)}},
		"a more urgent run":  {otherPriority: 1},
	} {
		r := annsRun(1, inBatch(1))
		m := holding(r, annsRun(2, func(r *Run) { r.Priority = c.otherPriority }))
		m.Set(BatchKey{id(1), "ann"}, c.setting)
		if got := m.MayPrefetch(&r.Kind, 0); got != c.want {
			t.Errorf("with %s, the run may wait at a node: %v", name, got)
		}
	}
}

func TestTakeIf_O1_stopsAtARunThatIsNotAccepted(t *testing.T) {
	t.Parallel()
	canWait := func(r *Run) { r.CanWaitAtNode = true }
	m := holding(annsRun(1, canWait), annsRun(2), annsRun(3, canWait))
	for range 3 {
		m.TakeIf(annsSubqueue, annsEndpoints, func(k *Kind) bool { return k.CanWaitAtNode })
	}
	wantIDs(t, "the waiting runs", m.listAll(), 2, 3)
}
