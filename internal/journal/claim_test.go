package journal

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

func TestTally_K1_needsMoreThanHalf(t *testing.T) {
	t.Parallel()
	// A vote is y in favor, n against, s against for a run that has started, or r for a refusal.
	for _, c := range []struct {
		voters    int
		votes     string
		won, lost bool
	}{
		{1, "y", true, false},
		{1, "r", false, true},
		{2, "y", false, false},
		{2, "yy", true, false},
		{2, "yn", false, true},
		{3, "yn", false, false},
		{3, "yr", false, false},
		{3, "yry", true, false},
		{3, "ynr", false, true},
		{3, "syy", false, true},
		{4, "yy", false, false},
		{4, "yynn", false, true},
		{4, "yyny", true, false},
		{6, "yyy", false, false},
	} {
		var all tally
		var won, lost bool
		for _, kind := range c.votes {
			v := Vote{Registrar: identity.New(), Voters: c.voters}
			switch kind {
			case 'n', 's':
				v.Holder = &Claim{Started: kind == 's'}
			case 'r':
				v.Refuses = identity.New()
			}
			all.add(v)
			won, lost = all.add(v) // A repeated vote counts once.
		}
		if won != c.won || lost != c.lost {
			t.Errorf("%q of %d voters: won %v and lost %v, want %v and %v", c.votes, c.voters, won, lost, c.won, c.lost)
		}
	}
}
