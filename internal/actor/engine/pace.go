package engine

import (
	"sync"
	"time"
)

// A Pace limits how many terms end at a time, so that their cleanup does not overload what they share, such as a database.
//
// A term gets its permit before its gate closes, and serves calls until then. If it waited with a shut gate, the terms that
// have the permits could not call it at their end, and each side would wait for the other.
//
// A nil Pace has no limit.
type Pace struct {
	limit int

	mu      sync.Mutex     // Guards what follows. It is locked before all other mutexes of the node.
	permits map[*Term]bool // The terms that are ending.
	queue   []queuedEnd    // The oldest first. A term has one for each reason to end: idleness, removal, drain and close.
}

// A queuedEnd is a call of [Pace.Add] that waits for a permit.
type queuedEnd struct {
	term  *Term
	begin func() bool
}

// NewPace returns a Pace with limit permits, or nil if limit is zero.
func NewPace(limit int) *Pace {
	if limit == 0 {
		return nil
	}
	return &Pace{limit: limit, permits: make(map[*Term]bool)}
}

// Add calls begin as soon as t has a permit, unless t is canceled by then. begin must not block, and reports whether it
// has started the end of t. If so, t keeps the permit until [Pace.Done].
func (p *Pace) Add(t *Term, begin func() bool) {
	if p == nil {
		begin()
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hasPermitFor(t) {
		p.start(t, begin)
		return
	}
	p.queue = append(p.queue, queuedEnd{t, begin})
}

// Try calls begin only if t can have a permit now, and reports whether the end of t has started.
func (p *Pace) Try(t *Term, begin func() bool) bool {
	if p == nil {
		return begin()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.hasPermitFor(t) && p.start(t, begin)
}

// Done passes the permit of t on, if it has one. The owner of t calls it after [Term.End]. So a goroutine that was
// abandoned keeps the name, but not the permit.
func (p *Pace) Done(t *Term) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.permits, t)
	for len(p.queue) > 0 && len(p.permits) < p.limit {
		next := p.queue[0]
		p.queue[0], p.queue = queuedEnd{}, p.queue[1:]
		p.start(next.term, next.begin)
	}
}

// hasPermitFor reports whether t has a permit, or one is free. p.mu is held.
func (p *Pace) hasPermitFor(t *Term) bool { return p.permits[t] || len(p.permits) < p.limit }

// start gives t a permit if begin starts its end. A canceled term gets none, because its Done may be past. p.mu is held.
func (p *Pace) start(t *Term, begin func() bool) bool {
	if t.ctx.Err() != nil || !begin() {
		return false
	}
	p.permits[t] = true
	return true
}

// isIdle reports whether no term has a permit, and thus none waits for one.
func (p *Pace) isIdle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.permits) == 0
}

// pace returns the Pace at which t ends, or nil. t may be nil.
func (t *Term) pace() *Pace {
	if t == nil {
		return nil
	}
	if owner := t.Owner(); owner != nil {
		return owner.Pace()
	}
	return nil
}

// EndAtPace calls end when the term has got a permit from its [Pace], and its calls have finished. If the node has closed
// by the time of the permit, the term is canceled instead. EndAtPace does not wait.
func (t *Term) EndAtPace(end func()) { t.endAtPace(false, end) }

func (t *Term) endAtPace(isDrain bool, end func()) {
	p := t.pace()
	if p == nil {
		t.endAfterCalls(isDrain, t.fullGrace, end)
		return
	}
	queued := time.Now()
	p.Add(t, func() bool {
		if t.node.closed.Load() {
			t.cancel(t.node.closeCause())
		} else {
			t.endAfterCalls(isDrain, func() time.Duration { return t.taskGraceLeft(queued) }, end)
		}
		return true
	})
}

// taskGraceLeft returns how much longer the open tasks of t may run. Their time since queued counts toward their
// CancelGrace. Otherwise every term with an endless stream would hold its permit for that long.
func (t *Term) taskGraceLeft(queued time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	used := time.Since(queued)
	for _, a := range t.actors {
		a.mu.Lock()
		for s := range a.tasks.All() {
			if trail := s.Trail(); trail.Task {
				used = min(used, time.Since(trail.Born))
			}
		}
		a.mu.Unlock()
	}
	return t.node.Cfg.CancelGrace - used
}

// drainPaced drains the terms that have a Pace, and returns the others. Those with running calls come last, because a term
// holds its permit while it waits for them.
func drainPaced(terms []*Term) (others []*Term) {
	var busy []*Term
	for _, t := range terms {
		switch {
		case t.pace() == nil:
			others = append(others, t)
		case t.hasCalls():
			busy = append(busy, t)
		default:
			t.Drain()
		}
	}
	for _, t := range busy {
		t.Drain()
	}
	return others
}
