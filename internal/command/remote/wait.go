package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Wait asks again after minPoll, and then ever more rarely, down to once in maxPoll.
const (
	minPoll = 50 * time.Millisecond
	maxPoll = time.Second
)

// BatchRuns returns all runs of a batch, the oldest first. It fails if some may be missing.
func BatchRuns(ctx context.Context, c Cluster, batch identity.UUID) ([]journal.Run, error) {
	list, err := listBatch(ctx, c, batches.Selection{ID: batch})
	return list.Runs, err
}

// listBatch lists all runs of s, the oldest first. It fails if some may be missing.
func listBatch(ctx context.Context, c Cluster, s batches.Selection) (journal.RunList, error) {
	q := s.Query()
	q.Limit, q.Private = math.MaxInt32, true
	list, err := runs.ListAll(ctx, c.List, q)
	list.Runs = slices.DeleteFunc(list.Runs, func(r journal.Run) bool { return !s.Has(&r) })
	slices.Reverse(list.Runs)
	return list, ExplainRun(err)
}

// Omissions returns lines for the user that say which runs list lacks, or may lack. batch is that of its query, or zero.
func Omissions(list *journal.RunList, batch identity.UUID) (lines string) {
	if list.More {
		lines += fmt.Sprintf("there are older runs than these %d; --limit lists more\n", len(list.Runs))
	}
	if list.Doubt != "" {
		lines += cli.Text("runs may be missing: " + list.Doubt)
	}
	if batches.HasTime(batch) && identity.Born(batch).Before(list.Oldest) {
		lines += olderThanHistory(list) + "\n"
	}
	return lines
}

func olderThanHistory(list *journal.RunList) string {
	return "runs may be missing: " + batches.OlderThanHistory(list)
}

// mayLackRuns reports whether the history may have dropped runs of a batch, of which list has all others.
func mayLackRuns(list *journal.RunList, batch identity.UUID) bool {
	return slices.ContainsFunc(list.Runs, func(r journal.Run) bool { return batches.MayLackRuns(list, batch, r.Since) })
}

// Wait returns the run with that id, or all runs of the batch with that id, when they have ended. Waiting does not
// count as being attached. It polls, so it needs no connection that lasts, and outlives restarts of the whole cluster.
// note gets a line for the user when the cluster, or the node of a run, stops answering.
//
// Of a batch, it leaves out the failed runs that others repeat, and says so to note. It fails if the history may
// have dropped runs of the batch, and all others have succeeded.
func Wait(ctx context.Context, c Cluster, id string, note func(line string)) ([]journal.Run, error) {
	return (&waiter{cluster: c, id: id, note: note}).poll(ctx)
}

func (w *waiter) wait(ctx context.Context) (Ended, error) {
	ended, err := w.poll(ctx)
	return Ended{ended, w.runs.ID, w.unlisted, w.lack}, err
}

// poll calls check until the runs have ended.
func (w *waiter) poll(ctx context.Context) ([]journal.Run, error) {
	away := outage{note: w.note, action: "trying again"}
	for pause := minPoll; ; pause = min(maxPoll, pause*3/2) {
		ended, err := w.check(ctx)
		if err != nil {
			away.isFound = w.isFound
			if err := away.backOff(ctx, err); err != nil {
				return nil, ExplainRun(err)
			}
			w.cutOff = time.Now()
			continue
		}
		if away.end() {
			w.note("the cluster answers again\n")
		}
		if ended != nil {
			return ended, nil
		}
		if err := sleep.For(ctx, pause); err != nil {
			return nil, err
		}
	}
}

// A waiter waits for a run, a tree or a batch.
type waiter struct {
	cluster Cluster
	id      string
	isTree  bool // It also waits for the descendants of the run.
	note    func(line string)
	watch   *watch // If nil, the user is told nothing about the state of a batch.

	isFound  bool
	runs     batches.Selection // Zero for a run.
	unlisted int               // How many successes of a large batch were only counted.
	lack     error             // A failure that no run shows, such as jobs that were never queued.
	cutOff   time.Time         // When the cluster has last not answered.
	silent   silentNotices
}

// check returns the runs if all have ended, and otherwise nil.
func (w *waiter) check(ctx context.Context) ([]journal.Run, error) {
	if w.isTree {
		return w.endOfTree(ctx)
	}
	var uncertainty error
	if !w.isFound {
		var batch identity.UUID
		if batch, w.isFound, uncertainty = FindBatch(ctx, w.cluster, w.id); w.isFound {
			w.runs.ID = batch
		}
	}
	if w.runs != (batches.Selection{}) {
		return w.endOfBatch(ctx)
	}
	ended, err := w.endOfRun(ctx)
	if errors.As(err, new(*runs.UnknownError)) {
		if uncertainty == nil && !w.isFound {
			w.runs.ID, w.isFound, uncertainty = findShortBatch(ctx, w.cluster, w.id)
			if w.isFound {
				return w.endOfBatch(ctx)
			}
			if w.isFound = w.findSharer(ctx); w.isFound {
				return w.endOfBatch(ctx)
			}
		}
		return nil, cmp.Or(uncertainty, err)
	}
	w.isFound = w.isFound || err == nil
	return ended, err
}

// endOfRun returns the run if it has ended, and otherwise nil.
func (w *waiter) endOfRun(ctx context.Context) ([]journal.Run, error) {
	run, err := w.cluster.Find(ctx, w.id)
	if err != nil || !run.IsOver() {
		w.noteSilentNodes(ctx, &run)
		w.showRun(&run, "")
		return nil, err
	}
	if run.State != journal.RunOK && run.Summary == "" { // A joined command gets the arguments only in lists.
		list, _ := w.cluster.List(ctx, journal.RunQuery{ID: run.ID.String(), Limit: 1, Private: true})
		if len(list.Runs) == 1 && list.Runs[0].ID == run.ID {
			run.Summary = list.Runs[0].Summary
		}
	}
	return []journal.Run{run}, nil
}

// endOfBatch returns the runs of the batch if all have ended, and otherwise nil.
func (w *waiter) endOfBatch(ctx context.Context) ([]journal.Run, error) {
	q := w.runs.Query()
	q.Active, q.Limit = true, 1
	if w.runs.ID == (identity.UUID{}) {
		q.Limit = journal.MaxPage // The label may have a batch, too.
	}
	active, err := w.cluster.List(ctx, q)
	if err != nil {
		return nil, err
	}
	// An incomplete list does not matter while any run is known to go on.
	if i := slices.IndexFunc(active.Runs, func(r journal.Run) bool { return w.runs.Has(&r) }); i >= 0 {
		w.noteSilentNodes(ctx, &active.Runs[i])
		w.report(ctx)
		return nil, nil
	}
	if isComplete, err := w.checkSize(ctx); !isComplete {
		return nil, err
	}
	if w.unlisted > 0 {
		return []journal.Run{}, nil
	}
	return w.listEnded(ctx)
}

// findSharer selects the batch with the id of w, and reports whether there is one. Only its counts show a batch that has
// no runs of its own, but shares some.
func (w *waiter) findSharer(ctx context.Context) bool {
	if w.watch == nil {
		return false
	}
	b, err := w.cluster.Batches().Describe(ctx, batches.Ref{Text: w.id, Kind: batches.KindID})
	if err == nil {
		w.runs = b.Selection
	}
	return err == nil
}

// listShared returns the runs outside of the batch that its starts have got in place of new ones. own has its other runs.
func (w *waiter) listShared(ctx context.Context, own []journal.Run) (all []journal.Run, _ error) {
	if !w.runs.IsBatch() || job.Owner(w.runs.OnlyBy) != w.runs.OnlyBy {
		return nil, nil
	}
	owners := map[string]bool{w.runs.OnlyBy: true}
	for _, r := range own {
		owners[job.Owner(r.By)] = true
	}
	delete(owners, "")
	list := func(ctx context.Context, q journal.RunQuery) (journal.RunList, error) {
		return runs.ListAll(ctx, w.cluster.List, q)
	}
	for owner := range owners {
		shared, err := runs.SharedByBatch(ctx, list, w.runs.ID, owner)
		if err != nil {
			return nil, ExplainRun(err)
		}
		all = append(all, shared.Runs...)
	}
	return all, nil
}

// listEnded returns the last run of each job of a batch that gets no more runs, or nil if the wait must go on. It
// reports no success while the history may have dropped a failure.
func (w *waiter) listEnded(ctx context.Context) ([]journal.Run, error) {
	list, err := listBatch(ctx, w.cluster, w.runs)
	if err != nil {
		return nil, err
	}
	shared, err := w.listShared(ctx, list.Runs)
	all := slices.Concat(shared, list.Runs)
	switch {
	case err != nil:
		return nil, err
	case len(all) == 0:
		if time.Since(w.cutOff) < relearnTime {
			return nil, nil
		}
		return nil, cli.Errorf(cli.NotFound, "list the runs with: tandem runs -o wide", "the runs of %s are no longer known", w.runs.Name())
	case slices.ContainsFunc(all, func(r journal.Run) bool { return !r.IsOver() }):
		return nil, nil
	}
	last := runs.WithoutRepeated(all)
	if w.runs.ID != (identity.UUID{}) && mayLackRuns(&list, w.runs.ID) {
		if !slices.ContainsFunc(last, func(r journal.Run) bool { return r.State != journal.RunOK }) {
			return nil, cli.Errorf(cli.Unreachable, "check the results of the others; the registrars keep more with a higher --history-age or --history-size",
				"%s; the runs that are left have succeeded", olderThanHistory(&list))
		}
		w.note(olderThanHistory(&list) + "\n")
	}
	if n := len(all) - len(last); n > 0 {
		w.note(fmt.Sprintf("failed runs that were repeated, and do not count: %d\n", n))
	}
	return last, nil
}

// StatusOf returns the exit code that tandem exec would have had for a run that has ended.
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
