package runs

import (
	"context"
	"slices"
	"time"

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
	seen, subject := *x, x.Opener
	switch x.Of {
	case "actor": // A request that was canceled by its id counts as one.
		subject = x.Actor
	case "cancel":
		subject = x.Origin
		seen.Cancels = slices.DeleteFunc(slices.Clone(x.Cancels), func(c journal.Cancel) bool { return !isOwn(c.Canceller) })
		seen.MoreCancels = false
	}
	if !isOwn(subject) {
		return nil
	}
	if !isOwn(x.Origin) {
		hidePath(&seen)
	}
	return &seen
}

// hidePath removes from x what else its cancel has reached.
func hidePath(x *journal.Explanation) {
	x.Path = nil
	x.Others = nil
	x.Actors = 0
	x.Contexts = 0
}

// whyTimeout is how long an answer that has everything else waits for the cause of a wait.
const whyTimeout = 2 * time.Second

// WhyQueued returns why run waits. It returns nil if run is not queued, or the registrars cannot tell.
func (c Client) WhyQueued(ctx context.Context, run journal.Run) *journal.Wait {
	if run.State != journal.RunQueued {
		return nil
	}
	ctx, stop := context.WithTimeout(ctx, whyTimeout)
	defer stop()
	list, err := c.List(ctx, journal.RunQuery{ID: run.ID.String(), Limit: 1, Waits: true})
	if err != nil || len(list.Runs) == 0 {
		return nil
	}
	return list.Runs[0].Waits
}

// Explain is [journal.Node.Explain]. If c has an Owner, it searches only the work of that owner, and returns what
// [ExplanationFor] allows.
func (c Client) Explain(ctx context.Context, id string) (*journal.Explanation, error) {
	if c.Owner == "" {
		return c.explainOwnFirst(ctx, id)
	}
	return c.Node.Journal().ExplainFor(ctx, id, c.Owner)
}
