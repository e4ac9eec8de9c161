package runs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// CancelBatch cancels the runs of a batch as one cancel, and returns their number when their work has ended. If owner
// is not empty, it leaves the runs of other owners alone. The error matches [cluster.ErrUnreachable] if some runs may
// go on.
func (c Client) CancelBatch(ctx context.Context, batch identity.UUID, owner, reason string) (canceled int, err error) {
	request := batchCancellation{Batch: batch, Owner: owner, Wave: identity.New(), Reason: reason, Kill: c.Kill}
	nodes, err := c.keepers(ctx)
	if err != nil {
		return 0, err
	}
	// Queued runs come first. Otherwise they would take the workers that the others free.
	for _, request.OnlyQueued = range []bool{true, false} {
		answer, failure := c.cancelBatchOn(ctx, nodes, request)
		canceled, err = canceled+answer.Runs, errors.Join(err, failure)
		nodes = oldestFirst(slices.Concat(nodes, answer.Elsewhere))
	}
	return canceled, err
}

// cancelBatchOn sends request to all nodes at once, and adds up their answers.
func (c Client) cancelBatchOn(ctx context.Context, nodes []identity.NodeID, request batchCancellation) (sum batchCanceled, err error) {
	var mu sync.Mutex // Guards the results.
	var wg sync.WaitGroup
	for _, node := range nodes {
		wg.Go(func() {
			manager := c.Node.Service(node, service)
			answer, failure := cancelBatch.Call(ctx, manager, request)
			mu.Lock()
			defer mu.Unlock()
			sum.Runs, sum.Elsewhere = sum.Runs+answer.Runs, append(sum.Elsewhere, answer.Elsewhere...)
			// A manager of an earlier release has no batches.
			if failure != nil && !manager.Refused(failure, cluster.ErrNoEndpoint) && !manager.Refused(failure, cluster.ErrNotFound) {
				err = &refusalError{fmt.Sprintf("runs of batch %s may go on at node %v: %v", journal.Short(request.Batch), node, failure), cluster.ErrUnreachable}
			}
		})
	}
	wg.Wait()
	return sum, err
}
