package runs

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// sendQueueCancel asks the dispatcher to cancel the selected runs. It fills in the ids and the
// canceller. After an error, these runs may still begin.
func (c Client) sendQueueCancel(ctx context.Context, cancel queue.Cancel) (queue.Answer, error) {
	a, err := c.queueClient().Cancel(ctx, c.stamp(ctx, cancel, telemetry.ScopeRun))
	switch {
	case err == nil:
		return a, nil
	case ctx.Err() != nil:
		return a, context.Cause(ctx)
	}
	return a, &refusalError{fmt.Sprintf("queued runs may still begin: %v; cancel again later", err), cluster.ErrUnreachable}
}

// headStart is how long a cancel gives the dispatcher before it turns to the nodes. Queued runs would take
// the workers that it frees, but running work must not wait for a dispatcher that is away.
const headStart = time.Second

// A queueCancel is a cancel on its way to the dispatcher. It goes on when its caller stops waiting, because it may be the only
// one that reaches a node.
type queueCancel struct {
	sending sync.WaitGroup
	stop    context.CancelFunc
	done    chan struct{} // Closed when answer and err are set.
	answer  queue.Answer
	err     error
}

// beginQueueCancel sends cancel to the dispatcher. The caller must call wait or abandon.
func (c Client) beginQueueCancel(ctx context.Context, cancel queue.Cancel) *queueCancel {
	q := &queueCancel{done: make(chan struct{})}
	ctx, q.stop = context.WithCancel(context.WithoutCancel(ctx))
	q.sending.Go(func() {
		defer close(q.done)
		defer q.stop()
		q.answer, q.err = c.sendQueueCancel(ctx, cancel)
	})
	return q
}

// wait returns the result. Each try has a deadline.
func (q *queueCancel) wait() (queue.Answer, error) {
	q.sending.Wait()
	return q.answer, q.err
}

// abandon gives up a cancel whose result no longer matters.
func (q *queueCancel) abandon() {
	q.stop()
	q.sending.Wait()
}

// await returns when q has its result, or ctx is done.
func (q *queueCancel) await(ctx context.Context) {
	select {
	case <-q.done:
	case <-ctx.Done():
	}
}

// awaitHeadStart is await for at most headStart.
func (q *queueCancel) awaitHeadStart(ctx context.Context) {
	ctx, stop := context.WithTimeout(ctx, headStart)
	defer stop()
	q.await(ctx)
}

var errUnconfirmed = &refusalError{"the registrars have not confirmed the cancel; cancel again later", cluster.ErrUnreachable}

// result is like wait, but fails while the answer is due.
func (q *queueCancel) result() (queue.Answer, error) {
	select {
	case <-q.done:
		return q.answer, q.err
	default:
		return queue.Answer{}, errUnconfirmed
	}
}

func (q *queueCancel) isConfirmed() bool {
	_, err := q.result()
	return err == nil
}

// run returns the stored state of the one run that q is about, if that has arrived.
func (q *queueCancel) run() (journal.Run, error) {
	a, err := q.result()
	if a.Run == nil {
		return journal.Run{}, cmp.Or[error](err, errNoRunInAnswer)
	}
	return *a.Run, nil
}
