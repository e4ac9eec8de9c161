package engine

import (
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A node may end a million entities that have nothing to do. Their events would cost more than the ends themselves, so
// such an end is only counted, unless it fails.

// isEntity reports whether a is the actor that has the name of an entity. It has been entered.
func (a *Actor) isEntity() bool {
	return a.term != nil && a.term.owner != nil && a.term.owner.Actor() == a
}

// postponeEvents reports whether c, which cancels a while it has no task, begins a routine end. If so, [Actor.RecordEnd]
// takes care of the events.
func (a *Actor) postponeEvents(c *fault.Canceled) bool {
	isByNode := c.Canceller == a.node.ID && c.Origin() == c
	if !isByNode || !a.isEntity() || !a.term.owner.IsRoutine(c.Cause) {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.isRoutine = !a.wasHeld
	return a.isRoutine
}

// noteHolds keeps the end of an entity from being routine if it interrupts work under KeepAlive. The cancel of the actor
// would be too late to look, because that work may have returned by then. t.mu must be held.
func (t *Term) noteHolds() {
	if t.gate.holds == 0 || t.owner == nil {
		return
	}
	a := t.owner.Actor()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.wasHeld = true
}

// RecordEnd follows the hooks of an entity. If its end began as routine, RecordEnd counts it, or records its events after
// a failure. The first entity that a drain or a close ends gets one event, so that the history shows that cancel.
func (a *Actor) RecordEnd(hasFailed bool) {
	a.mu.Lock()
	isRoutine := a.isRoutine
	a.mu.Unlock()
	n, c := a.node, a.cause.Load()
	if !isRoutine || c == nil {
		return
	}
	if hasFailed {
		n.Observer.RecordActor(a.ID, c, 0)
		n.Observer.Record(&journal.Event{Kind: journal.ActorGone, Actor: a.ID, Wave: c.Wave})
		return
	}
	n.Observer.Meter.EndedRoutinely(a.series)
	if IsOrderly(c.Cause) && !n.hasRecordedStop.Swap(true) {
		n.Observer.RecordActor(a.ID, c, 0)
	} else {
		n.Observer.LogActor(a.ID, c)
	}
}
