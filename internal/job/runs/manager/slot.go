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

// A slot is the right to do one run at a Go actor; see package goworker. It implements [lend.Hold]. It is safe for
// concurrent use, and only await blocks.
type slot struct {
	ordered  chan struct{} // Signals that order or isClosed has changed.
	reported chan struct{} // Signals that report has changed. One goroutine at a time waits for it.
	done     chan struct{} // Closed when the stream has ended.
	err      error         // Why it has. It may be read after done is closed.

	local      goworker.LocalSlot // Nil unless the actor is on this node. There is no stream then.
	endLocal   func()             // Makes its Serve return.
	refreshing sync.Mutex         // Keeps its reports in order. It is locked before the manager's lock.

	mu       sync.Mutex // Guards what follows. Only the locks of local are taken while it is held.
	order    goworker.Order
	leaseEnd time.Time // Zero without a lease.
	isUsed   bool
	isClosed bool
	report   goworker.Report
	onReport func(before, now goworker.Report)
}

// openSlot asks for a slot at an endpoint of actor, and does not wait. The caller must close or release it. m.mu is
// not held.
func (m *Manager) openSlot(actor *cluster.Portal, endpoint string) *slot {
	s := &slot{ordered: make(chan struct{}, 1), reported: make(chan struct{}, 1), done: make(chan struct{})}
	ask := goworker.Ask{Actor: actor.ID().UUID, Endpoint: endpoint}
	if actor.ID().Node == m.node.ID().Node {
		s.openLocal(m, ask)
		return s
	}
	actor = actor.WithBuffer(cluster.Buffer{Size: 16, Overrun: cluster.OverrunBlocks})
	m.working.Go(func() {
		defer close(s.done)
		defer context.AfterFunc(m.taking, s.revoke)()
		_, s.err = slotTask.Open(m.left, actor, ask, s.converse)
	})
	return s
}

// openLocal connects s to an actor of this node. Its orders apply at once, and await reads its state directly, so a run
// with a free slot waits for no other goroutine.
func (s *slot) openLocal(m *Manager, ask goworker.Ask) {
	if s.local, s.err = m.node.Internal(door.Key{}).OpenSlot(ask); s.err != nil {
		close(s.done)
		return
	}
	var open context.Context
	open, s.endLocal = context.WithCancel(m.left)
	if m.taking.Err() != nil { // The run could begin before the goroutine below.
		s.revoke()
	}
	m.working.Go(func() {
		defer close(s.done)
		defer context.AfterFunc(m.taking, s.revoke)()
		s.err = s.local.Serve(open, func(goworker.Report) error {
			s.refresh()
			return nil
		})
		s.close()
		s.local.Close()
	})
}

// refresh receives the current report of a local slot, if that is new.
func (s *slot) refresh() {
	if s.local == nil {
		return
	}
	s.refreshing.Lock()
	defer s.refreshing.Unlock()
	if now := s.local.Report(); now != s.latest() {
		s.receive(now)
	}
}

// converse sends orders and receives reports, until the actor's node ends the stream.
func (s *slot) converse(ctx context.Context, c *slotStream, _ cluster.None) error {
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
func (s *slot) sendOrders(ctx context.Context, c *slotStream) {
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
func (s *slot) currentOrder() goworker.Order {
	order := s.order
	if !s.leaseEnd.IsZero() {
		order.Lease = max(1, time.Until(s.leaseEnd))
	}
	return order
}

// deliver passes on a change of the order or of isClosed. s.mu is held.
func (s *slot) deliver() {
	switch {
	case s.local == nil:
		chans.Signal(s.ordered)
	case s.isClosed:
		s.endLocal()
	default:
		s.local.Apply(s.currentOrder())
	}
}

// receive applies a report. It does so before await sees that, so that the last progress precedes the end of the run.
func (s *slot) receive(now goworker.Report) {
	s.mu.Lock()
	before, onReport := s.report, s.onReport
	s.mu.Unlock()
	if onReport != nil {
		onReport(before, now)
	}
	s.mu.Lock()
	s.report = now
	s.mu.Unlock()
	chans.Signal(s.reported)
	if now.IsRevoked {
		s.Release()
	}
}

func (s *slot) latest() goworker.Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.report
}

// await waits for a report that isWanted accepts. The error is the cause of ctx, or else a refusal that may pass.
func (s *slot) await(ctx context.Context, isWanted func(goworker.Report) bool) error {
	for {
		s.refresh()
		switch r := s.latest(); {
		case r.IsRevoked:
			return fmt.Errorf("%w: the actor or its node is stopping", cluster.ErrDraining)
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
func (s *slot) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	s.deliver()
}

// bind gives s to an attempt. onReport gets each later report.
func (s *slot) bind(a *goworker.Attempt, onReport func(before, now goworker.Report)) {
	s.change(func() {
		s.isUsed = true
		s.order.Attempt, s.onReport = a, onReport
	})
}

// extend lets the handler go on for so long from now.
func (s *slot) extend(left time.Duration) { s.change(func() { s.leaseEnd = time.Now().Add(left) }) }

// revoke has the actor refuse the run, unless it has begun.
func (s *slot) revoke() { s.change(func() { s.order.Revoke = true }) }

func (s *slot) close() { s.change(func() { s.isClosed = true }) }

// Use keeps Release from closing s.
func (s *slot) Use(identity.UUID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isUsed = true
}

// Release closes s, unless a run uses it.
func (s *slot) Release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isUsed {
		s.isClosed = true
		s.deliver()
	}
}
