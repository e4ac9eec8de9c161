package failures

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestRetry_leavesARunAloneThatNamesACanceller(t *testing.T) {
	t.Parallel()
	for _, state := range []string{journal.RunDeadline, journal.RunLost} {
		var m memory
		ends := func(r *journal.RunRecord) { r.Run.State = state }
		m.add(1, "bad", "no answer", ends)
		m.add(2, "bad", "no answer", ends, func(r *journal.RunRecord) { r.Run.Canceller = identity.ActorID{Name: "omar", UUID: identity.New()} })
		s := NewSource(&m, nil)
		open, g := s.openRuns(asAdmin, identity.UUID{}, false).Open, report(t, s, asAdmin).Groups[0]
		if len(open) != 1 || g.Retryable != 1 || g.Count != 3 {
			t.Errorf("%s: a retry takes %d runs, and the report has %+v", state, len(open), g)
		}
	}
}
