package queue

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A cancel can reach a run just after its attempt has failed. It is then why no retry follows, so the run names it.

// CrossCancel makes the end r name the oldest of cancels. A failed or drained run becomes canceled, and detail then says
// how its attempt had ended. One that has timed out or is lost keeps that state.
func CrossCancel(r *journal.Run, cancels ...*Cancel) (detail string) {
	switch first := oldest(cancels); {
	case first == nil:
		return ""
	case r.State == journal.RunLost:
		NameCancel(r, first)
	case r.State == journal.RunDeadline:
		r.Canceller = cmp.Or(r.Canceller, first.By)
	case r.State == journal.RunFailed, r.Drained:
		detail = "its attempt had ended before the cancel reached it: " + r.Verdict()
		r.State, r.Reason = journal.RunCanceled, cmp.Or(first.Reason, "requested")
		r.Canceller = first.By
		r.Drained, r.Replaced = false, first.Replaces
	}
	return detail
}

// CrossCancelIn is [CrossCancel] for a record, whose stack trace gets the detail. It leaves a snooze as it is.
func CrossCancelIn(end *journal.RunRecord, cancels ...*Cancel) {
	if IsSnooze(end) {
		return
	}
	detail := CrossCancel(&end.Run, cancels...)
	if detail == "" {
		return
	}
	// These are the details of package runs, which is above this one.
	var details map[string]json.RawMessage
	if json.Unmarshal(end.Details, &details) != nil || details == nil {
		details = make(map[string]json.RawMessage)
	}
	var stack string
	_ = json.Unmarshal(details["stack"], &stack) // Most have none.
	details["stack"] = must.Get(json.Marshal(strings.TrimSpace(detail + "\n" + stack)))
	for _, ofEarlierEnd := range []string{"message", "source", "error_type", "cancel_id", "cancel_span"} {
		delete(details, ofEarlierEnd)
	}
	first := oldest(cancels)
	_ = json.Unmarshal(must.Get(json.Marshal(CancelDetails{first.Wave, first.Span})), &details) // It is an object.
	end.Details = must.Get(json.Marshal(details))
}
