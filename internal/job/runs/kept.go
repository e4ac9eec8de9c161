package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// A cancel stays in the stored run, so it reaches a silent node when that is back.

// A SilentError says that a cancel has not reached some runs, because their node does not answer. It matches
// [cluster.ErrUnreachable].
type SilentError struct {
	What       string          // The runs, such as "run 3f2a91c4".
	Node       identity.NodeID // One of the silent nodes.
	Err        error           // Why the registrars do not keep the cancel, or nil if they do.
	Incomplete error           // Why the cancel may have missed further runs, or nil.
}

// Error says whether the cancel has to be repeated. That is so if the registrars could not keep the cancel for the
// silent node (Err), or if it may have missed other runs (Incomplete).
func (e *SilentError) Error() string {
	text := fmt.Sprintf("%s may go on: node %v does not answer", e.What, e.Node)
	if e.Err != nil {
		return fmt.Sprintf("%s, and the cancel is not kept for it (%v); cancel again later", text, e.Err)
	}
	if e.Incomplete != nil {
		return fmt.Sprintf("%s, and %v; cancel again later", text, e.Incomplete)
	}
	return text + "; the cancel is kept, and takes effect when that node is back"
}

// Unwrap returns [cluster.ErrUnreachable].
func (e *SilentError) Unwrap() error { return cluster.ErrUnreachable }

// StopOwner cancels all work of owner, waits for its end, and returns what it has stopped. Queued runs are canceled
// first, so that they do not take the freed workers. If the node of a run does not answer, the error is a [*SilentError].
// It is an [*OverdueError] if a Go handler goes on.
func (c Client) StopOwner(ctx context.Context, owner, reason string) ([]journal.Target, error) {
	if identity.CheckName(owner) != nil {
		// The node rejects the invalid name with the proper error, and cancels nothing.
		return c.Node.Internal(door.Key{}).StopOwner(ctx, owner, nil)
	}
	ctx, end := c.BeginCancel(ctx, reason, telemetry.ScopeOwner)
	defer end()
	stored := c.beginQueueCancel(ctx, queue.Cancel{Owner: owner, Reason: reason, Kill: c.Kill})
	stored.awaitHeadStart(ctx)
	stopped, err := c.Node.Internal(door.Key{}).StopOwner(ctx, owner, c.cause(reason))
	answer, queueErr := stored.wait()

	// The search for the work may have used up the time. Each list has a deadline.
	open, listErr := c.listOpen(context.WithoutCancel(ctx), owner)
	var leftErr error
	if queueErr == nil {
		leftErr = c.awaitLeft(ctx, open, reason, &answer, stopped)
		queueErr = c.countRecalled(ctx, &answer, stopped, reason)
	}
	for _, id := range answer.Ended {
		// A Target with an Opener but no Context describes an accepted request, rather than work in an actor.
		request := identity.ActorID{Name: owner, UUID: id}
		stopped = append(stopped, journal.Target{Actor: request, Opener: request})
	}
	// This error takes precedence, because it tells the caller whether the cancel will still reach the silent nodes.
	if i := slices.IndexFunc(open, func(r journal.Run) bool { return r.IsSilent() }); i >= 0 {
		return stopped, &SilentError{What: "runs of " + owner, Node: open[i].Node, Err: queueErr}
	}
	return stopped, cmp.Or(err, queueErr, listErr, leftErr)
}

// listOpen returns the open runs of owner.
func (c Client) listOpen(ctx context.Context, owner string) ([]journal.Run, error) {
	list, err := ListAll(ctx, c.List, journal.RunQuery{By: owner, Active: true, Limit: math.MaxInt32})
	return list.Runs, err
}

// awaitLeft waits for the ends of the runs in open that nodes have, and adds those to a that stopped lacks. A
// search for running work misses runs on their way to a worker, and those whose Go handlers were abandoned.
func (c Client) awaitLeft(ctx context.Context, open []journal.Run, reason string, a *queue.Answer, stopped []journal.Target) (overdue error) {
	isStopped := make(map[identity.UUID]bool)
	for _, t := range stopped {
		isStopped[t.Opener.UUID] = true
	}
	for _, run := range open {
		if IsInQueue(&run) || run.IsSilent() {
			continue
		}
		_, err := c.Cancel(ctx, run, reason)
		if errors.As(err, new(*OverdueError)) {
			overdue = cmp.Or(overdue, err)
		} else if err != nil {
			return err
		}
		if !isStopped[run.ID] && !queue.IsOverdue(&run) {
			a.Ended = append(a.Ended, run.ID)
		}
	}
	return overdue
}

// countRecalled adds the prefetched runs to the answer a that its cancel has ended since, unless stopped has them.
func (c Client) countRecalled(ctx context.Context, a *queue.Answer, stopped []journal.Target, reason string) error {
	isCounted := make(map[identity.UUID]bool)
	for _, id := range a.Ended {
		isCounted[id] = true
	}
	for _, t := range stopped {
		isCounted[t.Opener.UUID] = true
	}
	var mu sync.Mutex // Guards a.
	asking, ctx := errgroup.WithContext(ctx)
	asking.SetLimit(queue.MaxPrefetch) // That takes about one round trip for each node.
	for _, id := range a.Recalled {
		if isCounted[id] {
			continue
		}
		isCounted[id] = true
		asking.Go(func() error {
			// The run may have succeeded before the recall arrived. A repeat of the cancel returns its current state.
			now, err := c.queueClient().Cancel(ctx, c.stamp(ctx, queue.Cancel{Run: id, Reason: reason, Kill: c.Kill}, telemetry.ScopeRun))
			if err != nil && !queue.IsRefused(err, queue.Unknown) {
				return fmt.Errorf("the list of canceled runs may be incomplete: %w", err)
			}
			if now.Run != nil && now.Run.State == journal.RunCanceled {
				mu.Lock()
				defer mu.Unlock()
				a.Add(queue.Answer{Count: 1, Ended: []identity.UUID{id}})
			}
			return nil
		})
	}
	return asking.Wait()
}

// cause converts reason and c.Kill into the cause that the cancels of package cluster take. It may be nil.
func (c Client) cause(reason string) (cause error) {
	if reason != "" {
		cause = errors.New(reason)
	}
	if c.Kill {
		cause = cluster.Kill(cause)
	}
	return cause
}

// forRegistrars returns c in the form that registrars keep, without its ids.
func (c *Cancellation) forRegistrars() queue.Cancel {
	return queue.Cancel{Run: c.ID, By: c.By, Reason: c.Reason, Kill: c.Kill}
}
