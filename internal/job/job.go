package job

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spread"
	"github.com/tandem-actors/tandem/internal/base/work"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/parent"
)

// A Job is a request that a [Table] has admitted. It is safe for concurrent use.
type Job struct {
	Request
	Since time.Time

	table    *Table
	node     *cluster.Node
	ctx      context.Context // See Context.
	cancel   context.CancelCauseFunc
	release  func()                     // Ends the request by which other nodes find the job; may be nil.
	assigned atomic.Bool                // The work was sent to an actor.
	parent   atomic.Pointer[parent.Tie] // To the job that has sent the request, if there is one.
	done     chan struct{}              // Closed when Run has ended.
	failure  error                      // That of Run; valid once done is closed.
	input    input
	sender   *grant.Grant // That of the job which has sent the request, or nil.
	hasSlot  bool         // The table's mu guards it.
	listed   work.Request // For the role ForNode.

	mu      sync.Mutex      // Guards what follows.
	limited context.Context // That of Run, which may have a timeout.
	started *Stream         // The task or program that has started. It may have ended.
	calling calling         // The call that is under way, if its pool may ask for large values.
}

// String names the endpoint of j as its client does.
func (j *Job) String() string {
	return j.Actor + "/" + strings.TrimSuffix(j.Endpoint, spread.ProgramSuffix)
}

// Context returns the context of the work, in which the node acts in the name of the client. Its cause says why the job
// was canceled.
func (j *Job) Context() context.Context { return j.ctx }

// register gives j its context, which is derived from ctx.
func (j *Job) register(ctx context.Context) (err error) {
	switch j.Role {
	case ForClient, Canceler:
		ctx, j.release, err = j.node.BeginRequest(ctx, j.By, j.ID)
	case Reader:
		ctx = j.node.As(ctx, j.By, j.ID)
	case ForNode:
		j.listed.ID = j.ID
		ctx = work.WithRequest(ctx, &j.listed)
	}
	if err != nil {
		return err
	}
	j.ctx, j.cancel = context.WithCancelCause(ctx)
	if j.Role == ForNode {
		j.release = Cancelable(ctx, j.node, j.By, j.ID, j.cancel)
	}
	return nil
}

func (j *Job) unregister() {
	if j.release != nil {
		j.release()
	}
}

// Cancelable registers a request of by with that id, and calls cancel if any node cancels it before end is called. It
// is for work that does not run in the name of the request. end may be called twice.
func Cancelable(ctx context.Context, n *cluster.Node, by string, id identity.UUID, cancel context.CancelCauseFunc) (end func()) {
	request, release, err := n.BeginRequest(context.WithoutCancel(ctx), by, id)
	if err != nil {
		cancel(err)
		return func() {}
	}
	pass := func() {
		if c, ok := errors.AsType[*cluster.Canceled](context.Cause(request)); ok {
			cancel(c)
		}
	}
	unwatch := context.AfterFunc(request, pass)
	return func() {
		unwatch()
		release()
		pass()
	}
}

// Cancel cancels j because of cause. It does not wait.
func (j *Job) Cancel(cause error) { j.cancel(cause) }

// Cause returns the cause with which to cancel j when its client has left or asks for that. It is own, unless the
// client is a job that was canceled itself, or has failed. It may wait for the node of that job.
func (j *Job) Cause(own error) error {
	tie := j.parent.Load()
	// A token ends before the pool has worded the failure of its job.
	if errors.Is(own, ErrDisconnected) || errors.Is(own, grant.ErrFailed) {
		tie.AwaitDeath()
	}
	return tie.Cause(own)
}

// Stop cancels j for its client or another one, and waits for the end of the work until ctx is done. If the link to the
// node of the work was lost, the work may still run, and the error is that [*cluster.LinkLost].
func (j *Job) Stop(ctx context.Context, cause error) (hasEnded bool, err error) {
	j.cancel(j.Cause(cause))
	if !j.assigned.Load() { // The work has not been sent to an actor, and now never will be.
		return true, nil
	}
	err = j.wait(ctx)
	if lost, ok := errors.AsType[*cluster.LinkLost](err); ok && !isRemote(err) {
		return false, lost
	}
	return ctx.Err() == nil, nil
}

// wait waits until work that was sent to an actor has ended, and returns its error. It does not wait for a client that
// is slow to read a stream.
func (j *Job) wait(ctx context.Context) error {
	j.mu.Lock()
	s := j.started
	j.mu.Unlock()
	if s != nil {
		return s.Wait(ctx)
	}
	select {
	case <-j.done:
		return j.failure
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// IsAssigned reports whether the work was sent to an actor.
func (j *Job) IsAssigned() bool { return j.assigned.Load() }

// MayBeRun reports whether j has ended as the start of a run does: without an error, and without a stream.
func (j *Job) MayBeRun() bool {
	select {
	case <-j.done:
	default:
		return false
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.failure == nil && j.started == nil
}

// IsCanceled reports whether j has been canceled, or has timed out.
func (j *Job) IsCanceled() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.ctx.Err() != nil || j.limited != nil && j.limited.Err() != nil
}

// LogCancel logs the cause if j was canceled. It must be called before Close.
func (j *Job) LogCancel(log *slog.Logger) {
	if cause := context.Cause(j.ctx); cause != nil {
		// Log: A request to the gateway was canceled. `canceller` and `reason` say by whom and why.
		log.Info("request canceled", slog.String("context", j.ID.String()), slog.String("actor", j.Actor),
			slog.String("endpoint", j.Endpoint), slog.String("reason", cause.Error()))
	}
}
