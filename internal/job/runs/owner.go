package runs

import (
	"context"
	"errors"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file finds ids among the work of one owner. The work of others must neither hide them nor show in an error.

// queryFor returns the query for the run whose id ends with id. A short id is searched only among the runs of c.Owner,
// so that the runs of others neither make it ambiguous nor show in an error.
func (c Client) queryFor(id string) journal.RunQuery {
	q := journal.RunQuery{ID: id, Limit: 2} // Two show that id is ambiguous.
	if _, isWhole := wholeID(id); !isWhole {
		q.By = c.Owner
	}
	return q
}

// locate asks the nodes for the running work whose id ends with id. If c has an Owner, a short or ambiguous id stands
// only for that owner's work, so that the work of others neither hides it nor shows in an error.
func (c Client) locate(ctx context.Context, id string) ([]journal.Target, error) {
	defer c.watch.awaitOther()()
	targets, err := c.Node.Internal(door.Key{}).Locate(ctx, id)
	_, isWhole := wholeID(id)
	mayShowOthers := errors.As(err, new(*journal.AmbiguousError)) || err == nil && !isWhole
	if c.Owner == "" || !mayShowOthers {
		return targets, err
	}
	targets, err = OwnTargets(c.Owner, targets, err, func(whole string) ([]journal.Target, error) { return c.Node.Internal(door.Key{}).Locate(ctx, whole) })
	if err == nil && len(targets) == 0 {
		err = &refusalError{idtext.NotRunning(id), cluster.ErrNotFound}
	}
	return targets, err
}

// OwnTargets narrows the result of a search for running work to the work of owner, which may be none. If the id was
// ambiguous, it calls locate for each candidate, and the id stays ambiguous only if several belong to owner. It fails
// if a candidate cannot be checked, because that one may be the owner's.
//
// targets and err are the result of that search.
func OwnTargets(owner string, targets []journal.Target, err error, locate func(whole string) ([]journal.Target, error)) ([]journal.Target, error) {
	isOther := func(t journal.Target) bool { return !journal.IsOwnedBy(t.Opener.Name, owner) }
	several, isAmbiguous := errors.AsType[*journal.AmbiguousError](err)
	if !isAmbiguous {
		return slices.DeleteFunc(targets, isOther), err
	}
	own := &journal.AmbiguousError{ID: several.ID}
	targets = nil
	for i, whole := range several.IDs {
		found, err := locate(whole.String())
		// A candidate is skipped if it has ended meanwhile, or if even its whole id does not identify a single piece of
		// work.
		if err != nil && !errors.Is(err, cluster.ErrNotFound) && !errors.As(err, new(*journal.AmbiguousError)) {
			return nil, &refusalError{"not all nodes have answered the search for " + several.ID, cluster.ErrUnreachable}
		}
		if found = slices.DeleteFunc(found, isOther); len(found) > 0 {
			targets, own.Matches = found, append(own.Matches, several.Matches[i])
		}
	}
	if len(own.Matches) > 1 {
		return nil, own
	}
	return targets, nil
}

// A Stopper is [cluster.Node.StopID] or [cluster.Node.CancelID].
type Stopper func(ctx context.Context, id string, cause error) ([]journal.Target, error)

// StopWork cancels the running work of run by calling stop. Clients choose the ids of runs, so an actor or another
// owner's job may have the same id. In that case StopWork passes the id of the run's own context, so that the other
// work goes on.
func (c Client) StopWork(ctx context.Context, run journal.Run, stop Stopper, cause error) ([]journal.Target, error) {
	targets, err := c.Node.Internal(door.Key{}).Locate(ctx, run.ID.String())
	if err != nil {
		return nil, err
	}
	if !hasOthers(targets, &run) {
		return stop(ctx, run.ID.String(), cause)
	}
	for _, t := range targets {
		// Opener is the caller of the work, which for a run has the owner's name and the run's id. IsRequest marks a
		// client's request at the node that accepted it, which has no context to cancel.
		if t.Opener.Name == run.By && t.Opener.UUID == run.ID && !t.IsRequest() {
			return stop(ctx, t.Context.String(), cause)
		}
	}
	return nil, cluster.ErrNotFound
}

// hasOthers reports whether any of targets is not the work of run.
func hasOthers(targets []journal.Target, run *journal.Run) bool {
	return slices.ContainsFunc(targets, func(t journal.Target) bool { return t.Opener.Name != run.By || t.Opener.UUID != run.ID })
}
