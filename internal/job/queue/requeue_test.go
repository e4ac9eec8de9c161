package queue_test

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestStateName_showsNoSnoozeAsASuccess(t *testing.T) {
	t.Parallel()
	for state, want := range map[string]string{queue.Snoozed: "snoozed", journal.RunLost: journal.RunLost} {
		if got := queue.StateName(&journal.Attempt{State: state}); got != want {
			t.Errorf("an attempt in the state %s is shown as %s, want %s", state, got, want)
		}
	}
}

func TestAttemptText_namesNoTotalThatADrainMayExceed(t *testing.T) {
	t.Parallel()
	for retries, want := range map[int]string{1: "attempt 2", 2: "attempt 2 of 3"} {
		if got := queue.AttemptText(&journal.Run{Attempt: 2, Retries: retries}); got != want {
			t.Errorf("with %d retries: got %q, want %q", retries, got, want)
		}
	}
}
