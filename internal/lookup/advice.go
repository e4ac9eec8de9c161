package lookup

import (
	"time"

	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/journal"
)

const presetNames = "the option at-least-once (AtLeastOnce in Go, at_least_once in Python, atLeastOnce in TypeScript)"

// adviceFor says what the preset "at least once" would have done for r, if r is stuck or has failed for want of it.
// Otherwise it returns "". A run does not record what its function has declared, so adviceFor judges by what has become
// of r. isRejected says that a worker has refused its argument.
func adviceFor(r *journal.Run, isRejected bool, now time.Time) string {
	const ifSafe = " If the job is safe to repeat, give it " + presetNames + "."
	hasNoRetries := r.Retries == 0
	switch r.State {
	case journal.RunUnknown:
		if hasNoRetries || r.SettlesAt.After(now.Add(2*runopt.PresetLease)) {
			return "Its machine is silent, and its options do not have it retried within a minute." + ifSafe
		}
	case journal.RunLost:
		if hasRetryLeft := hasNoRetries || r.MayRetry(); hasRetryLeft && r.Canceller.IsZero() {
			return "It was not retried after the loss of its machine." + ifSafe
		}
	case journal.RunCanceled:
		if r.Drained {
			return "It was not queued again after the stop of its machine." + ifSafe
		}
	case journal.RunFailed:
		if isRejected && r.Ended.Sub(r.Since) < runopt.PresetDeployWait {
			return "If its argument was meant for other code, it could have waited for that deploy: give it deploy-wait, or " + presetNames + "."
		}
		if hasNoRetries && !isRejected {
			return "It had no retries." + ifSafe
		}
	}
	return ""
}
