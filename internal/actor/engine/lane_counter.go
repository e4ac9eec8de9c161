package engine

import (
	"context"

	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// A counter implements [goworker.Counter].
type counter struct {
	table   *SlotTable
	actor   *Actor
	lane    *lane
	taking  context.Context
	granted chan struct{}

	// The mutex of table guards these. The counter is in line while it has less than it wants.
	has, wants int
}

// OpenCounter returns a counter for the lane of an endpoint of a, or nil if there is no such lane. a may be nil. granted is
// signaled for each new place. No handler begins in its slots once taking is done. The caller must close it.
func (t *SlotTable) OpenCounter(taking context.Context, a *Actor, endpoint string, granted chan struct{}) goworker.Counter {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.join(a, endpoint)
	if l == nil {
		return nil
	}
	return &counter{table: t, actor: a, lane: l, taking: taking, granted: granted}
}

func (c *counter) grant() (wantsMore bool) {
	c.has++
	chans.Signal(c.granted)
	return c.has < c.wants
}

// Want implements [goworker.Counter].
func (c *counter) Want(places int) {
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	wasInLine := c.has < c.wants
	c.wants = max(0, places)
	if surplus := c.has - c.wants; surplus >= 0 {
		c.has = c.wants
		c.lane.stepOut(c)
		c.lane.free(surplus)
	} else if !wasInLine {
		c.lane.lineUp(c)
	}
}

// Take implements [goworker.Counter].
func (c *counter) Take() (goworker.Slot, error) {
	t := c.table
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.isStopping(c.taking) || c.actor.IsCanceled():
		return nil, goworker.ErrRevoked
	case c.has == 0:
		return nil, nil
	}
	if err := t.count(); err != nil {
		return nil, err
	}
	c.has, c.wants = c.has-1, c.wants-1
	c.lane.users++
	s := t.newLocal(c.taking, c.actor)
	s.lane, s.report.IsGranted = c.lane, true
	return localSlot{s}, nil
}

// Close implements [goworker.Counter].
func (c *counter) Close() {
	c.Want(0)
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	c.table.part(c.lane)
}
