package runs

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/lag"
	"github.com/tandem-actors/tandem/internal/base/uncertain"
	"github.com/tandem-actors/tandem/journal"
)

// Clients choose the ids of runs and batches, so one owner can use the id of another's work. No check at the start can
// prevent all of that, because calls and some runs begin without a registrar. So lookups decide: if the caller has work
// with an id, that id means only the caller's work.

// Owns reports whether owner has a run, a failed call or a batch whose id ends with id. The error is an
// [*uncertain.Error] if the registrar found none, but could not read all of its store.
func (c Client) Owns(ctx context.Context, id, owner string) (bool, error) {
	var a idAnswer
	err := idTopic.Ask(ctx, c.queueClient(), idQuestion{ID: id, RunOwner: owner, BatchOwner: owner, Owns: true}, &a)
	if errors.Is(err, errUnserved) { // A registrar in a Go program has no store to search.
		return false, nil
	}
	return a.IsOwn || len(a.Runs)+len(a.Batches) > 0, cmp.Or(err, uncertain.Because(a.MayOwn))
}

// NamedID returns the id of the run, the batch or the tree that q asks for, or "".
func NamedID(q *journal.RunQuery) string {
	if id := cmp.Or(q.Batch, q.Tree); id != (identity.UUID{}) {
		return id.String()
	}
	return q.ID
}

// hidesOwn reports whether found has a run of another owner, although id is that of work of c.Me.
func (c Client) hidesOwn(ctx context.Context, id string, found []journal.Run) (bool, error) {
	isForeign := func(r journal.Run) bool { return !journal.IsOwnedBy(r.By, c.Me) }
	if c.Me == "" || id == "" || !slices.ContainsFunc(found, isForeign) {
		return false, nil
	}
	return c.Owns(ctx, id, c.Me)
}

// preferOwn returns list, the answer to q. Two owners can choose the same id, so if list has another owner's run
// although c.Me has work with that id, preferOwn repeats the query for c.Me alone. If that check fails, list is marked
// as possibly incomplete.
func (c Client) preferOwn(ctx context.Context, q journal.RunQuery, list journal.RunList) (journal.RunList, error) {
	if q.By != "" {
		return list, nil
	}
	asking := ctx
	if list.Doubt != "" { // The store may be down, which must not keep anybody from running work.
		var stop context.CancelFunc
		asking, stop = lag.WithTimeout(ctx, briefSearch)
		defer stop()
	}
	isHidden, err := c.hidesOwn(asking, NamedID(&q), list.Runs)
	if err != nil {
		list.Doubt = cmp.Or(list.Doubt, err.Error())
	}
	if !isHidden {
		return list, nil
	}
	q.By = c.Me
	return c.List(ctx, q)
}

// askID asks a registrar what an id means. The run of another owner does not hide work of c.Me.
func (c Client) askID(ctx context.Context, q idQuestion) (a idAnswer, _ error) {
	if err := idTopic.Ask(ctx, c.queueClient(), q, &a); err != nil {
		return a, err
	}
	brief, stop := lag.WithTimeout(ctx, briefSearch)
	defer stop()
	if isHidden, _ := c.hidesOwn(brief, q.ID, a.Runs); !isHidden { // A cancel must also work while the store is down.
		return a, nil
	}
	q.RunOwner = c.Me
	return Client{Node: c.Node}.askID(ctx, q)
}

// explainOwnFirst explains id among the work of all owners, unless the work of another hides that of c.Me.
func (c Client) explainOwnFirst(ctx context.Context, id string) (*journal.Explanation, error) {
	x, err := c.Node.Journal().Explain(ctx, id)
	isForeign := err == nil && !journal.IsOwnedBy(x.Opener.Name, c.Me)
	isAmbiguous := errors.Is(err, cluster.ErrMisuse) && journal.IsID(id)
	if c.Me == "" || !isForeign && !isAmbiguous {
		return x, err
	}
	brief, stop := lag.WithTimeout(ctx, briefSearch)
	defer stop()
	if isOwn, _ := c.Owns(brief, id, c.Me); !isOwn { // Without an answer, the explanation still names its owner.
		return x, err
	}
	own, ownErr := c.Node.Journal().ExplainFor(ctx, id, c.Me)
	if errors.Is(ownErr, cluster.ErrNotFound) { // A batch may have only its size so far.
		return x, err
	}
	return own, ownErr
}

// stopRunOrOwnCall cancels run. If o may not, it cancels a running call of its owner that has the same id. No registrar
// knows such a call.
func (c Client) stopRunOrOwnCall(ctx context.Context, o *Order, run journal.Run) (Stopped, error) {
	if o.may(run.By) == nil {
		return c.stopRun(ctx, o, run)
	}
	targets, _ := c.locateBriefly(ctx, o.ID) // Without an answer, the refusal stands.
	for _, t := range targets {
		if !t.IsRequest() && o.may(t.Opener.Name) == nil {
			byContext := *o
			byContext.ID = t.Context.String() // The id of the call would reach run, too.
			return c.stopTargets(ctx, &byContext, []journal.Target{t})
		}
	}
	return c.stopRun(ctx, o, run)
}
