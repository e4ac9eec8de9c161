package job

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// This file gets what a function prints for a client that wants to see it. A call has no stream, so the text comes in a
// context of its own, from the node of the pool.

// Service is the name under which a node offers [WatchOutput], and the endpoints for runs.
const Service = work.RunService

// WatchOutput sends the output of the job that its opener sends next to the pool with that id. When the opener ends its
// direction of the stream, it sends the rest and returns. For other actors, it fails with [cluster.ErrNotFound].
const WatchOutput = cluster.Task[identity.UUID, cluster.None, cluster.None, Output, cluster.None]("watch-output")

// A Watcher is the pool's end of [WatchOutput].
type Watcher = cluster.Child[cluster.None, cluster.None, Output]

// watchWindow is how many pieces may be on their way to Work.Logs.
const watchWindow = 4

// watchOutput opens a stream from the node of the actor that p leads to, and passes what the job's next attempt prints
// there to Work.Logs. The caller calls finish after the attempt, which waits for the remaining output.
func (r *runner) watchOutput(ctx context.Context, p *cluster.Portal) (finish func()) {
	// A cancel of the job aborts the watch only while it opens. Later the watch must go on, because the job may print
	// while it cleans up.
	watching, abort := context.WithCancel(context.WithoutCancel(ctx))
	detach := context.AfterFunc(ctx, abort)
	defer detach()
	node := r.node.Internal(door.Key{}).Service(p.ID().Node, Service).WithBuffer(cluster.Buffer{Size: watchWindow, Overrun: cluster.OverrunBlocks})
	opened := make(chan *cluster.Parent[cluster.None, Output, cluster.None], 1)
	var failure error
	var wg sync.WaitGroup
	wg.Go(func() { // Ends after finish, or with the link.
		defer close(opened)
		_, failure = WatchOutput.Open(watching, node, p.ID().UUID, func(ctx context.Context, s *cluster.Parent[cluster.None, Output, cluster.None], _ cluster.None) error {
			opened <- s
			return receive(s.All(ctx), func(o Output) error { r.work.Logs(o); return nil })
		})
	})
	// The attempt must not start before the watch is open. s is nil if opening failed.
	s := <-opened
	return func() {
		if s != nil {
			// This asks the node to send the rest and return. It fails only if the watch has ended.
			_ = s.CloseSend(watching)
		}
		wg.Wait()
		abort()
		// The client is warned of a failed watch, unless nothing ran or the job was canceled.
		if why := whyUnwatched(failure); why != "" && r.end.MayHaveBegun && ctx.Err() == nil {
			r.work.Logs(Output{Stderr: fmt.Appendf(nil, "(output of the job may be missing: %s)\n", why)})
		}
	}
}

// whyUnwatched explains to users why a job's output could not be watched. It returns "" for nil, and for ErrNotFound,
// which means that the actor is no pool of processes and so has no output.
func whyUnwatched(err error) string {
	if err == nil || errors.Is(err, cluster.ErrNotFound) {
		return ""
	}
	return err.Error()
}

// outputOf returns the last output of the job that has failed with err, as its pool has reported it. It returns nil if
// there is none. err is not unwrapped, because a wrapped error has the output of other work.
func outputOf(err error) []byte {
	var text string
	switch e := err.(type) { //nolint:errorlint // A wrapped one belongs to other work.
	case *cluster.RemoteError:
		text = e.Output
	case *cluster.Canceled:
		text = e.Output
	}
	if text == "" {
		return nil
	}
	return []byte(text)
}
