package runs

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// This file limits the jobs of an app's owner to the actors that they may call; see [grant.ReachOf].

// findRuns asks the registrars for the runs of q. Of an owner's runs, it returns only those within the reach of ctx.
// Registrars cannot select by actor, so it reads on until it has enough of them.
func (c Client) findRuns(ctx context.Context, q journal.RunQuery) (journal.RunList, error) {
	list, err := c.Node.Internal(door.Key{}).Journal().FindRuns(ctx, q)
	reach, limit := grant.ReachOf(ctx), q.Limit
	if q.By == "" {
		reach = ""
	}
	if reach == "" && c.Actors == "" && c.Endpoint == "" {
		return list, err
	}
	page := list
	list.Runs = []journal.Run{}
	for ; err == nil; page, err = c.Node.Internal(door.Key{}).Journal().FindRuns(ctx, q) {
		for _, run := range page.Runs {
			if reach.Has(run.Actor.Name) && c.selects(&run) {
				list.Runs = append(list.Runs, run)
			}
		}
		if list.Doubt == "" {
			list.Doubt = page.Doubt
		}
		if len(list.Runs) >= limit || !page.More || len(page.Runs) == 0 {
			break
		}
		q.Before, q.Limit = page.Runs[len(page.Runs)-1].ID, journal.MaxPage
	}
	list.More = page.More || len(list.Runs) > limit
	list.Runs = list.Runs[:min(limit, len(list.Runs))]
	return list, err
}

// selects reports whether run has the actor and the endpoint that c lists. Users do not type the suffix of a program.
func (c Client) selects(run *journal.Run) bool {
	hasEndpoint := c.Endpoint == "" || run.Endpoint == c.Endpoint || run.Endpoint == c.Endpoint+spread.ProgramSuffix
	return hasEndpoint && c.Actors.Has(run.Actor.Name)
}

// CheckReach returns [queue.ErrOutOfReach] if q selects a run of the job's owner that is beyond the reach of ctx. It guards
// requests that apply to all of these runs or none.
func (c Client) CheckReach(ctx context.Context, q journal.RunQuery) error {
	_, err := c.countReached(ctx, q)
	return err
}

// CheckReachOfID returns [queue.ErrOutOfReach] if the run or the batch with that id is beyond the reach of ctx. Descendants
// count with withTree, and for a job that is no run, since that has no record.
func (c Client) CheckReachOfID(ctx context.Context, id identity.UUID, withTree bool) error {
	if runopt.IsList(id) { // Its id does not tell its members.
		return queue.ErrOutOfReach
	}
	asRun, err := c.countReached(ctx, journal.RunQuery{ID: id.String()})
	if err != nil {
		return err
	}
	asBatch, err := c.countReached(ctx, journal.RunQuery{Batch: id})
	if err == nil && asRun == 0 && grant.ReachOf(ctx) != "" {
		var shared int
		shared, err = c.countReached(ctx, queue.SharedQuery(id, job.Owner(grant.Of(ctx).Caller)))
		asBatch += shared
	}
	if err != nil || asRun+asBatch > 0 && !withTree {
		return err
	}
	return c.CheckReach(ctx, journal.RunQuery{Tree: id})
}

// countReached counts the runs of q, and fails if one is beyond the reach of ctx. Without a limit on that, it asks nothing.
func (c Client) countReached(ctx context.Context, q journal.RunQuery) (int, error) {
	reach := grant.ReachOf(ctx)
	if reach == "" {
		return 0, nil
	}
	if q.By == "" {
		q.By = job.Owner(grant.Of(ctx).Caller)
	}
	ctx, q.Limit = grant.Everywhere(ctx), math.MaxInt32
	list, err := c.List(ctx, q)
	if err == nil && list.Doubt != "" {
		list, err = ListAll(ctx, c.List, q)
	}
	if slices.ContainsFunc(list.Runs, func(r journal.Run) bool { return !reach.Has(r.Actor.Name) }) {
		return 0, queue.ErrOutOfReach
	}
	return len(list.Runs), err
}

// Reached returns those of targets that are known to be within the reach of ctx. The error says why others may be.
func (c Client) Reached(ctx context.Context, targets []journal.Target) (reached []journal.Target, err error) {
	reach := grant.ReachOf(ctx)
	if reach == "" {
		return targets, nil
	}
	var found work.List
	if slices.ContainsFunc(targets, journal.Target.IsRequest) { // A request does not say which actor it is for.
		found, err = c.Node.Internal(door.Key{}).Journal().FindWork(ctx, job.Owner(grant.Of(ctx).Caller))
	}
	isReached := make(map[identity.UUID]bool) // By request.
	for _, item := range found.Items {
		soFar, isKnown := isReached[item.Opener.UUID]
		isReached[item.Opener.UUID] = reach.Has(item.Actor.Name) && (soFar || !isKnown)
	}
	for _, t := range targets {
		ok := reach.Has(t.Actor.Name)
		if t.IsRequest() {
			ok = isReached[t.Opener.UUID]
		}
		if ok {
			reached = append(reached, t)
		}
	}
	if err == nil && len(reached) < len(targets) {
		err = uncertain.Because(found.Doubt)
	}
	return reached, err
}

// CheckReachOfTargets returns an error unless all targets, which have one id, are within the reach of ctx.
func (c Client) CheckReachOfTargets(ctx context.Context, targets ...journal.Target) error {
	reached, err := c.Reached(ctx, targets)
	if err != nil || len(reached) == len(targets) {
		return err
	}
	// The actor of a request is also unknown if that has just ended.
	if _, err := c.Node.Internal(door.Key{}).Locate(ctx, job.ID(targets[0].Opener, targets[0].Context).String()); errors.Is(err, cluster.ErrNotFound) {
		return err
	}
	return queue.ErrOutOfReach
}
