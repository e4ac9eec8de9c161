package viewer

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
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

// An OwnExplainer explains id from the work of owner alone.
type OwnExplainer func(id, owner string) (*journal.Explanation, error)

// KeepOwnReasons corrects x, which explains id from the events of all owners, if it says that a cancel has ended the work
// of v. That work may have named the job of another owner as its parent, which gives no right to the reasons of that
// job. So x gets those that explain finds among the events of v alone.
func (v Viewer) KeepOwnReasons(x *journal.Explanation, id string, explain OwnExplainer) {
	isStoppedByOther := x.Wave != identity.UUID{} && !v.Is(x.Origin.Name)
	if v.ReadsAll() || !isStoppedByOther {
		return
	}
	switch {
	case x.Of == "cancel" || x.Of == "trace":
		v.addOwnReasons(x, explain)
	case v.Reads(SubjectOf(x).Name):
		x.Reason, x.Cause = "", ""
		if own, err := explain(id, v.name); err == nil {
			x.Reason, x.Cause = own.Reason, own.Cause
		}
	}
}

// maxOwnWork is how many runs and requests of a viewer are explained at most, in search of the reason of a cancel.
const maxOwnWork = 3

// addOwnReasons gives x, which is about a whole cancel or trace, the reasons that some work of v on its path was told, and
// names that work as its Opener. Without such work, x has no owner, and [Show] hides its reasons.
func (v Viewer) addOwnReasons(x *journal.Explanation, explain OwnExplainer) {
	var work []identity.ActorID
	for _, s := range x.Path {
		for _, a := range []identity.ActorID{s.By, s.Actor} { // Runs and requests have the name of their owner.
			if len(work) < maxOwnWork && v.Reads(a.Name) && !slices.Contains(work, a) {
				work = append(work, a)
			}
		}
	}
	for _, a := range work {
		own, err := explain(a.UUID.String(), v.name)
		if err == nil && own.Wave == x.Wave {
			x.Opener, x.Reason = a, own.Reason
			x.Cause = own.Cause
			return
		}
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
