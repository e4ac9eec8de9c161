package transport

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// These limit how far a reordered message falls behind.
const (
	reorderDepth   = 3                     // the most messages that overtake it
	reorderTimeout = 50 * time.Millisecond // how long it waits for them
)

// A memoryPath carries messages from one bus to another and applies a Fault to them. A timer delivers delayed
// messages. The timer counts as a reader of the receiving bus, so that its Close waits for it.
type memoryPath struct {
	to     *MemoryBus
	counts *faultCounts

	mu        sync.Mutex // guards all below; held while messages are queued at subscriptions
	random    *rand.Rand
	fault     Fault
	cut       bool
	inOrder   []heldMessage // messages that keep their order, by time of arrival
	reordered []heldMessage // messages that wait to be overtaken, in the order of publishing
	bytes     int           // the size of both lists, which are limited like a subscription
	last      time.Time     // when the newest message of inOrder arrives
	timer     *time.Timer
	next      time.Time // when timer fires, if there is one
}

// A heldMessage is a message in flight on a memoryPath.
type heldMessage struct {
	to     *subscription
	msg    message
	due    time.Time // when it arrives; for a reordered one, if too few overtake it
	behind int       // how many messages must still overtake it
}

// A decision says what happens to a message. copies describes the message itself and its duplicate.
type decision struct {
	drop, duplicate bool
	copies          [2]struct {
		behind int
		delay  time.Duration
	}
}

// decide picks the faults for the next message. It always draws the same amount of random numbers, so that a
// decision does not depend on which Fault was set before.
func (p *memoryPath) decide() (f decision) {
	f.drop = p.random.Float64() < p.fault.Drop
	f.duplicate = p.random.Float64() < p.fault.Duplicate
	for i := range f.copies {
		reorder := p.random.Float64()
		behind := p.random.IntN(reorderDepth)
		jitter := p.random.Float64()
		if reorder < p.fault.Reorder {
			f.copies[i].behind = 1 + behind
		}
		f.copies[i].delay = max(0, p.fault.Delay) + time.Duration(jitter*float64(max(0, p.fault.Jitter)))
	}
	return f
}

// send applies the fault to a copy of msg, and delivers all messages that are due.
func (p *memoryPath) send(to *subscription, msg message) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cut {
		p.counts.lost.Add(1)
		return
	}
	if p.fault == (Fault{}) { // Without a fault, no earlier message is held back.
		to.push(msg)
		return
	}
	f := p.decide()
	if f.drop {
		p.counts.dropped.Add(1)
		return
	}
	now := time.Now()
	overtaken := p.overtake()         // Before hold, so that the new message does not overtake itself.
	msg.data = slices.Clone(msg.data) // The publisher may reuse its buffer while the message is held.
	p.hold(heldMessage{to, msg, now.Add(f.copies[0].delay), f.copies[0].behind}, now)
	if f.duplicate {
		p.counts.duplicated.Add(1)
		p.hold(heldMessage{to, msg, now.Add(f.copies[1].delay), f.copies[1].behind}, now)
	}
	for _, u := range overtaken { // They go behind the message that has overtaken them.
		p.enqueue(u)
	}
	p.deliver(now)
}

// hold adds a message to inOrder or to reordered. It drops the message if the path is full. A message that is to be
// overtaken waits for that up to reorderTimeout beyond its delay.
func (p *memoryPath) hold(u heldMessage, now time.Time) {
	if len(p.inOrder)+len(p.reordered) >= maxMessages || p.bytes+u.msg.size() > maxBytes {
		p.to.dropped.Add(1)
		return
	}
	p.bytes += u.msg.size()
	if u.due.After(now) {
		p.counts.delayed.Add(1)
	}
	if u.behind > 0 {
		p.counts.reordered.Add(1)
		u.due = u.due.Add(reorderTimeout)
		p.reordered = append(p.reordered, u)
		return
	}
	p.enqueue(u)
}

// enqueue appends a message to inOrder, and delays it if it would arrive before its predecessor.
func (p *memoryPath) enqueue(u heldMessage) {
	if u.due.Before(p.last) {
		u.due = p.last
	}
	p.last = u.due
	p.inOrder = append(p.inOrder, u)
}

// overtake counts a new message as overtaking all reordered ones. It removes and returns those that have now
// been overtaken often enough.
func (p *memoryPath) overtake() (done []heldMessage) {
	left := p.reordered[:0]
	for _, u := range p.reordered {
		if u.behind--; u.behind > 0 {
			left = append(left, u)
			continue
		}
		u.due = u.due.Add(-reorderTimeout) // It need not wait any longer, so take back what hold has added.
		done = append(done, u)
	}
	clear(p.reordered[len(left):])
	p.reordered = left
	return done
}

// deliver passes all messages that are due to their subscriptions, and sets the timer for the rest.
func (p *memoryPath) deliver(now time.Time) {
	for len(p.inOrder) > 0 && !p.inOrder[0].due.After(now) {
		p.arrive(p.inOrder[0])
		p.inOrder[0] = heldMessage{}
		p.inOrder = p.inOrder[1:]
	}
	p.reordered = slices.DeleteFunc(p.reordered, func(u heldMessage) bool {
		if u.due.After(now) {
			return false
		}
		p.arrive(u)
		return true
	})
	p.arm(now)
}

// arrive passes u to its subscription. The caller holds p.mu, and removes u from its list.
func (p *memoryPath) arrive(u heldMessage) {
	p.bytes -= u.msg.size()
	u.to.push(u.msg)
}

// arm sets the timer to the next arrival, or stops it if no message is in flight. p.mu must be held.
func (p *memoryPath) arm(now time.Time) {
	var next time.Time
	if len(p.inOrder) > 0 {
		next = p.inOrder[0].due
	}
	for _, u := range p.reordered {
		if next.IsZero() || u.due.Before(next) {
			next = u.due
		}
	}
	if p.timer != nil && next.Equal(p.next) {
		return
	}
	if p.timer != nil && p.timer.Stop() { // Its function will not run, so release its count here.
		p.to.readers.Done()
	}
	p.timer, p.next = nil, next
	if next.IsZero() {
		return
	}
	p.to.readers.Add(1) // Add cannot race with Wait, because Close empties the path before it waits.
	p.timer = time.AfterFunc(next.Sub(now), func() {
		defer p.to.readers.Done()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.deliver(time.Now())
	})
}

// set changes the fault, and delivers all messages in flight at once.
func (p *memoryPath) set(f Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fault = f
	for _, u := range slices.Concat(p.inOrder, p.reordered) {
		p.arrive(u)
	}
	p.reset()
}

// setCut cuts or heals the path. A cut loses all messages in flight.
func (p *memoryPath) setCut(cut bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut = cut
	if cut {
		p.dropAllLocked()
	}
}

// dropAll discards the messages in flight and counts them as lost.
func (p *memoryPath) dropAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dropAllLocked()
}

// dropAllLocked discards the messages in flight and counts them as lost. p.mu must be held.
func (p *memoryPath) dropAllLocked() {
	p.counts.lost.Add(uint64(len(p.inOrder) + len(p.reordered)))
	p.reset()
}

// reset empties both lists and stops the timer.
func (p *memoryPath) reset() {
	p.inOrder = nil
	p.reordered = nil
	p.bytes = 0
	p.last = time.Time{}
	p.arm(time.Time{}) // With empty lists, arm does not use the time.
}

// isIdle reports whether p holds nothing.
func (p *memoryPath) isIdle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.inOrder)+len(p.reordered) == 0
}

// faulty returns what the path adds to faults.faulty: 1 if it is cut or has a fault, and otherwise 0.
func (p *memoryPath) faulty() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cut || p.fault != (Fault{}) {
		return 1
	}
	return 0
}
