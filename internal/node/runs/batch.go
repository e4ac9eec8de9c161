package runs

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// maxRounds ends the cancel of a batch to which a client keeps adding runs.
const maxRounds = 8

var errCutOff = errors.New("it has died or was cut off; its runs go on if it is alive")

// CancelBatch cancels the runs of a batch as one cancel, whose wave is the id of the batch. It returns their number
// when their work has ended. If owner is not empty, it leaves the runs of other owners alone. The error matches
// [cluster.ErrUnreachable] if some runs may go on.
func (c Client) CancelBatch(ctx context.Context, batch identity.UUID, owner, reason string) (canceled int, err error) {
	request := batchCancellation{Batch: batch, Owner: owner, Reason: reason, Kill: c.Kill}
	var nodes []identity.NodeID
	silent := make(map[identity.NodeID]error)
	// Runs move while they are canceled, so the rounds go on until one finds nothing new. The first needs only one page
	// of the list, because queued runs are the newest.
	for round, limit := 0, journal.MaxPage; round < maxRounds; round, limit = round+1, math.MaxInt32 {
		list, failure := c.List(ctx, journal.RunQuery{Batch: batch, By: owner, Active: true, Limit: limit})
		if failure != nil {
			return canceled, failure
		}
		before := canceled
		for _, run := range list.Runs {
			nodes = append(nodes, run.Node)
		}
		if list.Doubt != "" { // The list may lack runs.
			nodes = append(nodes, list.Keepers...)
		}
		// Queued runs come first. Otherwise they would take the workers that the others free.
		for _, request.OnlyQueued = range []bool{true, false} {
			nodes = slices.DeleteFunc(oldestFirst(nodes), func(n identity.NodeID) bool { return silent[n] != nil })
			answer := c.cancelBatchOn(ctx, nodes, request, silent)
			canceled, nodes = canceled+answer.Runs, append(nodes, answer.Elsewhere...)
		}
		if round > 0 && canceled == before {
			break
		}
	}
	// A node that was cut off keeps its runs and its queue, although they are listed as lost.
	lost, err := c.List(ctx, journal.RunQuery{Batch: batch, By: owner, States: journal.RunLost, Limit: journal.MaxPage})
	for _, run := range lost.Runs {
		if run.Ended.IsZero() {
			silent[run.Node] = errCutOff
		}
	}
	for node, failure := range silent {
		err = &refusalError{fmt.Sprintf("%d runs of batch %s were canceled, but others may go on at node %v: %v", canceled, journal.Short(batch), node, failure), cluster.ErrUnreachable}
	}
	return canceled, err
}

// cancelBatchOn sends request to all nodes at once, and adds up their answers. It adds the nodes that fail to silent.
func (c Client) cancelBatchOn(ctx context.Context, nodes []identity.NodeID, request batchCancellation, silent map[identity.NodeID]error) (sum batchCanceled) {
	var mu sync.Mutex // Guards sum and silent.
	var wg sync.WaitGroup
	for _, node := range nodes {
		wg.Go(func() {
			manager := c.Node.Service(node, service)
			answer, err := cancelBatch.Call(ctx, manager, request)
			mu.Lock()
			defer mu.Unlock()
			sum.Runs, sum.Elsewhere = sum.Runs+answer.Runs, append(sum.Elsewhere, answer.Elsewhere...)
			// A manager of an earlier release has no batches.
			if err != nil && !manager.Refused(err, cluster.ErrNoEndpoint) {
				silent[node] = err
			}
		})
	}
	wg.Wait()
	return sum
}

// cancelBatch cancels the runs of a batch on this node, and returns when they have ended.
func (m *Manager) cancelBatch(ctx context.Context, b batchCancellation) (answer batchCanceled, err error) {
	if b.Batch == (identity.UUID{}) {
		return answer, fmt.Errorf("%w: a batch needs an id", cluster.ErrMisuse)
	}
	c := cancellation{Reason: b.Reason, Kill: b.Kill, Wave: b.Batch}
	isMeant := func(r *run) bool {
		return r.Run.Batch == b.Batch && (b.Owner == "" || journal.IsOwnedBy(r.Run.By, b.Owner))
	}
	causes := make(map[*run]*cluster.Canceled)
	stop := func(r *run) {
		if r.ctx.Err() == nil {
			answer.Runs++
		}
		causes[r] = c.cause(ctx)
		r.stop(causes[r])
	}
	m.mu.Lock()
	m.cancelQueued(isMeant, stop)
	for _, r := range m.all {
		if !b.OnlyQueued && r.Run.State == journal.RunRunning && isMeant(r) {
			stop(r)
		}
	}
	for _, d := range m.queue.left {
		if node := d.run.Run.Node; isMeant(d.run) && !slices.Contains(answer.Elsewhere, node) {
			answer.Elsewhere = append(answer.Elsewhere, node)
		}
	}
	m.mu.Unlock()
	for r, why := range causes {
		if err := m.awaitCanceled(ctx, r, why); err != nil {
			return answer, err
		}
	}
	return answer, nil
}
