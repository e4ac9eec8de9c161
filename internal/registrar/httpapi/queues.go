package httpapi

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// Queues describes the queued runs of the cluster.
type Queues struct {
	API string `json:"api" enum:"v1"`
	queue.Status
}

func queuesOperation() huma.Operation {
	op := readOperation("list-queues", "/v1/queues", "Count the queued runs of each name", http.StatusNotImplemented, http.StatusServiceUnavailable)
	op.Description = "All registrars give the same answer. The status is 503 if none of them serves the queue now, and 501 if they keep none."
	return op
}

// listQueues returns the counts of queued runs. The status is 501 if the registrars keep no queue, and 503 if none of
// them serves it at the moment.
func (s *Server) listQueues(ctx context.Context, _ *struct{}) (*answer[Queues], error) {
	switch status, err := s.queue.status(ctx, queue.AnswerTimeout); {
	case errors.Is(err, queue.ErrNoQueue):
		return nil, web.Problemf(http.StatusNotImplemented, "no-queue", "%v", err)
	case err != nil:
		return nil, web.Problemf(http.StatusServiceUnavailable, "no-dispatcher", "%v", err).WithRetry(2)
	default:
		return &answer[Queues]{Queues{apiVersion, status}}, nil
	}
}

// Queues describes the queued runs. The error is [queue.ErrNoQueue] if the registrars keep no queue, and
// [queue.ErrNoDispatcher] if none serves the queue.
func (c *Client) Queues(ctx context.Context) (queue.Status, error) {
	answer, err := get[Queues](ctx, c, "v1/queues", nil)
	e, ok := errors.AsType[*StatusError](err)
	if !ok {
		return answer.Status, err
	}
	switch {
	case e.Status == http.StatusNotImplemented:
		err = queue.ErrNoQueue
	case e.Type == "urn:tandem:no-dispatcher":
		err = queue.ErrNoDispatcher
	}
	return answer.Status, err
}

const (
	// minQueueWait is how long a request waits for a dispatcher that has been missing for a while.
	minQueueWait = 250 * time.Millisecond
	// missingFor is how long after a failed question the dispatcher still counts as missing.
	missingFor = 5 * time.Second
)

// A queueAsker asks the dispatcher one question at a time, whose answer all requests share that come meanwhile.
type queueAsker struct {
	ask  func(ctx context.Context) (queue.Status, error) // If nil, there is no queue.
	ctx  context.Context                                 // Of all questions, because they outlive requests.
	stop func()
	wg   sync.WaitGroup

	mu   sync.Mutex // Guards last, and orders new questions with close.
	last *queueQuestion
}

// A queueQuestion is one call of ask.
type queueQuestion struct {
	since time.Time     // Since when no question has been answered.
	done  chan struct{} // Closed when the fields below are set.

	ended  time.Time
	status queue.Status
	err    error
}

func newQueueAsker(ask func(ctx context.Context) (queue.Status, error)) *queueAsker {
	ctx, stop := context.WithCancel(context.Background())
	return &queueAsker{ask: ask, ctx: ctx, stop: stop}
}

// close cancels the pending request to the dispatcher, and waits for it. The lock keeps a new request from starting
// during the wait.
func (a *queueAsker) close() {
	a.mu.Lock()
	a.stop()
	a.mu.Unlock()
	a.wg.Wait()
}

// status returns the current state of the queue, which the caller must not modify. It gives up when the dispatcher has
// been silent for timeout. Earlier requests count toward that time, so a repeated request hardly waits.
func (a *queueAsker) status(ctx context.Context, timeout time.Duration) (queue.Status, error) {
	// This registrar is configured without a queue.
	if a.ask == nil {
		return queue.Status{}, queue.ErrNoQueue
	}
	// Concurrent callers share one request. q is nil after close.
	if q := a.question(); q != nil {
		select {
		case <-q.done:
			return q.status, q.err
		case <-time.After(max(timeout-time.Since(q.since), minQueueWait)):
		case <-ctx.Done():
		}
	}
	return queue.Status{}, queue.ErrNoDispatcher
}

// question returns the pending request for the queue's status, or starts a new one. It returns nil after close. If the
// previous request recently found no dispatcher, the new one inherits its start time, so that callers do not wait a
// full timeout again.
func (a *queueAsker) question() *queueQuestion {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ctx.Err() != nil {
		return nil
	}
	q := &queueQuestion{since: time.Now(), done: make(chan struct{})}
	if last := a.last; last != nil {
		select {
		case <-last.done:
		default:
			return last
		}
		if errors.Is(last.err, queue.ErrNoDispatcher) && time.Since(last.ended) < missingFor {
			q.since = last.since
		}
	}
	a.last = q
	a.wg.Go(func() {
		defer close(q.done)
		q.status, q.err = a.ask(a.ctx)
		q.ended = time.Now()
	})
	return q
}
