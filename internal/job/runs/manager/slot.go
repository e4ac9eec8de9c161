package manager

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

const slotTask = cluster.Task[goworker.Ask, cluster.None, goworker.Order, goworker.Report, cluster.None](goworker.SlotEndpoint)

type slotStream = cluster.Parent[goworker.Order, goworker.Report, cluster.None]

// A remoteSlot is the right to do one run at a Go actor of another node. It implements [goworker.Slot].
type remoteSlot struct {
	ordered  chan struct{} // Signals that order or isClosed has changed.
	reported chan struct{} // Signals that report has changed. One goroutine at a time waits for it.
	done     chan struct{} // Closed when the stream has ended.
	err      error         // Why it has. It may be read after done is closed.

	mu       sync.Mutex // Guards what follows. No other lock is taken while it is held.
	order    goworker.Order
	leaseEnd time.Time // Zero without a lease.
	isUsed   bool
	isClosed bool
	report   goworker.Report
	follower goworker.Follower
}

// openSlot asks for a slot at an endpoint of actor, and does not wait. The caller must finish or release it. m.mu is
// not held.
func (m *Manager) openSlot(actor *cluster.Portal, endpoint string) goworker.Slot {
	ask := goworker.Ask{Actor: actor.ID().UUID, Endpoint: endpoint}
	if actor.ID().Node == m.node.ID().Node {
		s, err := m.node.Internal(door.Key{}).OpenSlot(m.taking, ask)
		if err != nil { // Await reports that, as for a stream that is refused.
			failed := &remoteSlot{done: make(chan struct{}), err: err}
			close(failed.done)
			return failed
		}
		return s
	}
	s := &remoteSlot{ordered: make(chan struct{}, 1), reported: make(chan struct{}, 1), done: make(chan struct{})}
	actor = actor.WithBuffer(cluster.Buffer{Size: 16, Overrun: cluster.OverrunBlocks})
	m.working.Go(func() {
		defer close(s.done)
		defer context.AfterFunc(m.taking, s.Revoke)()
		_, s.err = slotTask.Open(m.left, actor, ask, s.converse)
	})
	return s
}

// converse sends orders and receives reports, until the actor's node ends the stream.
func (s *remoteSlot) converse(ctx context.Context, c *slotStream, _ cluster.None) error {
	ctx, stop := context.WithCancel(ctx)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer stop()
	sending.Go(func() { s.sendOrders(ctx, c) })
	for report, err := range c.All(ctx) {
		if err != nil {
			return err
		}
		s.receive(report)
	}
	return nil
}

// sendOrders sends the order whenever it has changed, until s is closed or ctx is done. The reader of c learns of
// failures.
func (s *remoteSlot) sendOrders(ctx context.Context, c *slotStream) {
	for awaitSignal(ctx, s.ordered) {
		s.mu.Lock()
		order, isClosed := s.currentOrder(), s.isClosed
		s.mu.Unlock()
		if isClosed {
			_ = c.CloseSend(ctx) // It fails only if the stream has ended.
			return
		}
		if c.Send(ctx, order) != nil {
			return
		}
	}
}

// currentOrder returns the order with what is left of the lease. s.mu is held.
func (s *remoteSlot) currentOrder() goworker.Order {
	order := s.order
	if !s.leaseEnd.IsZero() {
		order.Lease = max(1, time.Until(s.leaseEnd))
	}
	return order
}

// receive applies a report. It does so before await sees that, so that the last progress precedes the end of the run.
func (s *remoteSlot) receive(now goworker.Report) {
	s.mu.Lock()
	before, f := s.report, s.follower
	s.mu.Unlock()
	if f != nil {
		tellFollower(f, &before, &now)
	}
	s.mu.Lock()
	s.report = now
	s.mu.Unlock()
	chans.Signal(s.reported)
	if now.IsRevoked {
		s.Release()
	}
}

// tellFollower passes on what is new in a report.
func tellFollower(f goworker.Follower, before, now *goworker.Report) {
	if now.HasBegun && !before.HasBegun {
		f.Begun()
	}
	if now.Progress != nil {
		f.Progressed(*now.Progress)
	}
	if now.IsExpired {
		f.Expired()
	}
}

// Report implements [goworker.Slot].
func (s *remoteSlot) Report() goworker.Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.report
}

// Await implements [goworker.Slot].
func (s *remoteSlot) Await(ctx context.Context) error {
	s.mu.Lock()
	hasAttempt := s.order.Attempt != nil
	s.mu.Unlock()
	return s.await(ctx, func(now goworker.Report) bool { return now.IsGranted && now.IsBound == hasAttempt })
}

// AwaitReturn implements [goworker.Slot].
func (s *remoteSlot) AwaitReturn(ctx context.Context) bool {
	s.change(func() { s.order.Revoke, s.order.IsOverdue = true, true })
	_ = s.await(ctx, func(now goworker.Report) bool { return now.HasEnded }) // The last report tells.
	last := s.Report()
	return last.HasEnded || last.IsRevoked
}

// Finish implements [goworker.Slot]. The end of the call may have overtaken the last report, so it waits for that, or for
// the end of the link to the actor's node.
func (s *remoteSlot) Finish(ctx context.Context) goworker.Report {
	s.change(func() { s.isClosed = true })
	_ = s.await(ctx, func(now goworker.Report) bool { return now.HasEnded }) // Without an end, there are no facts.
	return s.Report()
}

// await waits for a report that isWanted accepts. The error is the cause of ctx, or else a refusal that may pass.
func (s *remoteSlot) await(ctx context.Context, isWanted func(goworker.Report) bool) error {
	for {
		switch r := s.Report(); {
		case r.IsRevoked:
			return goworker.ErrRevoked
		case isWanted(r):
			return nil
		}
		select {
		case <-s.reported:
		case <-s.done:
			return fmt.Errorf("%w: the node of the actor has no slot for the run: %v", cluster.ErrBusy, s.err) //nolint:errorlint // Nothing has run, whatever it is.
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// change calls f under the lock, and has the order sent.
func (s *remoteSlot) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	chans.Signal(s.ordered)
}

// Bind implements [goworker.Slot].
func (s *remoteSlot) Bind(a *goworker.Attempt, f goworker.Follower) {
	s.change(func() {
		s.isUsed = true
		s.order.Attempt, s.follower = a, f
	})
}

// extend lets the handler go on for so long from now.
func (s *remoteSlot) extend(left time.Duration) {
	s.change(func() { s.leaseEnd = time.Now().Add(left) })
}

// Revoke implements [goworker.Slot].
func (s *remoteSlot) Revoke() { s.change(func() { s.order.Revoke = true }) }

// Use keeps Release from closing s.
func (s *remoteSlot) Use(identity.UUID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isUsed = true
}

// Release closes s, unless a run uses it.
func (s *remoteSlot) Release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isUsed {
		s.isClosed = true
		chans.Signal(s.ordered)
	}
}
