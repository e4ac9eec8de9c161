package engine

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// A localSlot is a slot of the manager on this node. It implements [goworker.Slot]. Nothing serves it: it looks for a stop
// whenever it is about to go on, and watches for one only while it waits. Its manager enforces the lease alone.
type localSlot struct{ *Slot }

// OpenLocal is [SlotTable.Open] for the manager on this node. No handler begins in the slot once taking is done.
func (t *SlotTable) OpenLocal(taking context.Context, a *Actor, endpoint string) (goworker.Slot, error) {
	s := t.newLocal(taking, a)
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.enter(s, endpoint); err != nil {
		return nil, err
	}
	if !s.report.IsGranted {
		s.changed = make(chan struct{}, 1)
	}
	return localSlot{s}, nil
}

func (t *SlotTable) newLocal(taking context.Context, a *Actor) *Slot {
	return &Slot{table: t, key: callKey{actor: a, manager: t.node.ID.Node.UUID}, taking: taking}
}

// isStopping reports whether the node or its manager begins no more runs.
func (t *SlotTable) isStopping(taking context.Context) bool {
	return taking.Err() != nil || t.node.IsDraining() || t.node.IsClosed()
}

// noticeStop revokes a local slot whose manager, node or actor stops. The lock is held.
func (s *Slot) noticeStop() {
	if s.taking == nil {
		return
	}
	if s.table.isStopping(s.taking) || s.lane != nil && s.key.actor.IsCanceled() {
		s.revoke()
	}
}

// watchForStop revokes a local slot at a stop, because its call may wait in a mailbox. That notices the end of the actor by
// itself. The lock is held.
func (s *Slot) watchForStop() {
	if s.isClosed {
		return
	}
	revoke := localSlot{s}.Revoke
	unwatchManager, unwatchNode := context.AfterFunc(s.taking, revoke), s.table.node.OnDrain(revoke)
	s.unwatch = func() {
		unwatchManager()
		unwatchNode()
	}
}

// Use implements [goworker.Slot].
func (s localSlot) Use(identity.UUID) { s.change(func() { s.isUsed = true }) }

// Release implements [goworker.Slot].
func (s localSlot) Release() {
	s.change(func() {
		if !s.isUsed {
			s.close()
		}
	})
}

// Bind implements [goworker.Slot].
func (s localSlot) Bind(a *goworker.Attempt, f goworker.Follower) {
	s.change(func() {
		if !s.isClosed {
			s.isUsed, s.follower = true, f
			s.bind(a)
		}
	})
}

// Await implements [goworker.Slot].
func (s localSlot) Await(ctx context.Context) error {
	n := s.table.node
	for {
		s.table.mu.Lock()
		s.noticeStop()
		now := s.report
		s.table.mu.Unlock()
		switch {
		case now.IsRevoked:
			return goworker.ErrRevoked
		case now.IsGranted:
			return nil
		}
		select {
		case <-s.changed:
			continue
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.taking.Done():
		case <-n.notDraining.Done():
		case <-n.monitor.closed:
		case <-s.key.actor.Canceled():
		}
		s.Revoke()
	}
}

// Revoke implements [goworker.Slot].
func (s localSlot) Revoke() { s.change(s.revoke) }

// AwaitReturn implements [goworker.Slot].
func (s localSlot) AwaitReturn(ctx context.Context) bool {
	s.reportStop()
	changed := make(chan struct{}, 1)
	s.change(func() {
		s.changed = changed
		s.revoke()
	})
	for {
		if now := s.Report(); now.HasEnded || !now.HasBegun {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// Finish implements [goworker.Slot].
func (s localSlot) Finish(context.Context) goworker.Report {
	s.Close()
	return s.Report()
}
