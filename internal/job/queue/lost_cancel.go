package queue

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A run that is canceled and then lost stays lost, because nobody has seen the cancel end its work. This file makes it
// name that cancel all the same.

// MayHaveSucceeded ends the reason of a run that has [journal.Run].LostByTime.
const MayHaveSucceeded = "; it may have succeeded"

// cancelNote begins the part of a lost run's reason that names its cancel.
const cancelNote = "; it was canceled by "

// NameCancel gives the lost run r the canceller and the reason of the oldest of cancels. It skips those that are nil or
// in nobody's name. A run that is not lost, or has a canceller, stays as it is.
func NameCancel(r *journal.Run, cancels ...*Cancel) {
	first := oldest(cancels)
	if first == nil {
		return
	}
	// Lists cut a long reason, which would lose MayHaveSucceeded.
	const maxReason = 200
	reason := cmp.Or(first.Reason, "requested")
	if len(reason) > maxReason {
		reason = strings.ToValidUTF8(reason[:maxReason], "") + "…"
	}
	addCancel(r, first.By, fmt.Sprintf("%v (%s)", first.By, reason))
}

// InheritCancel gives the lost run r the cancel that [NameCancel] has put into an earlier record of it, if any.
func InheritCancel(r, earlier *journal.Run) {
	if earlier.State == journal.RunLost && earlier.Canceller.Name != "" {
		_, text, _ := strings.Cut(strings.TrimSuffix(earlier.Reason, MayHaveSucceeded), cancelNote)
		addCancel(r, earlier.Canceller, cmp.Or(text, earlier.Canceller.String()))
	}
}

// addCancel keeps the start of the reason and its last warning in place, because clients look for them there.
func addCancel(r *journal.Run, by identity.ActorID, text string) {
	if r.State != journal.RunLost || r.Canceller.Name != "" {
		return
	}
	r.Canceller, r.Reason = by, strings.TrimSuffix(r.Reason, MayHaveSucceeded)+cancelNote+text
	if r.LostByTime {
		r.Reason += MayHaveSucceeded
	}
}

// oldest returns the oldest of cancels, or nil. It skips those that are nil or in nobody's name.
func oldest(cancels []*Cancel) (first *Cancel) {
	for _, c := range cancels {
		if c == nil || c.By.Name == "" {
			continue
		}
		if first == nil || identity.Born(c.ID).Before(identity.Born(first.ID)) {
			first = c
		}
	}
	return first
}
