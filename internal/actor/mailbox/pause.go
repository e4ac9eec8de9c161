package mailbox

import (
	"cmp"
	"context"
	"time"
)

// A pause is the state of a box whose holder has to wait before its work begins. The calls behind it keep their order,
// but the work that it waits for may pass. The holder of the box is the paused turn while no such work runs.
type pause struct {
	turn   *Turn
	token  uint64        // Calls pass if their chain has this tag. So do turns that are no calls.
	isOver bool          // Nothing passes any more.
	back   chan struct{} // Closed when the turn has the box again.
}

func (p *pause) lets(t *Turn) bool { return !p.isOver && (t.actor == nil || t.Includes(p.token)) }

// isFreeFor reports whether t may take the box from holder. p may be nil.
func (p *pause) isFreeFor(holder, t *Turn) bool { return p != nil && holder == p.turn && p.lets(t) }

// Pause lets turns that are no calls, and calls whose chain has the tag with that token, have the box until Resume. t has
// the turn. Pause returns false, and does nothing, if t has itself passed a paused turn. t may be nil, or have no box.
func (t *Turn) Pause(token uint64) bool {
	if t == nil || t.box == nil {
		return true
	}
	b := t.box
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.pause != nil {
		return false
	}
	b.pause = &pause{turn: t, token: token, back: make(chan struct{})}
	b.passOnInPause()
	return true
}

// Resume ends a pause, and waits until t has the turn again. After an error, the work of t must not begin.
func (t *Turn) Resume() error {
	if t == nil || t.box == nil {
		return nil
	}
	b := t.box
	b.mu.Lock()
	p := b.pause
	p.isOver = true
	if b.holder == t {
		close(p.back)
	}
	b.mu.Unlock()
	select {
	case <-p.back:
	case <-t.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pause = nil
	if b.holder != t {
		return context.Cause(t.Context)
	}
	return b.broken
}

// passOnInPause gives the box to the oldest turn that may pass, or else to the paused one. b.mu is held.
func (b *Box) passOnInPause() {
	for t := range b.waiting {
		if b.pause.lets(t) {
			b.holder = t
			b.dequeue(t, nil)
			return
		}
	}
	b.holder = b.pause.turn
	if b.pause.isOver {
		close(b.pause.back)
	}
}

// postpone lets the wait of all turns begin again. b.mu is held.
func (b *Box) postpone() {
	deadline := time.Now().Add(cmp.Or(b.timeout, defaultTimeout))
	for t := range b.waiting {
		t.waiter.deadline = deadline
	}
}

// waiting yields the turns of the queue, the oldest first. b.mu is held.
func (b *Box) waiting(yield func(*Turn) bool) {
	if b.queue == nil {
		return
	}
	for e := b.queue.turns.Front(); e != nil && yield(e.Value.(*Turn)); e = e.Next() {
	}
}
