package runs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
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

// Explain is [journal.Node.Explain]. If c has an Owner, it searches only the work of that owner, and returns what
// [ExplanationFor] allows.
func (c Client) Explain(ctx context.Context, id string) (*journal.Explanation, error) {
	if c.Owner == "" {
		return c.Node.Journal().Explain(ctx, id)
	}
	x, err := c.Node.Journal().ExplainFor(ctx, id, c.Owner)
	if errors.Is(err, errors.ErrUnsupported) {
		return c.explainAmongAll(ctx, id)
	}
	return x, err
}

// explainAmongAll is Explain for registrars of earlier releases. They search the work of everyone, and take all cancels
// with one id for one. So only what the subject was told itself is certain.
func (c Client) explainAmongAll(ctx context.Context, id string) (*journal.Explanation, error) {
	if run, _ := c.lookUpRun(ctx, id); run != nil && journal.IsOwnedBy(run.By, c.Owner) {
		return run.Explain(), nil
	}
	x, err := c.Node.Journal().Explain(ctx, id)
	switch {
	case errors.Is(err, cluster.ErrNotFound), errors.Is(err, cluster.ErrMisuse):
	case err != nil:
		return nil, err
	case ExplanationFor(c.Owner, x) != nil:
		hidePath(x)
		if !strings.HasPrefix(x.Reason, "canceled by "+x.Origin.String()) {
			x.Origin, x.Cause = identity.ActorID{}, ""
		}
		x.Trace, x.TraceURL = journal.TraceID{}, ""
		return x, nil
	}
	text := fmt.Sprintf("nothing is known about %q in the work of %s; registrars of an earlier release may need the whole id", id, c.Owner)
	return nil, &refusalError{text, cluster.ErrNotFound}
}
