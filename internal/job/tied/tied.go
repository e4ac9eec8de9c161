// Package tied ends a queued run with the job that follows it as a call.
//
// The follower is a process of that job, and is killed with it. So another node watches the job: the follower's
// gateway, or the job's own node if the follower has joined the cluster. If that fails, the run ends later, because
// nobody reads it.
package tied

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
)

const (
	// service is the name under which a node watches its jobs for their followers.
	service = "tied"
	// watch runs [Call.Watch] until the follower closes its stream.
	watch = cluster.Task[Call, cluster.None, cluster.None, cluster.None, cluster.None](calls.TiedEndpoint)
	// cancelTimeout is how long a watch waits for the end of a run. The cancel stays in force after it.
	cancelTimeout = 5 * time.Second
)

// A Call is a run, and the job that follows it. It is also a message between nodes.
type Call struct {
	Run       journal.Run
	Job       parent.Job
	Kill      bool // The run never gets time to clean up.
	IsTrusted bool // The run may name the canceller of another owner's job.
}

// Watch cancels c.Run if c.Job is canceled or fails. The caller must call end when the follower, the job's process that
// reads the run, has left. hasVanished says that its connection broke, so that end waits a moment to learn whether the
// job died.
func (c *Call) Watch(ctx context.Context, n *cluster.Node, w *parent.Watcher) (end func(hasVanished bool)) {
	ctx = context.WithoutCancel(ctx)
	watching, cancel := context.WithCancelCause(ctx)
	// Tie starts to watch the job, and calls cancel with a *cluster.Canceled if the job is canceled or fails.
	tie := w.Tie(watching, n, c.Job, cancel)
	var wg sync.WaitGroup
	wg.Go(func() {
		<-watching.Done()
		jobCaller, _ := tie.Close()
		cause := context.Cause(watching)
		// Any other cause means that the follower left while the job was fine.
		if !errors.As(cause, new(*cluster.Canceled)) {
			return
		}
		// The run must not reveal who canceled another owner's job, or why, unless the caller of Watch allows that with
		// IsTrusted.
		isForeign := !c.IsTrusted && job.Owner(jobCaller) != job.Owner(c.Run.By)
		request := Cancellation(c.Run.ID, cause, isForeign)
		request.Kill = request.Kill || c.Kill
		limited, stop := context.WithTimeout(ctx, cancelTimeout)
		defer stop()
		// If this fails, the run is canceled later, because nobody reads it.
		_, _ = runs.Client{Node: n}.CancelAs(limited, c.Run, request)
	})
	return func(hasVanished bool) {
		if hasVanished {
			tie.AwaitDeath()
		}
		// Cause asks the job's node once more, in case a cancel is still on its way. It returns its argument if there
		// is none.
		cancel(tie.Cause(nil))
		wg.Wait()
	}
}

// WatchAt asks node to cancel c.Run if c.Job, the job on that node that waits for the run, is canceled or fails. The
// caller must call end when it stops following the run; end waits for the node for up to cancelTimeout.
func (c *Call) WatchAt(n *cluster.Node, node identity.NodeID) (end func()) {
	ctx, stop := context.WithCancel(context.Background())
	left := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		// The watch lasts while the stream is open. Closing it in order tells the node that this process did not die.
		hold := func(ctx context.Context, s *cluster.Parent[cluster.None, cluster.None, cluster.None], _ cluster.None) error {
			<-left
			return s.CloseSend(ctx)
		}
		// If the watch fails, the run is still canceled later, once it has had no reader for too long.
		_, _ = watch.Open(ctx, n.Internal(door.Key{}).Service(node, service).WithCancelGrace(time.Second), *c, hold)
	})
	return func() {
		defer stop()
		// The timer starts now, and cancels the stream if the node does not end it in time.
		defer time.AfterFunc(cancelTimeout, stop).Stop()
		close(left)
		wg.Wait()
	}
}

// Provide lets processes of n's jobs ask n to cancel a run together with their job, until n closes. Each watch acts in
// the name of the run's submitter, and lasts until its stream ends. A broken stream means that the process vanished,
// perhaps with its job.
func Provide(n *cluster.Node) error {
	w := new(parent.Watcher)
	return n.Internal(door.Key{}).Offer(service, watch.Serve(func(ctx context.Context, s *cluster.Child[cluster.None, cluster.None, cluster.None], c Call) (none cluster.None, err error) {
		// Until end is called, the run is canceled if the job is canceled or fails. The process that asked, the
		// follower, keeps the stream open while it reads the run.
		asJob := queue.WithProof(context.Background(), queue.Proof{Job: c.Run.Ancestors}) // A machine needs it to name the canceller.
		end := c.Watch(n.Internal(door.Key{}).As(asJob, c.Run.By, identity.New()), n, w)
		err = s.Started(ctx, none)
		for _, broken := range s.All(ctx) { // The follower sends nothing.
			err = broken
		}
		// If the process vanished, end waits a moment to learn whether its job died too.
		end(err != nil)
		return none, nil
	}))
}

// Cancellation returns the request that cancels a run because of cause. It names the original canceller, unless cause
// is that of a foreign job, which has another owner than the run.
func Cancellation(run identity.UUID, cause error, isForeign bool) runs.Cancellation {
	request := runs.Cancellation{ID: run, Reason: cause.Error()}
	if c, ok := errors.AsType[*cluster.Canceled](cause); ok {
		// Origin is the first cancel in a chain, and Wave the id that all its effects share.
		first := c.Origin()
		request = runs.Cancellation{ID: run, Reason: first.Reason(), Kill: c.Kill, By: first.Canceller, Wave: c.Wave, Span: c.Span}
	}
	if isForeign {
		request.By, request.Reason = identity.ActorID{}, "its parent was canceled or has failed"
	}
	return request
}
