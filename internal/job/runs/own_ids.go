package runs

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

// Clients choose the ids of runs and batches, so one owner can use the id of another's work. No check at the start can
// prevent all of that, because calls and some runs begin without a registrar. So lookups decide: if the caller has work
// with an id, that id means only the caller's work.

// Owns reports whether owner has a run, a failed call or a batch whose id ends with id. The error is an
// [*uncertain.Error] if the registrar found none, but could not read all of its store.
func (c Client) Owns(ctx context.Context, id, owner string) (bool, error) {
	var a idAnswer
	err := idTopic.Ask(ctx, c.queueClient(), idQuestion{ID: id, RunOwner: owner, BatchOwner: owner, Owns: true}, &a)
	// MayOwn says why a "no" may be wrong.
	return a.IsOwn, cmp.Or(err, uncertain.Because(a.MayOwn))
}

// NamedID returns the id of the run, the batch or the tree that q asks for, or "". A tree is a run with its
// descendants, and has the id of that run.
func NamedID(q *journal.RunQuery) string {
	if id := cmp.Or(q.Batch, q.Tree); id != (identity.UUID{}) {
		return id.String()
	}
	return q.ID
}

// hidesOwn reports whether found, the runs that match id, has another owner's run although the caller c.Me also has
// work with that id. Clients choose ids, so they can collide. Without a caller or an id, nothing can be hidden.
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
	// The query is already limited to one owner.
	if q.By != "" {
		return list, nil
	}
	asking := ctx
	// An incomplete list suggests that the store is down. The check needs the store, and must not block access to
	// running work, so it gets little time.
	if list.Doubt != "" {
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

// askID asks a registrar which runs or batches have an id. Clients choose ids, so they can collide. If the answer has
// another owner's run although the caller c.Me has work with that id, askID asks again for c.Me alone.
func (c Client) askID(ctx context.Context, q idQuestion) (a idAnswer, _ error) {
	if err := idTopic.Ask(ctx, c.queueClient(), q, &a); err != nil {
		return a, err
	}
	brief, stop := lag.WithTimeout(ctx, briefSearch)
	defer stop()
	// The check for the caller's own work needs the store. It is brief and its error is ignored, because cancels look
	// up their ids here, and must also work while the store is down.
	if isHidden, _ := c.hidesOwn(brief, q.ID, a.Runs); !isHidden {
		return a, nil
	}
	q.RunOwner = c.Me
	// A client without Me skips the check, which ends the recursion.
	return Client{Node: c.Node}.askID(ctx, q)
}

// explainOwnFirst asks who stopped the work with that id, among the work of all owners. Clients choose ids, so they can
// collide. If the answer is ambiguous or about another owner, and the caller c.Me has work with the id, that work is
// explained instead.
func (c Client) explainOwnFirst(ctx context.Context, id string) (*journal.Explanation, error) {
	x, err := c.Node.Internal(door.Key{}).Journal().Explain(ctx, id, "")
	isForeign := err == nil && !journal.IsOwnedBy(x.Opener.Name, c.Me)
	// ErrMisuse means that the id is malformed or has several matches.
	isAmbiguous := errors.Is(err, cluster.ErrMisuse) && journal.IsID(id)
	if c.Me == "" || !isForeign && !isAmbiguous {
		return x, err
	}
	brief, stop := lag.WithTimeout(ctx, briefSearch)
	defer stop()
	// If the check fails, the first explanation stands. It names its owner, so it does not mislead.
	if isOwn, _ := c.Owns(brief, id, c.Me); !isOwn {
		return x, err
	}
	own, ownErr := c.Node.Internal(door.Key{}).Journal().Explain(ctx, id, c.Me)
	// The caller's work may be a batch that has announced its size but has no runs yet, and so nothing to explain.
	if errors.Is(ownErr, cluster.ErrNotFound) {
		return x, err
	}
	return own, ownErr
}

// stopRunOrOwnCall cancels run. If the canceller may not do that, the id may also be that of the canceller's own
// running call, which is then canceled instead. No registrar lists such a call, so the nodes are searched. If there is
// none, the final stopRun returns the refusal.
func (c Client) stopRunOrOwnCall(ctx context.Context, o *Order, run journal.Run) (Stopped, error) {
	if o.may(run.By) == nil {
		return c.stopRun(ctx, o, run)
	}
	targets, _ := c.locateBriefly(ctx, o.ID) // Without an answer, the refusal stands.
	for _, t := range targets {
		// A call shows up as a request at the node that accepted it, and as work in its actor. Only the latter has an
		// id of its own, t.Context. Opener is who made the call.
		if !t.IsRequest() && o.may(t.Opener.Name) == nil {
			byContext := *o
			byContext.ID = t.Context.String() // The id of the call would reach run, too.
			return c.stopTargets(ctx, &byContext, []journal.Target{t})
		}
	}
	return c.stopRun(ctx, o, run)
}
