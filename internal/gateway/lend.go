package gateway

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// lendToRun records that the job which has sent the request of reader waits for run; see package lend. The caller closes
// the result, which is nil for other clients.
func lendToRun(n *cluster.Node, reader *job.Job, run journal.Run) *lend.Wait {
	granted := grant.Of(reader.Context())
	if granted == nil || run.IsOver() {
		return nil
	}
	work, client := awaited(n, run)
	client.Refuse = reader.Cancel
	w := granted.Waiter.Wait(work, client)
	if run.State != journal.RunQueued {
		w.SentTo(run.Actor)
	}
	return w
}

// lendToPolled is lendToRun for a request that only asks for the state. A job that asks again counts as waiting.
func lendToPolled(ctx context.Context, n *cluster.Node, run journal.Run) {
	switch granted := grant.Of(ctx); {
	case granted == nil:
	case run.IsOver():
		granted.Waiter.EndPoll(run.ID)
	case granted.NotePoll(run.ID):
		work, client := awaited(n, run)
		w := granted.Waiter.Poll(granted.Life(), work, client)
		if run.State != journal.RunQueued {
			w.SentTo(run.Actor)
		}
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
