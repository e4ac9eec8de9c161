package dispatch

import (
	"cmp"
	"encoding/hex"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
)

// extrasMark follows the stored endpoint of a run with [queue.Extras], and a copy of these follows the mark. A registrar
// of release 0.5.0 drops the fields that it does not know, but keeps the endpoint, for which it finds no actor. So the
// run waits for a newer dispatcher, which still has all of its options (Q20).
const extrasMark = " (needs registrars after 0.5.0) "

// markPlan gives w a plan if it has none, and hides the run from dispatchers that would ignore a part of that plan. It
// may be repeated.
func markPlan(w *queue.Waiting) {
	endpoint := endpointOf(w)
	if extras := extrasOf(w); extras != (queue.Extras{}) {
		endpoint += extrasMark + hex.EncodeToString(queue.Marshal(extras))
	}
	w.Plan, w.Endpoint = cmp.Or(w.Plan, new(queue.Plan)), endpoint+planSuffix
}

// unmarkPlan is the reverse of markPlan, for the copy of w that a node gets.
func unmarkPlan(w *queue.Waiting) {
	if extras := extrasOf(w); w.Plan != nil && extras != w.Plan.Extras {
		w.Plan = new(*w.Plan)
		w.Plan.Extras = extras
	}
	w.Endpoint = endpointOf(w)
}

// endpointOf returns the endpoint that the actor must declare.
func endpointOf(w *queue.Waiting) string {
	endpoint, hasPlan := strings.CutSuffix(w.Endpoint, planSuffix)
	if hasPlan {
		endpoint, _, _ = strings.Cut(endpoint, extrasMark)
	}
	return endpoint
}

// extrasOf returns the extras of a run, even if an older registrar has stored it.
func extrasOf(w *queue.Waiting) queue.Extras {
	if w.Plan == nil {
		return queue.Extras{}
	}
	_, encoded, isMarked := strings.Cut(w.Endpoint, extrasMark)
	if !isMarked || w.Plan.HasExtras() {
		return w.Plan.Extras
	}
	var extras queue.Extras
	if data, err := hex.DecodeString(strings.TrimSuffix(encoded, planSuffix)); err != nil || queue.Unmarshal(data, &extras) != nil {
		return queue.Extras{} // The mark is part of a name that a client has chosen.
	}
	return extras
}

// restoreExtras repairs the template of a schedule that a registrar of release 0.5.0 has stored. That has dropped the extras,
// but the request for the node still has the options.
func restoreExtras(w *queue.Waiting) {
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
