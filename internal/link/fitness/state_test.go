package fitness

import (
	"errors"
	"testing"
)

func TestState_findsNoFaultWithoutAVerdict(t *testing.T) {
	t.Parallel()
	for _, s := range []*State{nil, new(State)} {
		if got := s.Verdict(); got != (Verdict{}) {
			t.Errorf("got %+v", got)
		}
	}
}

func TestState_staysReadyWithTroubleAlone(t *testing.T) {
	t.Parallel()
	for isUnready, want := range map[bool]error{false: nil, true: errFault} {
		var s State
		s.Set(Verdict{Trouble: errFault, IsUnready: isUnready})
		if !errors.Is(s.Ready(), want) || !errors.Is(s.Trouble(), errFault) {
			t.Errorf("unready %t: Ready is %v, and Trouble is %v", isUnready, s.Ready(), s.Trouble())
		}
	}
}
