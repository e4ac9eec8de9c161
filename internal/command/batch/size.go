package batch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// This file tells the cluster how many jobs a batch has, so that nobody takes a part of the list for the whole.

// stopTimeout is how long a command tries to say that it adds no more runs. Its silence says that, too.
const stopTimeout = time.Second

// publishSize tells the cluster how many jobs a detached batch will have, before its runs are queued. It repeats that as
// a sign of life until stop is called. If some jobs were not queued, stop says that no more will come.
func (r *runner) publishSize(ctx context.Context) (stop func(), err error) {
	if !r.cfg.Job.Detach {
		return func() {}, nil
	}
	size, err := r.findSize(ctx)
	if err != nil || size.Jobs == 0 {
		return func() {}, err
	}
	to := r.cluster.Batches()
	if err := to.SetSize(ctx, size); err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	adding, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for sleep.For(adding, batches.AddPause/3) == nil {
			_ = to.SetSize(adding, size) // The size is stored. This only shows that the command goes on.
		}
	})
	return func() {
		cancel()
		wg.Wait()
		if r.tally.succeeded < r.tally.total || r.unknown > 0 {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
			defer cancel()
			size.Stopped = true
			_ = to.SetSize(ctx, size)
		}
	}, nil
}

// findSize returns the size that the batch has after this command. If the last batch of the list has ended before it had
// all of its jobs, and was not canceled, the command completes that one.
func (r *runner) findSize(ctx context.Context) (queue.Size, error) {
	id := r.lastBatch
	if len(r.lists[r.id]) > 0 {
		id = r.id
	}
	var before batches.Batch
	if id != (identity.UUID{}) {
		var err error
		before, err = r.cluster.Batches().Describe(ctx, batches.Ref{Text: id.String(), Kind: batches.KindID, By: r.ownerIn(id)})
		if err != nil && !errors.Is(err, batches.ErrUnknown) {
			return queue.Size{}, err
		}
	}
	has, lacks := r.jobsIn(id, before.Total)
	isWholeList := has >= before.Total
	r.isIncomplete = before.Missing > 0 && before.Counts.Canceled == 0
	if r.isIncomplete && isWholeList && len(r.openBatches) == 0 {
		r.id = id
	}
	if r.id != id {
		return queue.Size{Batch: r.id, Jobs: len(r.todo) + r.unknown}, nil
	}
	size := queue.Size{Batch: id, Jobs: before.Total + lacks}
	if !isWholeList { // The batch still waits for the jobs of other lists.
		size.Jobs = max(size.Jobs, before.Size)
	} else if n := before.Size - size.Jobs; n > 0 {
		r.display.say(fmt.Sprintf("the batch no longer waits for %s that this list does not need\n", jobs(n)))
	}
	return size, nil
}

// ownerIn returns who has queued the jobs of the list in a batch, or "".
func (r *runner) ownerIn(batch identity.UUID) string {
	for _, t := range r.tasks {
		if run, ok := r.lists[batch][r.runOf(t.key)]; ok {
			return job.Owner(run.By)
		}
	}
	return ""
}

// jobsIn returns how many jobs of the list have a run in batch, and how many still need one. total is the number of jobs
// that the cluster counts there. Those of them that match no job count for starts that got no answer.
func (r *runner) jobsIn(batch identity.UUID, total int) (has, lacks int) {
	sent := 0 // Jobs whose runs were not found.
	isDue := make(map[key]bool, len(r.todo))
	for _, t := range r.todo {
		isDue[t.key] = true
	}
	for _, t := range r.tasks {
		s := r.before.submitted[t.key]
		_, isListed := r.lists[batch][s.run]
		switch {
		case isListed, !isDue[t.key] && r.before.lastRun[t.key].batch == batch:
			has++
		case s.batch == batch:
			sent++
		case isDue[t.key]:
			lacks++
		}
	}
	arrived := min(sent, max(total-has, 0))
	return has + arrived, lacks + sent - arrived
}
