package batches

import (
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

const (
	lookupsAtOnce = 16
	maxRetryHops  = 100 // How many retries of a retry are followed.
)

// queueAfter queues spec, which repeats old. If old has waited for other work, the new run begins after any end of that,
// and can read its results.
func (x *retrier) queueAfter(ctx context.Context, old *journal.Run, spec *job.Spec) (journal.Run, error) {
	if spec.After == (identity.UUID{}) {
		return x.queueSpec(ctx, old, spec)
	}
	// A job that was queued for any end expects to be told of that same end.
	if spec.AfterAny && old.Repeats == (identity.UUID{}) {
		run, err := x.queueSpec(ctx, old, spec)
		if queue.IsRefused(err, queue.Invalid) {
			return run, errAfter
		}
		return run, err
	}
	if err := x.followRetries(ctx, spec, old.By); err != nil {
		return journal.Run{}, err
	}
	spec.AfterAny = true
	run, err := x.queueSpec(ctx, old, spec)
	// The history has dropped that work, which this job may not need. A list that nobody has stored ends as lost, so a job
	// that does need it gets an error. A dispatcher of release 0.5.0 refuses that, too.
	for _, instead := range []identity.UUID{queue.ListID([]identity.UUID{spec.After}), {}} {
		if queue.IsRefused(err, queue.Invalid) {
			spec.After, spec.AfterList = instead, nil
			spec.AfterTree, spec.AfterAny = false, instead != identity.UUID{}
			run, err = x.queueSpec(ctx, old, spec)
		}
	}
	return run, err
}

// queueSpec queues spec. The queue refuses children of a canceled parent. That cancel was not aimed at this retry, so the
// parent is then dropped.
func (x *retrier) queueSpec(ctx context.Context, old *journal.Run, spec *job.Spec) (journal.Run, error) {
	run, err := x.client.Starter().Queue(ctx, old.Actor.Name, *spec)
	if queue.IsRefused(err, queue.Stopped) {
		spec.Parent, spec.Ancestors = identity.UUID{}, ""
		return x.client.Starter().Queue(ctx, old.Actor.Name, *spec)
	}
	return run, err
}

// followRetries lets spec wait for the latest retry of each run that it waits for. So a chain can be retried step by step.
func (x *retrier) followRetries(ctx context.Context, spec *job.Spec, by string) error {
	members, err := x.client.MembersOf(ctx, spec.After, by)
	if errors.Is(err, runs.ErrDropped) {
		return nil
	}
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(lookupsAtOnce)
	for i := range members {
		group.Go(func() error {
			for range maxRetryHops {
				again, err := x.client.RetryOf(ctx, journal.Run{ID: members[i], By: by})
				if again == (identity.UUID{}) {
					return err
				}
				members[i] = again
			}
			return nil
		})
	}
	err = group.Wait()
	spec.SetAfter(members)
	return err
}
