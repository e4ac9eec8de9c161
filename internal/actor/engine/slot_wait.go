package engine

import (
	"context"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// A RunWait is the wait of a handler for a run that needs the handler's own lane or mailbox. The handler does not give
// up its slot meanwhile: older runs would take it first, so that any number of handlers could begin and wait.
type RunWait struct {
	Actor    identity.ActorID           // That of the handler.
	Run      identity.UUID              // The run that it waits for.
	IsQueued func(context.Context) bool // Asks the servers whether Run is still in the queue.

	slot *Slot // The slot of the handler, and its lane. Both are nil if it holds the mailbox.
	lane *lane
	box  *mailbox.Box
	turn *mailbox.Turn
}

// BeginWait reports whether the handler in ctx holds what a run of its actor's endpoint needs. If so, it records w, and
// the caller must call EndWait.
func (t *SlotTable) BeginWait(ctx context.Context, w *RunWait, endpoint string) bool {
	var e *driver.Endpoint
	a := t.node.Actor(w.Actor.UUID)
	if a != nil {
		e = a.endpoint(endpoint)
	}
	if e == nil {
		return false
	}
	if turn := mailbox.Chain(ctx); turn.Holds(e.Mailbox) {
		w.box, w.turn = e.Mailbox, turn
		return true
	}
	own := attempt.Of(ctx)
	if own == nil {
		return false
	}
	key, _ := a.laneKeyOf(e)
	t.mu.Lock()
	defer t.mu.Unlock()
	s, l := t.claimed[own.Run], t.lanes[key]
	if s == nil || l == nil || s.lane != l {
		return false
	}
	w.slot, w.lane = s, l
	l.waits = append(l.waits, w)
	return true
}

// EndWait undoes BeginWait.
func (t *SlotTable) EndWait(w *RunWait) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l := w.lane; l != nil {
		l.waits = slices.DeleteFunc(l.waits, func(other *RunWait) bool { return other == w })
	}
}

// Blocked reports whether waits hold all of the lane or mailbox of w. Only the newest of them gets true, because the
// end of one frees a slot. The actor can then go on only if a run of unseen, which are not on this node, leaves the queue.
func (t *SlotTable) Blocked(w *RunWait) (unseen []*RunWait, isBlocked bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := w.lane
	if l == nil {
		if s := t.claimed[w.Run]; s != nil {
			return nil, !s.report.HasBegun && w.turn.Holds(w.box)
		}
		return []*RunWait{w}, w.turn.Holds(w.box)
	}
	var live []*RunWait
	var newest *RunWait
	isWaiting := make(map[*Slot]bool)
	for _, other := range l.waits {
		if other.slot.lane == l { // Otherwise the wait has outlasted its handler.
			isWaiting[other.slot] = true
			live, newest = append(live, other), other
		}
	}
	for _, other := range live {
		if !isWaiting[t.claimed[other.Run]] { // Rather refuse this wait than one for a run that has begun.
			unseen, newest = append(unseen, other), other
		}
	}
	return unseen, newest == w && len(isWaiting) == l.size
}
