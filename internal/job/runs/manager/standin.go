package manager

import (
	"cmp"
	"context"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

// The cancels of package cluster look for work on nodes. So a manager opens a request that stands for queued runs, and
// passes its cancel on to the queue.

const (
	standInFor  = 10 * time.Second // How long a stand-in waits for a cancel.
	maxStandIns = 1024
)

// standIn opens a request that stands for the queued runs of s, or lets it last longer. It answers on reply if there is
// one now. m.mu is held.
func (m *Manager) standIn(s queue.Selection, reply string) {
	if _, ok := m.standIns[s]; !ok {
		if len(m.standIns) >= maxStandIns {
			return
		}
		ctx, end, err := m.node.BeginRequest(m.stopped, s.Owner, cmp.Or(s.Run, identity.New()))
		if err != nil {
			return
		}
		m.working.Go(func() { m.keepStandIn(ctx, s, end) })
	}
	m.standIns[s] = time.Now().Add(standInFor)
	_ = m.dispatcher.Bus.Publish(reply, "", []byte{1}) // Without it, the search has a doubt.
}

// keepStandIn waits for a cancel of the stand-in for s, whose request has ctx, and calls end when that is over.
func (m *Manager) keepStandIn(ctx context.Context, s queue.Selection, end func()) {
	for left := standInFor; left > 0; {
		isCanceled := sleep.For(ctx, left) != nil
		if isCanceled {
			m.cancelFor(s, cancellationOf(ctx, s.Run))
		}
		m.mu.Lock()
		if left = time.Until(m.standIns[s]); isCanceled || left <= 0 {
			left = 0
			delete(m.standIns, s)
			end()
		}
		m.mu.Unlock()
	}
}

// cancelFor carries out the cancel of a stand-in for s, if it has had one. The canceller waits for the end of the
// stand-in, so this goes on until it has succeeded.
func (m *Manager) cancelFor(s queue.Selection, request *runs.Cancellation) {
	if request == nil {
		return
	}
	c := runs.Client{Node: m.node}
	for c.CancelQueued(m.stopped, s, *request) != nil && sleep.For(m.stopped, 2*retryPause) == nil {
	}
}

// cancellationOf returns the request that passes the cancel of ctx on to the run id, or nil if ctx has had none.
func cancellationOf(ctx context.Context, id identity.UUID) *runs.Cancellation {
	c, _ := fault.Cancellation(context.Cause(ctx))
	if c == nil {
		return nil
	}
	first := c.Origin()
	passed := &runs.Cancellation{ID: id, Kill: c.Kill, By: first.Canceller, Wave: c.Wave}
	if first.Cause != nil {
		passed.Reason = first.Reason()
	}
	return passed
}
