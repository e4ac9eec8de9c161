package remote

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/cli"
	"github.com/tandem-actors/tandem/internal/sleep"
	"github.com/tandem-actors/tandem/journal"
)

// Wait asks again after minPoll, and then ever more rarely, down to once in maxPoll.
const (
	minPoll = 50 * time.Millisecond
	maxPoll = time.Second
)

// FindBatch reports whether id is the whole id of a batch of runs. A failure counts as no: the caller then takes id for
// that of a run, and learns of the failure that way.
func FindBatch(ctx context.Context, c Cluster, id string) (batch identity.UUID, ok bool) {
	if batch.UnmarshalText([]byte(id)) != nil || batch == (identity.UUID{}) {
		return batch, false
	}
	list, _ := c.List(ctx, journal.RunQuery{Batch: batch, Limit: 1})
	return batch, len(list.Runs) > 0
}

// BatchRuns returns all runs of a batch, the oldest first. It fails if some may be missing.
func BatchRuns(ctx context.Context, c Cluster, batch identity.UUID) ([]journal.Run, error) {
	list, err := listAll(ctx, c, journal.RunQuery{Batch: batch, Limit: math.MaxInt32, Private: true})
	slices.Reverse(list)
	return list, err
}

// doubtTime is how long listAll asks again while runs may be missing, as they may just after a registrar has started.
const doubtTime = 5 * time.Second

// listAll returns the runs that q selects, or an error that satisfies isCutOff if some may be missing.
func listAll(ctx context.Context, c Cluster, q journal.RunQuery) ([]journal.Run, error) {
	list, err := c.List(ctx, q)
	for begun := time.Now(); err == nil && list.Doubt != "" && time.Since(begun) < doubtTime && sleep.For(ctx, 4*minPoll) == nil; {
		list, err = c.List(ctx, q)
	}
	if err == nil && list.Doubt != "" {
		err = marked{errors.New("runs may be missing: " + list.Doubt), cluster.ErrUnreachable}
	}
	return list.Runs, ExplainRun(err)
}

// Wait returns the run with that id, or all runs of the batch with that id, when they have ended. Waiting does not
// count as being attached. It polls, so it needs no connection that lasts, and outlives restarts of the whole cluster.
// note gets a line for the user when the cluster stops answering.
func Wait(ctx context.Context, c Cluster, id string, note func(line string)) ([]journal.Run, error) {
	check := func() ([]journal.Run, error) { return endOfRun(ctx, c, id) }
	if batch, ok := FindBatch(ctx, c, id); ok {
		check = func() ([]journal.Run, error) { return endOfBatch(ctx, c, batch) }
	}
	ended, err := check()
	if err != nil {
		return nil, ExplainRun(err)
	}
	var lost time.Time
	for pause := minPoll; ended == nil; pause = min(maxPoll, pause*3/2) {
		if err := sleep.For(ctx, pause); err != nil {
			return nil, context.Cause(ctx)
		}
		switch ended, err = check(); {
		case err == nil:
			lost = time.Time{}
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case !isCutOff(err) || !lost.IsZero() && time.Since(lost) > reattachTime:
			return nil, ExplainRun(err)
		case lost.IsZero():
			lost = time.Now()
			note(cli.Text(fmt.Sprintf("%v; trying again", err)))
		}
	}
	return ended, nil
}

// endOfRun returns the run with that id if it has ended, and otherwise nil.
func endOfRun(ctx context.Context, c Cluster, id string) ([]journal.Run, error) {
	run, err := c.Find(ctx, id)
	if err != nil || !run.IsOver() {
		return nil, err
	}
	if run.State != journal.RunOK && run.Summary == "" { // A joined command gets the arguments only in lists.
		list, _ := c.List(ctx, journal.RunQuery{ID: run.ID.String(), Limit: 1, Private: true})
		if len(list.Runs) == 1 && list.Runs[0].ID == run.ID {
			run.Summary = list.Runs[0].Summary
		}
	}
	return []journal.Run{run}, nil
}

// endOfBatch returns the runs of a batch if all have ended, and otherwise nil.
func endOfBatch(ctx context.Context, c Cluster, batch identity.UUID) ([]journal.Run, error) {
	// A doubt does not matter while any run is known to go on.
	if active, err := c.List(ctx, journal.RunQuery{Batch: batch, Active: true, Limit: 1}); err != nil || len(active.Runs) > 0 {
		return nil, err
	}
	all, err := BatchRuns(ctx, c, batch)
	switch {
	case err != nil:
		return nil, err
	case len(all) == 0:
		return nil, cli.Errorf(cli.NotFound, "list the runs with: node runs -o wide", "the runs of batch %v are no longer known", batch)
	case slices.ContainsFunc(all, func(r journal.Run) bool { return !r.IsOver() }):
		return nil, nil
	}
	return all, nil
}

// StatusOf returns the exit code that node exec would have had for a run that has ended.
func StatusOf(run *journal.Run) cli.Code {
	switch {
	case run.State == journal.RunOK:
		return cli.OK
	case run.Exit != nil && *run.Exit != 0:
		return cli.Code(*run.Exit)
	case run.State == journal.RunDeadline:
		return cli.Timeout
	}
	return cli.Failed
}
