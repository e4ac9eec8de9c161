package dispatch

import (
	"context"
	"encoding/hex"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Releases 0.5.0 and 0.6.0 add marks to the stored endpoint of a run, so that still older dispatchers find no actor for
// it. This release writes none, and removes them from all that it loads (Q20). Release 0.6.0 also reads runs without them.
const (
	// planSuffix ends the endpoint of a run with a plan.
	planSuffix = " (needs newer registrars)"
	// extrasMark precedes that suffix if the run has [queue.Extras]. A copy of these follows it, as hexadecimal CBOR,
	// because a registrar of release 0.5.0 drops the field.
	extrasMark = " (needs registrars after 0.5.0) "
)

// withoutMarks returns w with the plain name of its endpoint, and with all options in its plan. That is w itself, which
// may be nil, if it has no marks or has lost its plan.
func withoutMarks(w *queue.Waiting) *queue.Waiting {
	if w == nil || w.Plan == nil || !strings.HasSuffix(w.Endpoint, planSuffix) {
		return w
	}
	endpoint, encoded, _ := strings.Cut(strings.TrimSuffix(w.Endpoint, planSuffix), extrasMark)
	plain := *w
	plain.Endpoint = endpoint
	var extras queue.Extras
	data, err := hex.DecodeString(encoded)
	if err == nil && !w.Plan.HasExtras() && queue.Unmarshal(data, &extras) == nil {
		plain.Plan = new(*w.Plan)
		plain.Plan.Extras = extras
	}
	return &plain
}

// plainEntry applies withoutMarks to e, which may be nil. It does not modify e.
func plainEntry(e *store.Entry) *store.Entry {
	if e == nil {
		return nil
	}
	if w := withoutMarks(e.Waiting); w != e.Waiting {
		e = new(*e)
		e.Waiting = w
	}
	return e
}

// A plainTerm returns the runs of its store without marks.
type plainTerm struct{ LeaderTerm }

// Open implements [LeaderTerm].
func (t plainTerm) Open(ctx context.Context, yield func(*store.Entry)) error {
	return t.LeaderTerm.Open(ctx, func(e *store.Entry) { yield(plainEntry(e)) })
}

// Get implements [LeaderTerm].
func (t plainTerm) Get(ctx context.Context, ids []identity.UUID, whole bool) ([]*store.Entry, error) {
	found, err := t.LeaderTerm.Get(ctx, ids, whole)
	for i, e := range found {
		found[i] = plainEntry(e)
	}
	return found, err
}

var planLost = ending{state: journal.RunFailed, reason: "a registrar of release 0.4 has dropped its options; update all registrars, and start it again"}

// hasLostPlan reports whether the stored run has had a plan, which a registrar of release 0.4 has dropped. Such a run
// must fail, because it would otherwise begin without its delay or its dependency.
func hasLostPlan(w *queue.Waiting) bool {
	return w.Plan == nil && strings.HasSuffix(w.Endpoint, planSuffix)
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
