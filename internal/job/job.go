package job

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/protocol/work"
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
	runCtx  context.Context // That of Run, which may have a timeout.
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

// register derives the context of j from ctx. The role of j decides under whose name the work runs, and whether other
// nodes can cancel it by its id.
func (j *Job) register(ctx context.Context) (err error) {
	switch j.Role {
	case ForClient, Canceler:
		// The work runs in the client's name, and any node can cancel it. A Canceler is a client's request that only
		// cancels other work.
		ctx, j.release, err = j.node.Internal(door.Key{}).BeginRequest(ctx, j.By, j.ID)
	case Reader:
		// A reader only observes other work. It uses the client's name, but other nodes cannot find it.
		ctx = j.node.Internal(door.Key{}).As(ctx, j.By, j.ID)
	case ForNode:
		// The work keeps the identity that ctx has. j.listed lets lists of jobs show its id while it waits.
		j.listed.ID = j.ID
		ctx = work.WithRequest(ctx, &j.listed)
	}
	if err != nil {
		return err
	}
	j.ctx, j.cancel = context.WithCancelCause(ctx)
	// Such work does not run under its id, so a cancel of that id must be forwarded.
	if j.Role == ForNode {
		j.release = cancelable(ctx, j.node, j.By, j.ID, j.cancel)
	}
	return nil
}

func (j *Job) unregister() {
	if j.release != nil {
		j.release()
	}
}

// cancelable lets any node cancel work by id, although that work runs under another identity. It registers a request of
// the client by, and forwards a cancel of that request to cancel, until end is called. If the id is in use, it cancels
// at once. end may be called twice.
func cancelable(ctx context.Context, n *cluster.Node, by string, id identity.UUID, cancel context.CancelCauseFunc) (end func()) {
	request, release, err := n.Internal(door.Key{}).BeginRequest(context.WithoutCancel(ctx), by, id)
	if err != nil {
		cancel(err)
		return func() {}
	}
	forwardCancel := func() {
		// release also ends the request, but not with a Canceled.
		if c, ok := errors.AsType[*cluster.Canceled](context.Cause(request)); ok {
			cancel(c)
		}
	}
	unwatch := context.AfterFunc(request, forwardCancel)
	return func() {
		unwatch()
		release()
		// A cancel may have arrived between unwatch and release.
		forwardCancel()
	}
}

// Cancel cancels j because of cause. It does not wait.
func (j *Job) Cancel(cause error) { j.cancel(cause) }

// Cause returns the cause with which to cancel j when its client has left or asks for that. It is own, unless the
// client is a job that was canceled itself, or has failed. It may wait for the node of that job.
func (j *Job) Cause(own error) error {
	// The tie watches the job that sent this request. It is nil for other clients, which its methods allow.
	tie := j.parent.Load()
	// When that job dies, its connection closes and its token is revoked (ErrFailed) before its node reports why. A
	// short wait gets the real reason.
	if errors.Is(own, ErrDisconnected) || errors.Is(own, grant.ErrFailed) {
		tie.AwaitDeath()
	}
	return tie.Cause(own)
}

// Stop cancels j for its client or another one, and waits for the end of the work until ctx is done. If the link to the
// node of the work was lost, the work may still run, and the error is that [*cluster.LinkLost].
func (j *Job) Stop(ctx context.Context, cause error) (hasEnded bool, err error) {
	j.cancel(cause)
	if !j.assigned.Load() { // The work has not been sent to an actor, and now never will be.
		return true, nil
	}
	err = j.wait(ctx)
	// A remote LinkLost was returned by the work, which therefore has ended.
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
	// s is nil unless a task or program started. Its work can end well before done, which waits for the client.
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

// IDAfter returns the id by which the history knows j after end. Work in the role [ForNode] has that of its context,
// once it has reached an actor.
func (j *Job) IDAfter(end *End) identity.UUID {
	if j.Role == ForNode && end.MayHaveBegun {
		return cmp.Or(end.Context, j.ID)
	}
	return j.ID
}

// IsAssigned reports whether the work was sent to an actor.
func (j *Job) IsAssigned() bool { return j.assigned.Load() }

// MayBeRun reports whether j may have started a run, which outlives j and must be canceled separately. Such a job has
// finished without an error and opened no stream. A successful function call looks the same.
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
	return j.ctx.Err() != nil || j.runCtx != nil && j.runCtx.Err() != nil
}

// LogCancel logs the cause if j was canceled. It must be called before Close.
func (j *Job) LogCancel(log *slog.Logger) {
	if cause := context.Cause(j.ctx); cause != nil {
		level := slog.LevelInfo
		if actorname.IsEntity(j.Actor) { // Its name has the key of a user.
			level = slog.LevelDebug
		}
		// Log (info): A request to the gateway was canceled. `canceller` and `reason` say by whom and why.
		log.Log(j.ctx, level, "request canceled", slog.String("context", j.ID.String()), slog.String("actor", j.Actor),
			slog.String("endpoint", j.Endpoint), slog.String("reason", cause.Error()))
	}
}
