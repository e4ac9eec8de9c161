package lookup

import (
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/journal"
)

const (
	presetNames = "the option at-least-once (AtLeastOnce in Go, at_least_once in Python, atLeastOnce in TypeScript)"
	ifSafe      = " If the job is safe to repeat, give it " + presetNames + "."
)

// adviceFor says what the preset "at least once" would have done for r, if r is stuck or has failed for want of it.
// Otherwise it returns "". A run does not record what its function has declared, so adviceFor judges by what has become
// of r. isRejected says that a worker has refused its argument.
func adviceFor(r *journal.Run, isRejected bool, now time.Time) string {
	advice := adviceForState(r, isRejected, now)
	if advice != "" && !r.Stored {
		advice += " What its function declares holds only for a run that is queued, as with --queue."
	}
	return advice
}

func adviceForState(r *journal.Run, isRejected bool, now time.Time) string {
	switch r.State {
	case journal.RunUnknown:
		return adviceForSilent(r, now)
	case journal.RunLost:
		if wasSpared := hadNoRetries(r) || r.MayRetry(); wasSpared && r.Canceller.IsZero() {
			return "It was not retried after the loss of its machine." + ifSafe
		}
	case journal.RunCanceled:
		if r.Drained {
			return "It was not queued again after the stop of its machine." + ifSafe
		}
	case journal.RunFailed:
		if isRejected || r.Node.Name == "" { // Without a node, it has failed in the queue.
			return adviceForRefused(r)
		}
		if hadNoRetries(r) {
			return "It had no retries." + ifSafe
		}
	}
	return ""
}

// hadNoRetries reports whether r has no retry left, and has used none. Each snooze adds to Retries.
func hadNoRetries(r *journal.Run) bool {
	return !r.MayRetry() && !slices.ContainsFunc(r.Earlier(), func(a journal.Attempt) bool { return a.State != queue.Snoozed })
}

func adviceForSilent(r *journal.Run, now time.Time) string {
	if !hadNoRetries(r) && !r.SettlesAt.After(now.Add(2*runopt.PresetLease)) {
		return ""
	}
	const silent = "Its machine is silent, and its options do not have it retried within a minute."
	if r.LostAfter > runopt.PresetLease {
		return fmt.Sprintf("%s Its lease is %v. If the job is safe to repeat, it needs %s, without a lost-after of its own.",
			silent, runopt.LostAfter(r.LostAfter), presetNames)
	}
	return silent + ifSafe
}

// adviceForRefused is for a run that no code has taken.
func adviceForRefused(r *journal.Run) string {
	waited := min(r.Ended.Sub(r.Since), r.Ended.Sub(r.NotBefore))
	if waited >= runopt.PresetDeployWait || actorname.IsEntity(r.Actor.Name) {
		return ""
	}
	return "If it was meant for other code, it could have waited for that deploy: give the run deploy-wait, or " + presetNames + "."
}
