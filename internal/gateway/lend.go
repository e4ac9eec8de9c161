package gateway

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

const (
	// lendRound is how often a job that waits looks for further runs that need its worker.
	lendRound = 500 * time.Millisecond
	// maxTreeLoans is for how many runs of a tree a job counts as waiting at once.
	maxTreeLoans = 16
	// maxLendSearch is how many runs of a tree one round looks at.
	maxLendSearch = 1000
	// maxLendChain is how many steps of after one round follows.
	maxLendChain = 64
)

// lendToRun records that the job which has sent the request of reader waits for run, until stop is called; see package
// lend. It does nothing for other clients.
func lendToRun(n *cluster.Node, reader *job.Job, run journal.Run) (stop func()) {
	granted := grant.Of(reader.Context())
	if granted == nil || granted.Waiter.Table == nil || run.IsOver() {
		return func() {}
	}
	w := waitFor(n, granted, run, reader.Cancel)
	ctx, cancel := context.WithCancel(reader.Context())
	var wg sync.WaitGroup
	if granted.IsOwner && run.Group != "" {
		q := journal.RunQuery{ID: run.ID.String(), By: job.Owner(run.By), Limit: 1, Waits: true}
		wg.Go(func() { lendToGroup(ctx, n, q) })
	}
	wg.Go(func() {
		lendToPredecessors(ctx, n, run)
		// A wait ends its loan when the run begins, so each retry, snooze or mismatch needs a new one.
		for run.Stored && !run.IsOver() && sleep.For(ctx, lendRound) == nil {
			if !w.HasBegun() {
				continue
			}
			if now, err := (runs.Client{Node: n}).Find(ctx, run.ID.String()); err == nil {
				run = now
			}
			if run.State == journal.RunQueued && run.Attempt > 1 || runs.IsInQueue(&run) {
				w.Close()
				w = waitFor(n, granted, run, reader.Cancel)
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
		w.Close()
	}
}

// lendToPredecessors lets the job of ctx wait for the work after which run is to begin, until run has left the queue.
func lendToPredecessors(ctx context.Context, n *cluster.Node, run journal.Run) {
	for ctx.Err() == nil {
		first := firstPredecessor(ctx, n, run)
		if first == (identity.UUID{}) {
			return
		}
		stop := lendToTree(ctx, n, first)
		_ = sleep.For(ctx, lendRound) // The loop checks ctx.
		stop()
		if now, err := (runs.Client{Node: n}).Find(ctx, run.ID.String()); err == nil {
			run = now
		}
	}
}

// firstPredecessor follows After from a run that waits for its first attempt. It returns the farthest id whose tree has an
// open run, or else run.After. For other runs, it returns zero.
func firstPredecessor(ctx context.Context, n *cluster.Node, run journal.Run) (first identity.UUID) {
	if run.State != journal.RunQueued || run.Attempt > 1 {
		return first
	}
	first = run.After
	for i := 0; i < maxLendChain && run.State == journal.RunQueued && run.After != (identity.UUID{}); i++ {
		open := openRuns(ctx, n, run.After)
		if len(open) == 0 {
			break
		}
		first, run = run.After, open[len(open)-1]
	}
	return first
}

// openRuns returns the open runs of a tree or a batch, the oldest last. After an error it returns none, and the next round
// asks again.
func openRuns(ctx context.Context, n *cluster.Node, root identity.UUID) []journal.Run {
	if runopt.IsList(root) {
		return runs.Client{Node: n}.SomeOpen(ctx, root, grant.Of(ctx).Caller)
	}
	list, _ := runs.Client{Node: n}.List(ctx, journal.RunQuery{Tree: root, Active: true, Limit: maxLendSearch})
	if granted := grant.Of(ctx); granted.IsOwner && len(list.Runs) == 0 {
		list, _ = runs.Client{Node: n}.List(ctx, journal.RunQuery{Batch: root, By: job.Owner(granted.Caller), Active: true, Limit: maxLendSearch})
	}
	return list.Runs
}

// lendToTree records that the job of ctx waits for the oldest open runs of a tree, until stop is called.
func lendToTree(ctx context.Context, n *cluster.Node, root identity.UUID) (stop func()) {
	var waits []*lend.Wait
	open := openRuns(ctx, n, root)
	for _, run := range open[max(0, len(open)-maxTreeLoans):] {
		waits = append(waits, waitFor(n, grant.Of(ctx), run, nil))
	}
	return func() {
		for _, w := range waits {
			w.Close()
		}
	}
}

// waitFor records that the job of granted waits for run. refuse ends that wait if it would last for ever. If refuse is
// nil, the wait counts as a poll, which is never refused.
func waitFor(n *cluster.Node, granted *grant.Grant, run journal.Run, refuse func(error)) *lend.Wait {
	work, client := awaited(n, run)
	work.IsPolled = refuse == nil
	client.Refuse = refuse
	w := granted.Waiter.Wait(work, client)
	if run.State != journal.RunQueued {
		w.SentTo(run.Actor)
	}
	return w
}

// lendToPolled is called when a client asks for the state of run without waiting. If that client is a job and has asked
// before, it is waiting in a loop. It then lends its share of its pool until the run is over. Otherwise jobs that poll
// could fill a pool, and the runs that they wait for would never start.
func lendToPolled(ctx context.Context, n *cluster.Node, run journal.Run) {
	granted := grant.Of(ctx)
	if granted == nil { // The client is not a job.
		return
	}
	if run.IsOver() {
		granted.Waiter.EndPoll(run.ID)
		return
	}
	if hasAskedBefore := granted.NotePoll(run.ID); !hasAskedBefore {
		return
	}
	work, client := awaited(n, run)
	w := granted.Waiter.Poll(granted.Life(), work, client)
	if run.State != journal.RunQueued {
		w.SentTo(run.Actor)
	}
}

// lendToGroup lets the job of ctx wait for whichever run is ahead of the run of q in its group, until ctx is done.
func lendToGroup(ctx context.Context, n *cluster.Node, q journal.RunQuery) {
	for ctx.Err() == nil {
		stop := func() {}
		list, _ := runs.Client{Node: n}.List(ctx, q) // The next round asks again.
		for _, run := range list.Runs {
			if run.Waits != nil && run.Waits.Cause == journal.WaitGroup && run.Waits.Run != (identity.UUID{}) {
				stop = lendToTree(ctx, n, run.Waits.Run)
			}
		}
		_ = sleep.For(ctx, lendRound) // The loop checks ctx.
		stop()
	}
}

// lendToListed counts a list as a poll of its runs if f names particular work, which is how clients wait for many runs.
func lendToListed(ctx context.Context, n *cluster.Node, f *api.Filter, listed []api.ListedRun) {
	if grant.Of(ctx) == nil || f.ID+f.Batch+f.Tree+f.Label == "" {
		return
	}
	all := make([]journal.Run, len(listed))
	for i := range listed {
		all[i] = listed[i].Run
	}
	lendToOldest(ctx, n, all)
}

// lendToSelected counts a request of a job as a poll of the runs of q.
func lendToSelected(ctx context.Context, n *cluster.Node, q journal.RunQuery) {
	if grant.Of(ctx) == nil {
		return
	}
	q.Active, q.Limit = true, maxLendSearch
	list, _ := runs.Client{Node: n}.List(ctx, q) // The next poll asks again.
	lendToOldest(ctx, n, list.Runs)
}

// lendToOldest records that the job of ctx polls the oldest open runs of list, which it modifies.
func lendToOldest(ctx context.Context, n *cluster.Node, list []journal.Run) {
	open := slices.DeleteFunc(list, func(r journal.Run) bool { return r.IsOver() || grant.Of(ctx).Lineage.Has(r.ID) })
	for _, run := range open[max(0, len(open)-maxTreeLoans):] {
		lendToPolled(ctx, n, run)
	}
}

// awaited describes run for package lend.
func awaited(n *cluster.Node, run journal.Run) (lend.Work, lend.Client) {
	work := lend.Work{ID: run.ID, Actor: run.Actor.Name, Endpoint: run.Endpoint}
	if run.State == journal.RunQueued {
		work.QueuedBy = job.Owner(run.By)
	}
	return work, lend.Client{IsQueued: func(ctx context.Context) bool {
		now, err := runs.Client{Node: n}.Find(ctx, run.ID.String())
		return err != nil || now.State == journal.RunQueued
	}}
}

// orCycle returns the cycle for which reader was refused, unless it has got the end of its run. Otherwise it returns err.
func orCycle(reader *job.Job, end *runs.End, err error) error {
	if cycle, ok := errors.AsType[*lend.CycleError](context.Cause(reader.Context())); ok && !end.Run.IsOver() {
		return cycle
	}
	return err
}
