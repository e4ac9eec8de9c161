package runs

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/canceltrace"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/telemetry"
)

// maxRounds ends the cancel of a batch to which a client keeps adding runs.
const maxRounds = 8

// incompleteTimeout is how long a list is asked for again while runs may be missing, as they may just after a registrar
// has started.
const incompleteTimeout = 5 * time.Second

// A Lister is [Client.List], or the same through a gateway.
type Lister func(context.Context, journal.RunQuery) (journal.RunList, error)

// ListAll returns the runs that q selects. While the list says that it may be incomplete, as it does just after a
// registrar starts, ListAll asks again for a few seconds. If the list stays incomplete, it is returned with an error
// that matches [cluster.ErrUnreachable].
//
// The list's Doubt says why runs may be missing, and is empty if it is complete.
func ListAll(ctx context.Context, list Lister, q journal.RunQuery) (journal.RunList, error) {
	all, err := list(ctx, q)
	for begun := time.Now(); err == nil && all.Doubt != "" && time.Since(begun) < incompleteTimeout; {
		if sleep.For(ctx, findPause) != nil {
			break
		}
		all, err = list(ctx, q)
	}
	if err == nil && all.Doubt != "" {
		err = uncertain.Errorf("runs may be missing: %s", all.Doubt)
	}
	return all, err
}

// FindBatch returns the newest run of a batch, by list. If owner is not empty, only runs of that owner count. If ok is
// false and the batch may exist nevertheless, the error says why.
func FindBatch(ctx context.Context, list Lister, batch identity.UUID, owner string) (newest journal.Run, ok bool, err error) {
	found, err := list(ctx, journal.RunQuery{Batch: batch, By: owner, Limit: 1})
	switch {
	case len(found.Runs) > 0:
		return found.Runs[0], true, nil
	// Doubt says why the list may be incomplete, so an empty list proves nothing.
	case err == nil && found.Doubt != "":
		err = uncertain.Errorf("%v was not found, but may be a batch: %s", batch, found.Doubt)
	}
	return newest, false, err
}

// SharedByBatch returns the runs outside of owner's batch that its starts have got in place of new ones.
func SharedByBatch(ctx context.Context, list Lister, batch identity.UUID, owner string) (journal.RunList, error) {
	shared, err := list(ctx, queue.SharedQuery(batch, owner))
	shared.Runs = slices.DeleteFunc(shared.Runs, func(r journal.Run) bool { return r.Batch == batch })
	return shared, err
}

// WithoutRepeated returns the runs that decide whether a batch has succeeded. It leaves out each run that has ended
// without a success, if another run of the same batch and owner repeats it. It does not modify all.
func WithoutRepeated(all []journal.Run) []journal.Run {
	byID := make(map[identity.UUID]*journal.Run, len(all))
	for i := range all {
		byID[all[i].ID] = &all[i]
	}
	// A rerun names the run that it repeats in Repeats. earlier maps each rerun to that run.
	earlier, isRepeated := make(map[identity.UUID]*journal.Run), make(map[identity.UUID]bool)
	for _, r := range all {
		if e := byID[r.Repeats]; e != nil && e.Batch == r.Batch && job.Owner(e.By) == job.Owner(r.By) {
			earlier[r.ID], isRepeated[e.ID] = e, true
		}
	}
	// Each walk begins at the last run of a job, so runs that only repeat each other cannot hide their failures.
	isReplaced := make(map[identity.UUID]bool)
	for _, r := range all {
		for e := earlier[r.ID]; !isRepeated[r.ID] && e != nil && !isReplaced[e.ID]; e = earlier[e.ID] {
			isReplaced[e.ID] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(r journal.Run) bool { return isReplaced[r.ID] && r.IsOver() && r.State != journal.RunOK })
}

// CancelBatch cancels the runs of a batch, waits for their work to end, and returns their number. If owner is not
// empty, the runs of other owners are left alone.
//
// Queued runs are canceled first, so that they do not take the freed workers. Then each round lists the open runs, and
// sends the cancel to their nodes.
//
// If some runs may go on, the error matches [cluster.ErrUnreachable]. It is a [*SilentError] if a node is the reason.
func (c Client) CancelBatch(ctx context.Context, batch identity.UUID, owner, reason string) (canceled int, err error) {
	// With Me set, lists would prefer the caller's own runs, and could hide others that the cancel selects.
	c.Me = ""
	ctx, end := c.BeginCancel(ctx, reason, telemetry.ScopeBatch)
	defer end()
	wave, span := canceltrace.From(ctx).Step(telemetry.ScopeBatch)
	ctx = telemetry.Extract(ctx, span) // The nodes take the span from their calls.
	request := BatchCancellation{Batch: batch, Owner: owner, Reason: reason, Kill: c.Kill, Wave: wave}
	first := c.beginQueueCancel(ctx, request.forRegistrars())
	first.awaitHeadStart(ctx)
	var nodes []identity.NodeID
	var queueErr, overdue error
	var tally queue.Answer // Of all answers, also those of nodes.
	silent := make(map[identity.NodeID]bool)
	// Runs begin while others are canceled, so the rounds go on until one finds nothing new. The first reads only one
	// page, and accepts an incomplete list. That page has the newest runs, and so the queued ones; later rounds find
	// the rest.
	q := journal.RunQuery{Batch: batch, By: owner, Active: true, Limit: journal.MaxPage}
	list, err := c.List(ctx, q)
	for round := 0; ; round++ {
		before := tally.Count
		for _, run := range list.Runs {
			c.watch.noteRun(&run)
			if !IsInQueue(&run) {
				nodes = append(nodes, run.Node)
			}
		}
		// The list may lack runs, so also ask the nodes that it names as able to have runs.
		if list.Doubt != "" {
			nodes = append(nodes, list.Keepers...)
		}
		// Ask each node once in this round, unless it has already failed to answer. The order does not matter.
		nodes = slices.DeleteFunc(oldestFirst(nodes), func(n identity.NodeID) bool { return silent[n] })
		var atNodes queue.Answer
		atNodes, overdue = c.cancelBatchOn(ctx, nodes, request, first, silent)
		tally.Add(atNodes)
		if round == 0 {
			var stored queue.Answer
			stored, queueErr = first.wait()
			tally.Add(stored)
		}
		// Leftovers are runs that are still queued, except those assigned to a silent node, which no round would reach.
		foundNothingNew := round > 0 && tally.Count == before && !hasLeftovers(&list, silent)
		if foundNothingNew || err != nil || ctx.Err() != nil {
			break
		}
		if round == maxRounds {
			err = &refusalError{fmt.Sprintf("%d runs of batch %s were canceled, but a client keeps adding more", tally.Count, journal.Short(batch)), cluster.ErrUnreachable}
			break
		}
		q.Limit = math.MaxInt32
		// The queued runs could not be canceled and may be many, so list only the runs that nodes have.
		if queueErr != nil {
			q.States = journal.RunRunning + "," + journal.RunUnknown
		}
		// Runs that are still queued were added since, or are on their way to a node. Cancel in the queue again, and
		// pause, longer in each round, so that those on their way can arrive.
		if list, err = ListAll(ctx, c.List, q); hasLeftovers(&list, silent) {
			var stored queue.Answer
			stored, queueErr = c.sendQueueCancel(ctx, request.forRegistrars())
			tally.Add(stored)
			_ = sleep.For(ctx, time.Duration(round)*findPause) // The next round notices the end of ctx.
		}
	}
	if queueErr == nil {
		queueErr = c.countRecalled(ctx, &tally, nil, reason)
	}
	canceled, err = tally.Count, cmp.Or(err, queueErr)
	if len(silent) > 0 {
		what := fmt.Sprintf("%d runs of batch %s were canceled, but others", canceled, journal.Short(batch))
		// These nodes may have got further runs since the first request.
		_, queueErr = c.sendQueueCancel(context.WithoutCancel(ctx), request.forRegistrars())
		kept := &SilentError{What: what, Node: oldestFirst(slices.Collect(maps.Keys(silent)))[0], Err: queueErr}
		// If the caller has stopped waiting, the cause of ctx is reported instead.
		if ctx.Err() == nil {
			kept.Incomplete = err
			return canceled, kept
		}
	}
	return canceled, cmp.Or(context.Cause(ctx), err, overdue)
}

// hasLeftovers reports whether list still has queued runs, so that the cancel of their batch needs another round. Runs
// that are assigned to a silent node do not count, because another round would not reach them. Stored marks the runs
// that were queued at the registrars.
func hasLeftovers(list *journal.RunList, silent map[identity.NodeID]bool) bool {
	return slices.ContainsFunc(list.Runs, func(r journal.Run) bool { return r.Stored && r.State == journal.RunQueued && !silent[r.Node] })
}

// cancelBatchOn sends request to the run managers of all nodes at once, and returns what they have canceled. It
// adds the nodes that fail to silent.
func (c Client) cancelBatchOn(ctx context.Context, nodes []identity.NodeID, request BatchCancellation, stored *queueCancel, silent map[identity.NodeID]bool) (sum queue.Answer, overdue error) {
	request.Proof = queue.ProofOf(ctx)
	var mu sync.Mutex // Guards silent and the results.
	var wg sync.WaitGroup
	for _, node := range nodes {
		wg.Go(func() {
			manager := c.Node.Internal(door.Key{}).Service(node, Service)
			done := c.watch.awaitNode(node, nodeCancel{"runs of batch " + journal.Short(request.Batch), stored})
			answer, err := CancelBatch.Call(ctx, manager, request)
			done()
			mu.Lock()
			defer mu.Unlock()
			sum.Add(queue.Answer{Count: answer.Runs, Ended: answer.Queued})
			if answer.Overdue != nil {
				overdue = answer.Overdue
			}
			if err != nil && !manager.Refused(err, cluster.ErrNotFound) { // A node without a manager has no runs.
				silent[node] = true
			}
		})
	}
	wg.Wait()
	return sum, overdue
}
