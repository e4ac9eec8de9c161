package runs

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// sendQueueCancel asks the dispatcher to cancel the selected runs that have not begun. It fills in the ids and the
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

// CancelQueued cancels the queued run that s names. If s names no run, it cancels all queued runs of s.Owner. It also
// reaches runs that nodes took from the queue in the meantime.
func (c Client) CancelQueued(ctx context.Context, s queue.Selection, request Cancellation) error {
	c.Kill = request.Kill
	if s.Run != (identity.UUID{}) {
		// A stub that looks like a run in the registrars' queue is enough: the dispatcher answers with the real state.
		_, err := c.CancelAs(ctx, journal.Run{ID: s.Run, State: journal.RunQueued, Stored: true}, request)
		if errors.As(err, new(*OverdueError)) { // The cancel has arrived.
			return nil
		}
		return err
	}
	ctx, end := c.beginAs(ctx, request, telemetry.ScopeOwner)
	defer end()
	// The queue cancels the waiting runs. Those that nodes took are then canceled in the canceller's name.
	cancel := request.forRegistrars()
	cancel.Owner = s.Owner
	if _, err := c.sendQueueCancel(ctx, cancel); err != nil {
		return err
	}
	_, err := c.cancelAssigned(ctx, s.Owner, request)
	return err
}

// headStart is how long a cancel of many runs gives the dispatcher before it turns to the nodes. Queued runs would take
// the workers that it frees, but running work must not wait for a dispatcher that is away.
const headStart = time.Second

// beginQueueCancel starts to cancel the selected runs in the queue, and returns when that is done or after headStart,
// so that the caller can go on to cancel running work. The caller must call wait for the result, and may do so several
// times.
func (c Client) beginQueueCancel(ctx context.Context, cancel queue.Cancel) (wait func() (queue.Answer, error)) {
	var a queue.Answer
	var err error
	var canceling sync.WaitGroup
	early, done := context.WithTimeout(ctx, headStart)
	canceling.Go(func() {
		defer done()
		a, err = c.sendQueueCancel(ctx, cancel)
	})
	<-early.Done()
	return func() (queue.Answer, error) {
		canceling.Wait()
		return a, err
	}
}

// cancelAssigned cancels the runs of owner that nodes have got from the queue and that still go on, and returns their
// ids. A search for running work misses those that have left the queue but have not started yet.
func (c Client) cancelAssigned(ctx context.Context, owner string, request Cancellation) (ids []identity.UUID, err error) {
	list, err := c.List(ctx, journal.RunQuery{By: owner, States: journal.RunQueued + "," + journal.RunRunning, Limit: math.MaxInt32})
	if err != nil {
		return nil, fmt.Errorf("runs that have left the queue may go on: %w", err)
	}
	for _, run := range list.Runs {
		// Stored says that the run was queued at the registrars.
		if run.Stored && !IsInQueue(&run) {
			request.ID = run.ID
			if _, err := c.CancelAs(ctx, run, request); err != nil && !errors.As(err, new(*OverdueError)) {
				return ids, err
			}
			ids = append(ids, run.ID)
		}
	}
	return ids, nil
}
