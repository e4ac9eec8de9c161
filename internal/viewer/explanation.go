package viewer

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// ExplanationFor returns what an owner may see of x who may not observe the cluster, or nil if that is nothing. It does
// not modify x.
//
// An owner sees who stopped their own work, and why. They see what else a cancel has stopped only if they began it.
// Names decide that, because tokens prove them. Clients choose many ids, so those prove nothing.
func ExplanationFor(owner string, x *journal.Explanation) *journal.Explanation {
	isOwn := func(a identity.ActorID) bool { return owner != "" && journal.IsOwnedBy(a.Name, owner) }
	if !isOwn(SubjectOf(x)) {
		return nil
	}
	seen := *x
	if x.Of == "cancel" {
		seen.Cancels = slices.DeleteFunc(slices.Clone(x.Cancels), func(c journal.Cancel) bool { return !isOwn(c.Canceller) })
		seen.MoreCancels = false
	}
	if !isOwn(x.Origin) {
		hidePath(&seen)
	}
	return &seen
}

// KeepOwnReasons corrects x, which was made from the events of all owners, if it says that a cancel has ended the work
// of v. That work may have named the job of another owner as its parent, which gives no right to the reasons of that
// job. So x gets those that explain finds among the events of v alone.
func (v Viewer) KeepOwnReasons(x *journal.Explanation, explain func(owner string) (*journal.Explanation, error)) {
	isStoppedByOther := x.Wave != identity.UUID{} && !v.Is(x.Origin.Name)
	if v.ReadsAll() || !isStoppedByOther || !v.Reads(SubjectOf(x).Name) {
		return
	}
	x.Reason, x.Cause = "", ""
	if own, err := explain(v.name); err == nil {
		x.Reason, x.Cause = own.Reason, own.Cause
	}
}

// hidePath removes from x what else its cancel has reached.
func hidePath(x *journal.Explanation) {
	x.Path = nil
	x.Others = nil
	x.Actors = 0
	x.Contexts = 0
}

// SubjectOf returns whose work or cancel x explains.
func SubjectOf(x *journal.Explanation) identity.ActorID {
	switch x.Of {
	case "actor": // A request that was canceled by its id counts as one.
		return x.Actor
	case "cancel":
		return x.Origin
	}
	return x.Opener
}
