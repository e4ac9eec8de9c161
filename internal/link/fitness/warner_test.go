package fitness

import "testing"

func TestWarner_warnsAllGroupsButFewConnectionsAtATime(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		clients        int
		otherWorks     bool
		atOnce, rounds int
	}{
		"few search":  {16, false, Groups, 1},
		"few move":    {256, true, Groups, 1},
		"many search": {8192, false, 1, Groups * searchRounds},
		"many move":   {8192, true, 8, 32 * moveRounds},
	} {
		var w Warner
		isWarned := make(map[int]bool)
		for range tt.rounds {
			left := tt.clients * (Groups - len(isWarned)) / Groups
			groups := w.Next(Verdict{Trouble: errFault, IsFailing: true, IsUnready: tt.otherWorks}, left)
			if len(groups) != tt.atOnce {
				t.Fatalf("%s: %d groups are warned at once, want %d", name, len(groups), tt.atOnce)
			}
			for _, g := range groups {
				isWarned[g] = true
			}
		}
		if after := w.Next(Verdict{Trouble: errFault}, tt.clients); len(isWarned) != Groups || after != nil {
			t.Errorf("%s: %d groups were warned, and %v after the fault", name, len(isWarned), after)
		}
	}
}
