package runs

import (
	"context"
	"errors"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/journal"
)

// This file finds ids among the work of one owner. The work of others must neither hide them nor show in an error.

// queryFor returns the question for the run whose id ends with id.
func (c Client) queryFor(id string) journal.RunQuery {
	q := journal.RunQuery{ID: id, Limit: 2} // Two show that id is ambiguous.
	if _, isWhole := wholeID(id); !isWhole {
		q.By = c.Owner
	}
	return q
}

// locate is [cluster.Node.Locate], within the work of c.Owner unless id is whole.
func (c Client) locate(ctx context.Context, id string) ([]journal.Target, error) {
	targets, err := c.Node.Locate(ctx, id)
	_, isWhole := wholeID(id)
	if isAmbiguous := errors.As(err, new(*journal.AmbiguousError)); c.Owner == "" || !isAmbiguous && (isWhole || err != nil) {
		return targets, err
	}
	targets, err = OwnTargets(c.Owner, targets, err, func(whole string) ([]journal.Target, error) { return c.Node.Locate(ctx, whole) })
	if err == nil && len(targets) == 0 { // The text is that of Locate.
		err = &refusalError{"nothing that runs has an id that ends with " + id, cluster.ErrNotFound}
	}
	return targets, err
}

// OwnTargets narrows the result of a search for running work to the work of owner, which may be none. If err is a
// [*journal.AmbiguousError], it asks locate about each of the whole ids in that.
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
