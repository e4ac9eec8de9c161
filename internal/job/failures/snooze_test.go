package failures

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestFailuresIn_leavesOutSnoozes(t *testing.T) {
	t.Parallel()
	attempts := []journal.Attempt{{Number: 1, State: queue.Snoozed}, {Number: 2, State: journal.RunFailed}}
	if got := failuresIn([]journal.Run{{State: journal.RunOK, Attempts: &attempts}}, nil); len(got) != 1 || got[0].Attempt != 2 {
		t.Errorf("the failures are %+v, want only attempt 2", got)
	}
}
