package manager

import (
	"cmp"
	"testing"
)

func TestTransitions_returnNoRunThatMayHaveBegun(t *testing.T) {
	t.Parallel()
	for from := starting; from < numStates; from++ {
		for e := range numEvents {
			to := transitions[from][e]
			isMismatch := e == mismatched && (from == assigned || from == running)
			if (to == returned) != (from == assigned && e == workRefused || isMismatch) {
				t.Errorf("event %d leads from %d to %d, but exactly a mismatch or the refusal of an assigned run returns it", e, from, to)
			}
			if to != unchanged && (to <= from || to == assigned || from >= over || to == dropped && from != starting) {
				t.Errorf("event %d leads from %d to %d, which undoes what clients have seen", e, from, to)
			}
			if (e == workEnded || e == workRefused) && cmp.Or(to, from) < over {
				t.Errorf("a run in state %d outlasts its work after event %d", from, e)
			}
		}
	}
}
