package manager

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	standInFor  = 10 * time.Second // How long a stand-in waits for a cancel.
	maxStandIns = 1024
)

// standIns lets Go programs cancel queued runs. The cancels of package cluster look for work only on nodes, and no node
// has a queued run. So the dispatcher asks a node to open a stand-in: an idle request with the owner and the id of the
// run. When the stand-in is canceled, the node forwards the cancel to the queue.
type standIns struct {
	node    *cluster.Node
	bus     journal.Bus
	working *sync.WaitGroup // Waits for the goroutine of each stand-in.

	mu        sync.Mutex                    // Guards deadlines.
	deadlines map[queue.Selection]time.Time // Until when each stand-in waits for a cancel.
}

// open opens a stand-in for the selected runs, or extends the existing one, and confirms that on the subject reply. The
// stand-in ends at the latest with ctx. It is an idle request with the owner and id of queued runs, so that cancels
// which search only nodes find them. If none can be opened, there is no confirmation.
func (s *standIns) open(ctx context.Context, selected queue.Selection, reply string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.deadlines[selected]; !ok {
		if len(s.deadlines) >= maxStandIns {
			return
		}
		// If the selection names no single run, any id will do.
		request, end, err := s.node.Internal(door.Key{}).BeginRequest(ctx, selected.Owner, cmp.Or(selected.Run, identity.New()))
		if err != nil {
			return
		}
		s.working.Go(func() { s.watch(ctx, request, selected, end) })
	}
	s.deadlines[selected] = time.Now().Add(standInFor)
	// The content of the reply does not matter. Without a reply, the canceller learns that its search may be
	// incomplete.
	_ = s.bus.Publish(reply, "", []byte{1})
}

// watch waits until the request of a stand-in is canceled or its deadline passes, and then calls end. It forwards a
// cancel first, because the canceller takes the end of the request for the end of the runs. A stand-in is an idle
// request that receives cancels on behalf of the selected queued runs.
func (s *standIns) watch(ctx, request context.Context, selected queue.Selection, end func()) {
	for left := standInFor; left > 0; {
		isCanceled := sleep.For(request, left) != nil
		if isCanceled {
			s.forward(ctx, selected, cancellationOf(request, selected.Run))
		}
		s.mu.Lock()
		// The deadline may have been extended during the sleep.
		if left = time.Until(s.deadlines[selected]); isCanceled || left <= 0 {
			left = 0
			delete(s.deadlines, selected)
			end()
		}
		s.mu.Unlock()
	}
}

// forward cancels the selected runs, and retries until that succeeds or ctx is done. A nil cancel does nothing.
func (s *standIns) forward(ctx context.Context, selected queue.Selection, cancel *runs.Cancellation) {
	if cancel == nil {
		return
	}
	c := runs.Client{Node: s.node}
	for c.CancelQueued(ctx, selected, *cancel) != nil && sleep.For(ctx, 2*retryPause) == nil {
	}
}

// cancellationOf returns the request that passes the cancel of ctx on to the run id, or nil if ctx has had none.
func cancellationOf(ctx context.Context, id identity.UUID) *runs.Cancellation {
	c, _ := fault.Cancellation(context.Cause(ctx))
	if c == nil {
		return nil
	}
	// Name the original canceller, not those who passed the cancel on. Wave is the id that all its effects share.
	first := c.Origin()
	passed := &runs.Cancellation{ID: id, Kill: c.Kill, By: first.Canceller, Wave: c.Wave, Span: c.Span}
	if first.Cause != nil {
		passed.Reason = first.Reason()
	}
	return passed
}
