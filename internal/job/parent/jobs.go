// Package parent passes the cancel or the failure of a job on to the requests that the job has sent to a gateway.
//
// A job of a pool runs in another process, so its requests reach a gateway like those of any client. If the job is
// canceled, the gateway sees only a disconnect. So the request names its job, the parent, and the gateway watches that
// job at the job's node. The request is then canceled in the wave of the parent's cancel, with the same cause.
//
// If the job fails, its node makes a cancel that names the failure. If it succeeds, its requests go on.
//
// A run outlasts the job that starts it. It only records its ancestors, which [Watcher.Lineage] finds.
//
// A [Tie] only reads: it cannot cancel or delay the job. The whole id of a job counts as proof that the client belongs
// to it, because otherwise only nodes and those who may observe the cluster know that id.
package parent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
)

// service is the name under which a node lets others watch its jobs.
const service = "jobs"

// watch watches the job with the given id. Its first value is the job's owner, or nil if the node has no such job. It
// returns when the job is canceled or has ended, or when the watcher closes its stream. The result is the cancel that
// the job passes on, from [fault.Marshal], or empty if the job has neither been canceled nor failed.
const watch = cluster.Task[identity.UUID, *string, cluster.None, cluster.None, []byte](calls.WatchJobEndpoint)

const (
	// failureLife is how long a failed or canceled job is remembered, for its requests that are on their way or are
	// retried.
	failureLife = time.Minute
	// maxFailures limits the failed jobs that are remembered. The oldest is forgotten first.
	maxFailures = 4096
	// maxReason is how many characters of a failure are passed on.
	maxReason = 300
)

// Jobs holds the running jobs of a node, and those that have just failed or been canceled. A nil *Jobs holds none.
type Jobs struct {
	mu       sync.Mutex
	byID     map[identity.UUID]*entry
	failures []*entry // The oldest first. If an id was added again, byID has a later entry for it.
}

// An entry is one of the [Jobs]. Their mutex guards it.
type entry struct {
	id      identity.UUID
	ctx     context.Context   // That of the job's endpoint; nil after its end, so that it can be freed.
	owner   string            // This and the fields below are set by its end.
	cancel  *cluster.Canceled // Only after a failure.
	lineage lineage
	expiry  time.Time
}

// Provide returns an empty set of jobs. Until n closes, other nodes can watch these jobs for a cancel or failure, and
// ask for their ancestors.
func Provide(n *cluster.Node) (*Jobs, error) {
	j := &Jobs{byID: make(map[identity.UUID]*entry)}
	return j, errors.Join(n.Internal(door.Key{}).Offer(service, j.watchEndpoint()), n.Internal(door.Key{}).Offer(lineageService, askLineage.Serve(j.lineage)))
}

// Add adds the endpoint that runs in ctx as the job id, until Remove is called. It replaces an earlier job with that
// id. A nil *Jobs tracks nothing.
func (j *Jobs) Add(ctx context.Context, id identity.UUID) {
	if j != nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.byID[id] = &entry{id: id, ctx: ctx}
	}
}

// Remove records the end of the job id, and must be called before the job's endpoint returns. If failure is not nil and
// the job was not canceled, the requests that the job sent are canceled because of it. Remove does nothing if j is nil
// or no such job runs.
func (j *Jobs) Remove(id identity.UUID, failure error) {
	if j == nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	e := j.byID[id]
	// A nil ctx marks a job that has ended already.
	if e == nil || e.ctx == nil {
		return
	}
	// A successful job is forgotten at once. A failed or canceled one is kept for failureLife, because requests that it
	// sent may still arrive, and ask for its ancestors and whether it failed.
	if failure == nil && e.ctx.Err() == nil {
		delete(j.byID, id)
		return
	}
	state, _ := cluster.Current(e.ctx)
	if failure != nil && e.ctx.Err() == nil {
		// Only the text is passed on. Otherwise a timeout or cancel that failure wraps would look like the request's
		// own.
		cause := fmt.Errorf("the calling job has failed: %.*s", maxReason, failure.Error())
		// Those who watch the job for its requests get this cancel when the endpoint returns. Wave is the id of the
		// cancel, and Hop counts the one step from the job to its requests.
		e.cancel = &cluster.Canceled{Canceller: state.Me, Cause: cause, Wave: identity.New(), Hop: 1, Indirect: true}
	}
	// Late requests need only the job's ancestors and its caller, so the context can be freed.
	e.lineage = lineageOf(e.ctx)
	e.ctx = nil
	e.owner = state.Peer.Name
	e.expiry = time.Now().Add(failureLife)
	j.failures = append(j.failures, e)
	j.dropOldFailures()
}

// dropOldFailures drops the oldest failed or canceled jobs while they are expired or too many. If the id was reused
// meanwhile, the newer entry stays. The caller holds the mutex.
func (j *Jobs) dropOldFailures() {
	for len(j.failures) > maxFailures || len(j.failures) > 0 && time.Now().After(j.failures[0].expiry) {
		if e := j.failures[0]; j.byID[e.id] == e {
			delete(j.byID, e.id)
		}
		j.failures = j.failures[1:]
	}
}

// find returns the entry of a job, or nil. It first drops failed jobs that were kept long enough.
func (j *Jobs) find(id identity.UUID) *entry {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.dropOldFailures()
	return j.byID[id]
}

// read returns a copy of e.
func (j *Jobs) read(e *entry) entry {
	j.mu.Lock()
	defer j.mu.Unlock()
	return *e
}

// watchEndpoint returns the endpoint that reports whether the job id fails or is canceled. The watcher, usually a
// gateway, handles a request of the job, and must end that request in either case. The first value sent is the name of
// the job's caller, or nil if there is no job to watch. It then waits until the job is canceled or ends, or the watcher
// closes its stream.
//
// The result is the encoded cancel for the request, or nil if the job was not canceled and did not fail. A cancel from
// further up keeps its wave, the id that links all effects of one cancel.
func (j *Jobs) watchEndpoint() cluster.Endpoint {
	return watch.Serve(func(ctx context.Context, c *cluster.Child[*string, cluster.None, cluster.None], id identity.UUID) ([]byte, error) {
		found := j.find(id)
		if found == nil {
			return nil, c.Started(ctx, nil)
		}
		e := j.read(found)
		// The job has failed already.
		if e.cancel != nil {
			return fault.Marshal(e.cancel, e.cancel.Canceller), c.Started(ctx, &e.owner)
		}
		job := e.ctx
		// The job was canceled and has ended, so nothing is left to watch.
		if job == nil {
			return nil, c.Started(ctx, nil)
		}
		state, _ := cluster.Current(job)
		waiting, stop := context.WithCancel(ctx)
		defer stop()
		// A request that an already canceled job sends is part of its cleanup, and may run. So only a later cancel ends the
		// wait.
		if !isCanceled(job) {
			defer context.AfterFunc(job, stop)()
		}
		if err := c.Started(ctx, &state.Peer.Name); err != nil {
			return nil, err
		}
		// The watcher sends no messages, so this blocks until it closes the stream or waiting is done.
		for range c.All(waiting) {
			break
		}
		// The job may have failed during the wait.
		if e = j.read(found); e.cancel != nil {
			return fault.Marshal(e.cancel, state.Me), nil
		}
		if !isCanceled(job) {
			return nil, nil
		}
		cause := context.Cause(job)
		// Hop counts the steps that a cancel has traveled. Span links it to its trace, and Kill says that the work gets no
		// time to clean up.
		passed := &cluster.Canceled{Canceller: state.Me, Cause: cause, Wave: identity.New(), Hop: 1}
		if up, ok := errors.AsType[*cluster.Canceled](cause); ok {
			passed.Wave = up.Wave
			passed.Hop = up.Hop + 1
			passed.Span = up.Span
			passed.Kill = up.Kill
		}
		return fault.Marshal(passed, state.Me), nil
	})
}

// isCanceled reports whether the job that runs in ctx was canceled.
func isCanceled(ctx context.Context) bool {
	cause := context.Cause(ctx)
	return cause != nil && cause != context.Canceled //nolint:errorlint // The bare error means that the job has returned.
}
