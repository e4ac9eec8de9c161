package runs

import (
	"context"
	"errors"
	"slices"

	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Queued is the outcome of [Starter.QueueInOrder].
type Queued struct {
	Runs     []*journal.Run // For the first starts. Each is the new run, or the earlier one that stands for it.
	IsUnsure bool           // The runs of the other starts may exist, too.
}

// QueueInOrder queues runs with one message, in their order. It ends before the first that is refused, or that needs more
// than the dispatcher: an upload, or a node that checks it. The caller passes that one to [Starter.Queue], which also tells
// what is wrong. An unanswered message is repeated as by [RepeatStart].
func (s Starter) QueueInOrder(ctx context.Context, all []Addition) (queued Queued) {
	q, adds := s.queueClient(), make([]*queue.Add, 0, len(all))
	for i := range all {
		r := &all[i]
		if !s.mayQueueInOrder(r) {
			break
		}
		r.Gateway = s.Gateway
		add := r.Inline(ctx)
		if len(add.Waiting.Request) > queue.MaxInline {
			break
		}
		add.Record.Trim()
		adds = append(adds, add)
	}
	if len(adds) == 0 {
		return queued
	}
	_ = RepeatStart(ctx, findPause, func() (TryResult, error) { // The start that follows alone reports the failure.
		runs, isUnsure, err := q.TryInOrder(ctx, adds)
		queued = Queued{runs, isUnsure || queued.IsUnsure}
		switch {
		case errors.Is(err, queue.ErrUnanswered):
			return TryUnconfirmed, err
		case errors.Is(err, queue.ErrNoDispatcher):
			return TryRefused, err
		}
		return TryFinal, err
	})
	// A key may lead to the run of another owner, which must not be shown.
	owner := job.Owner(all[0].By)
	if i := slices.IndexFunc(queued.Runs, func(r *journal.Run) bool { return job.Owner(r.By) != owner }); i >= 0 {
		return Queued{Runs: queued.Runs[:i], IsUnsure: true}
	}
	return queued
}

// mayQueueInOrder reports whether [Starter.Queue] would send r straight to the dispatcher.
func (s Starter) mayQueueInOrder(r *Addition) bool {
	isValid := job.CheckPublic(r.Actor, r.Spec.Wanted()) == nil && CheckSpec(&r.Spec) == nil
	return isValid && !lease.IsEntity(r.Actor) && r.Spec.Size() <= min(queue.MaxInline, s.Node.MaxMessage())
}
