package process

import (
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

const (
	// farAway is the distance from which a deadline may stand in for those of the next jobs.
	farAway = 10 * time.Minute
	// standsFor is how long it does that, and how much later theirs may be.
	standsFor = 200 * time.Millisecond
)

// A loneDeadline is the deadline of a worker that has one job at a time. Waking the shim costs more than a short job does.
// So the shim keeps a far deadline for a moment, in place of the slightly later ones that follow.
type loneDeadline struct {
	mu           sync.Mutex  // Guards what follows. It is locked before Tree.ordering.
	timer        *time.Timer // Nil unless a deadline stands in.
	sent, wanted jobDeadline
}

// A jobDeadline is zero if there is none.
type jobDeadline struct {
	id uint64
	at Instant
}

// AddLoneDeadline is a cheaper [Tree.AddDeadline] for a worker that has one job at a time. It must be called for each job,
// with zero for one that has no deadline. If this process freezes within a fifth of a second, a deadline that is more than
// ten minutes away may end the tree that much too early, or although its job has ended.
func (t *Tree) AddLoneDeadline(id uint64, at Instant) error {
	d := jobDeadline{id, at}
	if t.standIn(d) {
		return nil
	}
	t.sendLone()
	if at == 0 {
		return nil
	}
	if err := t.AddDeadline(id, at); err != nil || !isFar(at) {
		return err
	}
	t.lone.mu.Lock()
	defer t.lone.mu.Unlock()
	t.lone.sent, t.lone.wanted = d, d
	t.lone.timer = time.AfterFunc(standsFor, t.sendLone)
	return nil
}

func isFar(at Instant) bool { return at.Sub(Now()) > farAway }

// standIn lets the deadline that the shim has stand in for d, and reports whether it can. sendLone sends d later.
func (t *Tree) standIn(d jobDeadline) bool {
	l := &t.lone
	l.mu.Lock()
	defer l.mu.Unlock()
	isSoonAfterSent := d.at >= l.sent.at && d.at.Sub(l.sent.at) <= standsFor
	if l.timer == nil || !isSoonAfterSent || !isFar(d.at) {
		return false
	}
	l.wanted = d
	return true
}

// removeLone removes the deadline with that id if one stands in for it, and reports whether it has. sendLone tells the
// shim later.
func (t *Tree) removeLone(id uint64) bool {
	l := &t.lone
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer == nil || l.wanted.id != id {
		return false
	}
	l.wanted = jobDeadline{}
	return true
}

// sendLone replaces a deadline that stands in by the true one.
func (t *Tree) sendLone() {
	l := &t.lone
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer == nil {
		return
	}
	l.timer.Stop()
	l.timer = nil
	if l.wanted != l.sent {
		t.order(shim.DeadlineOrder{Kind: shim.Replace, ID: l.wanted.id, At: int64(l.wanted.at)}.Encode()...)
	}
}
