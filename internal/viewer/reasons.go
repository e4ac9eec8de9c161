package viewer

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/listing"
	"github.com/tandem-actors/tandem/internal/journal"
)

// The field for a reason holds one of three kinds of text, and the state of its record says which:
//
//   - An error is content.
//   - The reason of a cancel is for those whom the cancel involves. Nobody else gets it, because code that fails cancels
//     its other work with its error.
//   - What Tandem itself says about open work, nodes and processes is status.

// readsReason reports whether v, who is no admin, sees the reason in the field name of record. isOwn says that the
// record is about the work of v.
func (v Viewer) readsReason(record any, name string, isOwn bool) bool {
	switch r := record.(type) {
	case *journal.Run:
		if r.State == journal.RunCanceled {
			return isOwn || r.Drained || v.Is(r.Canceller.Name)
		}
		return isOwn || isStatus(r.State, r.Waits)
	case *listing.ActiveJob:
		return isOwn || isStatus(r.State, r.Waits)
	case *journal.Attempt:
		return isOwn || r.State == journal.RunCanceled && r.Drained
	case *journal.Cancel:
		return isOwn || v.Is(r.Canceller.Name)
	case *journal.Event:
		return v.readsEvent(r, isOwn)
	case *journal.Explanation:
		return v.readsExplanation(r, name, isOwn)
	}
	return isOwn
}

// isStatus reports whether Tandem has written the whole reason of work in that state. That of a queued run may quote a
// worker that has rejected its arguments, unless the run is on hold.
func isStatus(state string, w *journal.Wait) bool {
	if state == journal.RunQueued {
		return w != nil && w.Cause == journal.WaitHold
	}
	return state == journal.RunRunning || state == journal.RunUnknown
}

// isFailure reports whether the reason that goes with outcome is an error, even if somebody has also asked for a cancel.
func isFailure(outcome string) bool {
	return slices.Contains([]string{journal.RunFailed, journal.RunLost, journal.RunDeadline}, outcome)
}

// readsEvent reports whether v sees the reasons of e.
func (v Viewer) readsEvent(e *journal.Event, isOwn bool) bool {
	asker, _ := e.Asked()
	switch {
	case e.Kind == journal.RunEnded:
		return isOwn || e.Outcome == journal.RunCanceled && v.Is(asker.Name)
	case asker.IsZero():
		return isOwn || slices.Contains([]journal.Kind{journal.LinkLost, journal.NodeDraining, journal.ProcessStep}, e.Kind)
	}
	// A cancel that was passed on may come from a job that v has only named as a parent. Without a hop, the event does not say.
	isDirect := e.Origin.IsZero() && e.Hop > 0 && !e.Foreign
	return isOwn && isDirect || v.Is(asker.Name)
}

// readsExplanation reports whether v sees the Reason or the Cause of x.
func (v Viewer) readsExplanation(x *journal.Explanation, name string, isOwn bool) bool {
	asker, isCancel := x.Origin, !x.Origin.IsZero()
	if name == "Reason" {
		isCancel = !x.Canceller.IsZero() && !isFailure(x.Outcome)
		if asker.IsZero() {
			asker = x.Canceller
		}
	}
	switch {
	case isCancel:
		return isOwn || v.Is(asker.Name)
	case name == "Cause": // Without a cancel, it says what has happened to a node.
		return isOwn || x.Wave == identity.UUID{}
	}
	return isOwn || isStatus(x.Outcome, x.Waits)
}

// levelWithin returns the level for what the field name of record holds, if record has the level allowed. Anybody may
// give a cancel the id of another's, so its further cancels are not those of the same owner.
func (v Viewer) levelWithin(record any, name string, allowed level) level {
	if x, ok := record.(*journal.Explanation); ok && x.Of == "cancel" && name == "Cancels" {
		return v.others
	}
	return allowed
}
