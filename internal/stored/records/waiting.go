package records

import (
	"encoding/hex"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Releases 0.5.0 and 0.6.0 add marks to the stored endpoint of a run, so that still older dispatchers find no actor for
// it.
const (
	// planSuffix ends the endpoint of a run with a plan.
	planSuffix = " (needs newer registrars)"
	// extrasMark precedes that suffix if the run has [queue.Extras]. A copy of these follows it, as hexadecimal CBOR,
	// because a registrar of release 0.5.0 drops the field.
	extrasMark = " (needs registrars after 0.5.0) "
)

// UpgradeWaiting gives w, which may be nil, the plain name of its endpoint, and all options in its plan. If it has lost its
// plan, it keeps its mark; see [HasLostPlan].
func UpgradeWaiting(w *queue.Waiting) {
	if w == nil || w.Plan == nil {
		return
	}
	// Release 0.6.0 stores this state for a run that still waits for a list.
	if w.AfterEnd != nil && w.AfterEnd.State == journal.RunQueued {
		w.AfterEnd = nil
	}
	marked, hasMark := strings.CutSuffix(w.Endpoint, planSuffix)
	if !hasMark {
		return
	}
	var encoded string
	w.Endpoint, encoded, _ = strings.Cut(marked, extrasMark)
	var extras queue.Extras
	data, err := hex.DecodeString(encoded)
	if err == nil && !w.Plan.HasExtras() && queue.Unmarshal(data, &extras) == nil {
		w.Plan.Extras = extras
	}
}

// PlanLost is the reason of a run that has failed because of [HasLostPlan].
const PlanLost = "a registrar of release 0.4 has dropped its options; start it again"

// HasLostPlan reports whether the stored run has had a plan, which a registrar of release 0.4 has dropped. Such a run
// must fail, because it would otherwise begin without its delay or its dependency.
func HasLostPlan(w *queue.Waiting) bool {
	return w.Plan == nil && strings.HasSuffix(w.Endpoint, planSuffix)
}

// UpgradeSchedule repairs the template of a schedule that a registrar of release 0.5.0 has stored. That has dropped the extras,
// but the request for the node still has the options.
func UpgradeSchedule(w *queue.Waiting) {
	if w.Plan == nil || w.Plan.HasExtras() {
		return
	}
	var request struct {
		Spec struct {
			DeployWait     time.Duration
			RequeueOnDrain *bool
		}
	}
	_ = queue.Unmarshal(w.Request, &request) // The node reports a damaged one.
	x := &w.Plan.Extras
	x.DeployWait = request.Spec.DeployWait
	if on := request.Spec.RequeueOnDrain; on != nil {
		x.RequeueOnDrain, x.NoRequeueOnDrain = *on, !*on
	}
}
