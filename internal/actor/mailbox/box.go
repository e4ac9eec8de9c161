// Package mailbox lets the work of an actor run one at a time, in the order of arrival.
//
// A [Box] is a queue of turns, of which the first runs. The goroutine that receives a call makes a [Turn] and calls
// [Turn.Join], which never blocks. That fixes the order, although each call then waits in [Turn.Run] on a goroutine of
// its own.
//
// A turn is also the ctx of its work, so calls that are made in that ctx know which turns wait for them. This chain
// travels with each call; see chain.go. A call that finds the holder of a box in its chain would wait for itself.
package mailbox

import (
	"cmp"
	"container/list"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
)

// The limits of a Box that has none of its own.
const (
	// Limit (go): Calls that wait in a mailbox: {}, each for {defaultTimeout}. The call is refused with `ErrBusy`.
	// Setting: `Mailbox.Size`, `Mailbox.Timeout`.
	defaultSize    = 10_000
	defaultTimeout = 10 * time.Second
)

// A Box gives out turns. Its zero value is ready.
type Box struct {
	mu      sync.Mutex // Guards what follows. Nothing waits, and no other lock is taken, while holding it.
	size    int
	timeout time.Duration
	holder  *Turn  // nil only if the queue is empty.
	queue   *queue // nil while no turn waits, as in most boxes.
	broken  error  // Why no turn begins since a panic, or nil.
	users   []User
	pause   *pause // Usually nil.
}

// A queue has the turns that wait in a box.
type queue struct {
	turns list.List   // Of *Turn, the oldest first.
	timer *time.Timer // Refuses the oldest turns when they are overdue.
}

// len returns how many turns wait. q may be nil.
func (q *queue) len() int {
	if q == nil {
		return 0
	}
	return q.turns.Len()
}

// A User is an actor whose endpoints take turns in a box.
type User interface {
	IsCanceled() bool
	Fail(p *fault.Panic) // Ends the actor after a panic in a turn.
}

// A waiter is the state of a turn that did not begin at once. The mutex of its box guards it.
type waiter struct {
	element  *list.Element // nil once the turn has left the queue.
	since    time.Time
	deadline time.Time
	refusal  error         // Why the turn will not begin.
	wake     chan struct{} // Has room for one token.
}

// SetLimits sets how many turns may wait, and for how long. Zero stands for the default.
func (b *Box) SetLimits(size int, timeout time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.size, b.timeout = size, timeout
}

// Waiting returns how many turns wait.
func (b *Box) Waiting() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.queue.len()
}

// WaitingSince returns since when the oldest turn waits, or the zero time.
func (b *Box) WaitingSince() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	for t := range b.waiting {
		return t.waiter.since
	}
	return time.Time{}
}

// Check returns an error if a limit is negative. b may be nil.
func (b *Box) Check() error {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.size < 0 || b.timeout < 0 {
		return fmt.Errorf("%w: mailbox of Size %d and Timeout %v: neither may be negative", fault.ErrMisuse, b.size, b.timeout)
	}
	return nil
}

// Bind makes a panic in a turn end u, until that is canceled. A broken box gives out turns again, because a restarted
// actor may have the endpoints of its predecessor. A repeated call with the same u does nothing.
func (b *Box) Bind(u User) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.broken = nil
	b.users = slices.DeleteFunc(b.users, func(old User) bool { return old == u || old.IsCanceled() })
	b.users = append(b.users, u)
}

// UserFor returns the user who owns what asker leaves in b, such as a timer. That is asker, unless b serves only others
// and one of them lives. asker may be nil, and so is the result if b has never had a user.
func (b *Box) UserFor(asker User) User {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.users) == 0 || slices.Contains(b.users, asker) {
		return asker
	}
	if i := slices.IndexFunc(b.users, func(u User) bool { return !u.IsCanceled() }); i >= 0 {
		return b.users[i]
	}
	return cmp.Or(asker, b.users[0])
}

// join gives t the turn, puts it into the queue, or refuses it.
func (b *Box) join(t *Turn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.broken == nil && (b.holder == nil || b.pause.isFreeFor(b.holder, t)) {
		b.holder = t
		return
	}
	t.waiter = &waiter{refusal: b.refusal(t)}
	if t.waiter.refusal != nil {
		return
	}
	timeout := cmp.Or(b.timeout, defaultTimeout)
	now := time.Now()
	if b.queue == nil {
		b.queue = &queue{timer: time.AfterFunc(timeout, b.expire)}
	}
	*t.waiter = waiter{element: b.queue.turns.PushBack(t), since: now, deadline: now.Add(timeout), wake: make(chan struct{}, 1)}
}

// refusal returns why t may not wait, or nil. b.mu is held.
func (b *Box) refusal(t *Turn) error {
	if b.broken != nil {
		return b.broken
	}
	if cycle := t.cycle(b.holder); cycle != "" { // Callers recognize this refusal by its text.
		return fmt.Errorf("%w: deadlock: the call would wait for itself: %s", fault.ErrMisuse, cycle)
	}
	if size := cmp.Or(b.size, defaultSize); b.queue.len() >= size {
		return fmt.Errorf("%w: the mailbox is full, %d wait: %s", fault.ErrBusy, size, b.holder.asHolder())
	}
	return nil
}

// expire refuses the turns that have waited for too long.
func (b *Box) expire() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.queue.len() > 0 {
		t := b.oldest()
		if b.pause != nil { // The actor is not busy, and a refusal would fail the call.
			b.postpone()
		}
		if left := time.Until(t.waiter.deadline); left > 0 {
			b.queue.timer.Reset(left)
			return
		}
		b.dequeue(t, fmt.Errorf("%w: no turn within %v: %s", fault.ErrBusy, cmp.Or(b.timeout, defaultTimeout), b.holder.asHolder()))
	}
}

// oldest returns the first turn of the queue, which must not be empty. b.mu is held.
func (b *Box) oldest() *Turn { return b.queue.turns.Front().Value.(*Turn) }

// dequeue takes t out of the queue and wakes it. refusal is nil if t begins. b.mu is held.
func (b *Box) dequeue(t *Turn, refusal error) {
	w := t.waiter
	b.queue.turns.Remove(w.element)
	w.element, w.refusal = nil, refusal
	w.signal()
	if b.queue.len() == 0 {
		b.queue.timer.Stop()
		b.queue = nil
	}
}

func (w *waiter) signal() {
	select {
	case w.wake <- struct{}{}:
	default: // The token is there already.
	}
}

// leave passes the turn on if t has it, and takes t out of the queue if it waits.
func (b *Box) leave(t *Turn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.holder == t && b.pause != nil:
		b.passOnInPause()
	case b.holder == t:
		b.holder = nil
		if b.queue.len() > 0 {
			b.holder = b.oldest()
			b.dequeue(b.holder, nil)
		}
	case t.waiter != nil && t.waiter.element != nil:
		b.dequeue(t, nil)
	}
}

// A brokenError refuses a turn after the panic of another. It does not wrap that panic, which is not the turn's own.
type brokenError struct{ value string }

func (e brokenError) Error() string { return "the mailbox is closed after a panic: " + e.value }

// Unwrap returns [fault.ErrClosed].
func (brokenError) Unwrap() error { return fault.ErrClosed }

// fail refuses all turns that wait or come later, and ends the actors of b.
func (b *Box) fail(p *fault.Panic) {
	b.mu.Lock()
	b.broken = brokenError{p.Value}
	for b.queue.len() > 0 {
		b.dequeue(b.oldest(), b.broken)
	}
	users := slices.Clone(b.users)
	b.mu.Unlock()
	for _, u := range users {
		u.Fail(p)
	}
}
