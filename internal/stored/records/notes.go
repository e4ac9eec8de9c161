package records

import (
	"strings"

	"github.com/tandem-actors/tandem/internal/journal"
)

// Up to release 0.7.0, failed calls and summaries of cancels were stored in forms that release 0.6.0 lets expire.

// CallOwner reports whether a note without an expiry, which has that owner, is a failed call, and returns the owner of the
// call. Such a note claims to be the size of a batch.
func CallOwner(ofNote string) (owner string, isCall bool) { return strings.CutPrefix(ofNote, "\x01") }

// Summary reports whether e stands for the summary of a cancel, and returns the id of its list and its data.
func Summary(e *journal.Event) (list journal.TraceID, data []byte, isSummary bool) {
	if e.Kind != "cancel_summary" || !e.IsRoutineEnd() {
		return list, nil, false
	}
	return e.Trace, []byte(e.Cause), true
}
