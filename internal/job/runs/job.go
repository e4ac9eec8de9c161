package runs

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/refusals"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file makes runs of jobs. Every entrance starts its runs here.

// StartJob turns j into a run: it waits for a free worker, and returns when that has taken w. The run gets the id that
// ctx carries.
func (s Starter) StartJob(ctx context.Context, j *job.Job, w job.Work) (run journal.Run, end job.End) {
	// j.Run finds an actor with a free worker, and then calls this hook instead of doing the work itself.
	w.Start = func(ctx context.Context, p *cluster.Portal, spec job.Spec) (err error) {
		run, err = s.Start(ctx, p, spec)
		return err
	}
	end = j.Run(ctx, &w)
	return run, end
}

// QueueJob queues w as a run. If w has several candidate endpoints, it tries the next one only when the actor certainly
// lacks the last, so that no second run can start.
func (s Starter) QueueJob(ctx context.Context, w job.Work) (run journal.Run, end job.End) {
	// Group the tries into one series, so that a refusal counts as a failure only if all of them fail.
	ctx, endAttempts := refusals.Begin(ctx)
	var last job.Spec
	queue := func(spec job.Spec) (err error) {
		last = spec
		run, err = s.Queue(ctx, w.Actor, spec)
		return err
	}
	err := w.Try(ctx, queue, func(err error) bool { return !isUnconfirmed(err) && errors.Is(err, cluster.ErrNoEndpoint) })
	endAttempts(err)
	// The last argument says that the run may exist, which is also so if the answer was lost.
	return run, job.Ended(last, err, err == nil || isUnconfirmed(err))
}

// racedCancelTimeout is how long CancelStarted waits for the end of the run.
const racedCancelTimeout = 30 * time.Second

// CancelStarted handles a cancel that raced with the start of a run. cause is why the starting job's ctx ended. If
// somebody canceled that job, run is canceled in the same name, and its final state is returned. Any other cause leaves
// the run alone, including the shutdown of the gateway or command, which a run is meant to outlive.
func (c Client) CancelStarted(ctx context.Context, run journal.Run, cause error) (journal.Run, error) {
	why := racedCancel(cause)
	if why == nil {
		return run, nil
	}
	// ctx is already done, so the cancel gets its own timeout.
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), racedCancelTimeout)
	defer stop()
	return c.passOn(ctx, run, why)
}

// CancelAllStarted is [Client.CancelStarted] for the runs of one request, which share its timeout. It cancels all at once,
// because each cancel waits for an end. It starts with the last, so that this seldom gets the worker that an earlier one
// frees. It calls failed, perhaps concurrently, for each that fails.
func (c Client) CancelAllStarted(ctx context.Context, all []*journal.Run, cause error, failed func(*journal.Run, error)) {
	why := racedCancel(cause)
	if why == nil {
		return
	}
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), racedCancelTimeout)
	defer stop()
	var cancels sync.WaitGroup
	for _, run := range slices.Backward(all) {
		cancels.Go(func() {
			if _, err := c.passOn(ctx, *run, why); err != nil {
				failed(run, err)
			}
		})
	}
	cancels.Wait()
}

// racedCancel returns the cancel that cause stands for, or nil if a run outlives cause.
func racedCancel(cause error) *cluster.Canceled {
	why, ok := errors.AsType[*cluster.Canceled](cause)
	if !ok || errors.As(cause, new(job.StoppingError)) {
		return nil
	}
	return why
}

// passOn cancels run as why says, and returns its final state.
func (c Client) passOn(ctx context.Context, run journal.Run, why *cluster.Canceled) (journal.Run, error) {
	ctx = c.Node.Internal(door.Key{}).As(ctx, why.Canceller.Name, identity.New())
	ended, err := c.CancelAs(ctx, run, Cancellation{ID: run.ID, Reason: why.Reason(), Kill: why.Kill, Wave: why.Wave, Span: why.Span})
	if err != nil {
		return run, err
	}
	return ended, nil
}
