package observe

import (
	"testing"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/telemetry"
)

func TestOutcome_ofASnoozeIsAnErrorOnlyInACall(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]string{
		&attempt.Snooze{Delay: 1}:                     telemetry.OutcomeError,
		&attempt.Snooze{Delay: 1, IsInRun: true}:      telemetry.OutcomeSnoozed,
		&fault.RemoteError{Type: attempt.SnoozedType}: telemetry.OutcomeSnoozed,
	} {
		if got := outcomeOf(err); got != want {
			t.Errorf("outcomeOf(%v) = %s, want %s", err, got, want)
		}
	}
}
