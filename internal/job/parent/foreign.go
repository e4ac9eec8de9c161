package parent

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// This file keeps the end of one owner's job from another owner who names it as a parent. The cancel loses its origin
// before it reaches the request. After that, it would be in events, in runs, and in whatever the work prints.

// ErrForeign is the only reason that work gets for the end of another owner's job.
var ErrForeign = errors.New("its parent was canceled or has failed")

// ownerKey is the context key for the owner from [OnlyOf].
type ownerKey struct{}

// OnlyOf returns a ctx in which a [Tie] says who has ended a parent, and why, only if that parent belongs to owner.
func OnlyOf(ctx context.Context, owner string) context.Context {
	return context.WithValue(ctx, ownerKey{}, owner)
}

// isForeign reports whether the request of ctx must not learn about a job that caller has started.
func isForeign(ctx context.Context, caller string) bool {
	owner, ok := ctx.Value(ownerKey{}).(string)
	return ok && (owner == "" || !journal.IsOwnedBy(caller, owner))
}

// withoutOrigin returns c as a cancel of node. It keeps the wave, by which an operator finds the parent's cancel.
func withoutOrigin(c *cluster.Canceled, node identity.ActorID) *cluster.Canceled {
	return &cluster.Canceled{Canceller: node, Cause: ErrForeign, Wave: c.Wave, Kill: c.Kill}
}
