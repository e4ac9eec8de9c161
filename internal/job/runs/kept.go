package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// A cancel that cannot reach the node of a run is left with the registrars. They give it to that node when it is back.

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

// cancelLater leaves a cancel with the registrars, which deliver it to each of nodes when that is back. It does so even
// if ctx is done. The result is the error for the user, and what names the runs in it. Its Err is nil if the registrars
// stored the cancel. nodes must not be empty.
func (c Client) cancelLater(ctx context.Context, what string, cancel queue.Cancel, nodes ...identity.NodeID) *SilentError {
	// oldestFirst removes duplicates, so each node gets one copy.
	var cancels []journal.KeptCancel
	for _, node := range slices.DeleteFunc(oldestFirst(slices.Clone(nodes)), c.watch.hasKept) {
		stamped := c.stamp(ctx, cancel, telemetry.ScopeRun)
		cancels = append(cancels, stamped.KeptFor(node))
	}
	return &SilentError{What: what, Node: nodes[0], Err: c.Node.Internal(door.Key{}).Journal().KeepCancels(context.WithoutCancel(ctx), cancels)}
}

// StopOwner cancels all work of owner, waits for its end, and returns what it has stopped. Queued runs are canceled
// first, so that they do not take the freed workers. For nodes that do not answer, the cancel is left with the
// registrars, and the error is a [*SilentError]. It is an [*OverdueError] if a Go handler goes on.
func (c Client) StopOwner(ctx context.Context, owner, reason string) ([]journal.Target, error) {
	if identity.CheckName(owner) != nil {
		// The node rejects the invalid name with the proper error, and cancels nothing.
		return c.Node.Internal(door.Key{}).StopOwner(ctx, owner, nil)
	}
	ctx, end := c.BeginCancel(ctx, reason, telemetry.ScopeOwner)
	defer end()
	asked := time.Now()
	awaitQueue := c.beginQueueCancel(ctx, queue.Cancel{Owner: owner, Reason: reason, Kill: c.Kill})
	// beginQueueCancel waits for at most headStart. If that was not enough, the jobs that end now may still queue runs,
	// and these may begin.
	isLate := time.Since(asked) >= headStart
	stopped, err := c.Node.Internal(door.Key{}).StopOwner(ctx, owner, c.cause(reason))
	queueAnswer, queueErr := awaitQueue()
	// Both cancels miss runs that were on their way from the queue to a node, so look for these separately.
	if queueErr == nil && (queueAnswer.OnTheirWay > 0 || isLate) {
		var ids []identity.UUID
		ids, queueErr = c.cancelAssigned(ctx, owner, Cancellation{Reason: reason, Kill: c.Kill})
		queueAnswer.Ended = append(queueAnswer.Ended, ids...)
	}
	if queueErr == nil && len(queueAnswer.Recalled) > 0 {
		queueErr = c.countRecalled(ctx, &queueAnswer, stopped, reason)
	}
	for _, id := range queueAnswer.Ended {
		// A Target with an Opener but no Context describes an accepted request, rather than work in an actor.
		request := identity.ActorID{Name: owner, UUID: id}
		stopped = append(stopped, journal.Target{Actor: request, Opener: request})
	}
	silentErr := c.cancelSilent(ctx, owner, reason)
	// This error takes precedence, because it tells the caller whether the cancel will still reach the silent nodes.
	if errors.As(silentErr, new(*SilentError)) {
		return stopped, silentErr
	}
	if err != nil || queueErr != nil || silentErr != nil {
		return stopped, cmp.Or(err, queueErr, silentErr)
	}
	return stopped, c.cancelOverdue(ctx, owner, reason, stopped)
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

// cancelSilent completes a cancel by owner, which reaches only nodes that answer. It lists the owner's runs on the
// other, silent nodes, and leaves the cancel with the registrars for these nodes. A failed or incomplete list that
// shows no such run is asked for again. The result is nil if there are certainly none, and otherwise matches
// [cluster.ErrUnreachable].
func (c Client) cancelSilent(ctx context.Context, owner, reason string) error {
	q := journal.RunQuery{By: owner, Active: true, Limit: math.MaxInt32}
	ctx = context.WithoutCancel(ctx) // The search for the work may have used up the time. Each list has a deadline.
	list, err := c.List(ctx, q)
	isSilent := func(r journal.Run) bool { return r.IsSilent() }
	if (err != nil || list.Doubt != "") && !slices.ContainsFunc(list.Runs, isSilent) {
		// ListAll keeps asking for a few seconds, and fails if the list stays incomplete.
		list, err = ListAll(ctx, c.List, q)
	}
	var nodes []identity.NodeID
	for _, run := range list.Runs {
		if isSilent(run) {
			nodes = append(nodes, run.Node)
		}
	}
	if len(nodes) == 0 {
		return err
	}
	silent := c.cancelLater(ctx, "runs of "+owner, queue.Cancel{Owner: owner, Reason: reason, Kill: c.Kill}, nodes...)
	// Doubt says why the list may be incomplete. That is harmless if the cause is a silent node (list.Silent) for which
	// the cancel was just left.
	if list.Doubt != "" && !slices.Contains(nodes, list.Silent) {
		silent.Incomplete = errors.New("runs may be missing: " + list.Doubt)
	}
	return silent
}

// forRegistrars returns c in the form that registrars keep, without its ids.
func (c *Cancellation) forRegistrars() queue.Cancel {
	return queue.Cancel{Run: c.ID, By: c.By, Reason: c.Reason, Kill: c.Kill}
}
