package queue_test

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

func TestStateName_showsNoSnoozeAsASuccess(t *testing.T) {
	t.Parallel()
	for state, want := range map[string]string{queue.Snoozed: "snoozed", journal.RunLost: journal.RunLost} {
		if got := queue.StateName(&journal.Attempt{State: state}); got != want {
			t.Errorf("an attempt in the state %s is shown as %s, want %s", state, got, want)
		}
	}
}
