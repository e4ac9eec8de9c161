package gateway

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/listing"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// This file has the requests of an owner's jobs that affect more work than they name; see [grant.ReachOf].

// limitToReach keeps the new run of s from reading or changing work beyond the reach of the job that starts it.
func (s *start) limitToReach(ctx context.Context) error {
	reach := grant.ReachOf(ctx)
	if reach == "" {
		return nil
	}
	if s.work.Replace {
		s.work.Reach = reach
	}
	granted, spec := grant.Of(ctx), &s.work.Spec
	check := func(id identity.UUID, withTree bool) error {
		// The job may read a run that it has polled, but that says nothing about its descendants.
		isChecked := granted.HasRun(id) && (!withTree || !granted.IsShared(id))
		if id == (identity.UUID{}) || isChecked || granted.Lineage.Has(id) {
			return nil
		}
		return runs.Client{Node: s.node}.CheckReachOfID(ctx, id, withTree)
	}
	awaited := []identity.UUID{spec.After}
	if spec.After == runopt.ListID(spec.AfterList) {
		awaited = spec.AfterList
	}
	for _, id := range awaited {
		if err := check(id, spec.AfterTree); err != nil {
			return err
		}
	}
	if spec.AtOnce > 0 { // The limit applies to all runs of the batch.
		if err := check(spec.Batch, true); err != nil {
			return err
		}
		granted.AddRun(spec.Batch) // Otherwise each run of a batch would list all earlier ones.
	}
	return check(spec.Repeats, false)
}

// limitExplanation refuses x if its subject is beyond the reach of ctx. If only its cancel has gone beyond, it removes
// the path of that cancel.
func limitExplanation(ctx context.Context, client runs.Client, x *journal.Explanation) error {
	reach := grant.ReachOf(ctx)
	if reach == "" {
		return nil
	}
	goesBeyond := slices.ContainsFunc(x.Path, func(s journal.Step) bool {
		return s.Context != identity.UUID{} && !s.Opener && !reach.Has(s.Actor.Name)
	})
	if goesBeyond {
		x.Path = nil
	}
	switch {
	case x.Of == runs.KindRun: // The explanation of a run that never began may not name its actor.
		run, err := client.Find(ctx, x.ID)
		return cmp.Or(err, grant.CheckReach(ctx, run.Actor.Name))
	case x.Of == runs.KindContext:
		return grant.CheckReach(ctx, x.Actor.Name)
	case x.Of == runs.KindBatch:
		var batch identity.UUID
		if err := batch.UnmarshalText([]byte(x.ID)); err != nil {
			return err
		}
		return client.CheckReach(ctx, journal.RunQuery{Batch: batch})
	case goesBeyond:
		return queue.ErrOutOfReach
	}
	return nil
}

const (
	maxStopRounds = 8   // It ends the cancel of an owner who keeps starting work.
	maxStops      = 256 // How many jobs of an owner are being canceled at a time.
)

// stopOwner cancels all work of an owner that is within the reach of ctx, and pauses the schedules there. Its results are
// those of [runs.Client.StopOwner].
//
// Nodes cannot limit such a cancel to some actors, so a job cancels the work one by one, until a list has nothing new.
func (g *Gateway) stopOwner(ctx context.Context, client runs.Client, in *cancelOwnerInput) ([]journal.Target, error) {
	if grant.ReachOf(ctx) == "" {
		return client.StopOwner(ctx, in.By, in.Reason)
	}
	failure := schedulesOf(ctx, client.Node).PauseAll(ctx, in.By)
	var stopped []journal.Target
	var ending error
	isTried := map[identity.UUID]bool{{}: true} // A job without an id cannot be canceled yet.
	for range maxStopRounds {
		// Slow cleanups may have used up the time, and the answer must still say whether work is left.
		asking, stop := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
		list, err := listing.Jobs(asking, client.Node, listing.Query{By: in.By, Limit: math.MaxInt32})
		stop()
		open := slices.DeleteFunc(list.Jobs, func(j listing.ActiveJob) bool { return isTried[j.ID] })
		if len(open) == 0 {
			if failure = cmp.Or(failure, err, uncertain.Because(list.Doubt)); failure != nil { //nolint:staticcheck // cmp.Or returns nil if all are nil.
				return stopped, uncertain.Errorf("some work of %s may go on: %s", in.By, uncertain.Reason(failure)) // It must not look like a slow end.
			}
			return stopped, ending
		}
		for _, j := range open {
			isTried[j.ID] = true
		}
		results, err := g.stopEach(ctx, client.Node, open, in.Why)
		failure = cmp.Or(failure, err)
		for _, s := range results {
			request := identity.ActorID{Name: in.By, UUID: s.ID}
			stopped = append(stopped, journal.Target{Actor: request, Opener: request})
			if s.IsEnding {
				ending = context.DeadlineExceeded
			}
		}
	}
	return stopped, uncertain.Errorf("%d jobs of %s were canceled, but a client keeps starting more", len(stopped), in.By)
}

// stopEach cancels jobs, and returns those that had not ended. It continues after a failure, and returns the first.
func (g *Gateway) stopEach(ctx context.Context, n *cluster.Node, jobs []listing.ActiveJob, why api.Why) (stopped []runs.Stopped, _ error) {
	var mu sync.Mutex // Guards stopped.
	var group errgroup.Group
	group.SetLimit(maxStops)
	// Queued runs come first. Otherwise they would take the workers that the others free.
	for _, isQueued := range []bool{true, false} {
		_ = group.Wait() // The last call returns the error, too.
		for _, j := range jobs {
			if (j.State == journal.RunQueued) != isQueued {
				continue
			}
			group.Go(func() error {
				c, err := g.newCancel(ctx, j.ID.String(), why)
				if err != nil {
					return err
				}
				s, err := c.StopRunning(ctx, n)
				if errors.Is(err, cluster.ErrNotFound) {
					return nil
				} else if err != nil {
					return err
				}
				mu.Lock()
				defer mu.Unlock()
				stopped = append(stopped, s)
				return nil
			})
		}
	}
	err := group.Wait()
	return stopped, err
}
