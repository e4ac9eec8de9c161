package entity

import (
	"cmp"
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// A line keeps the calls of one owner on one node to one name in order while its actor starts or moves. It does no I/O.
//
// Each call searches for the actor by itself, so each has its own errors and deadline. But it is sent only after all
// older ones. Calls that are on their way to an earlier actor may come back refused, so they are waited for, too. While
// no call has to wait, none waits for another.
type line struct {
	users   int              // The calls that have not returned.
	waiting []*ticket        // Those that have waited and are not sent yet, the oldest first.
	actor   identity.ActorID // Where the latest call went.
	epoch   uint64           // How often that has changed.
	flying  int              // How many calls to that actor have not returned.
}

// A ticket is the state of one call in a line.
type ticket struct {
	number   uint64           // Older calls have lower ones.
	found    identity.ActorID // The actor that it has found, or zero while it searches.
	epoch    uint64           // That of the line when it began to search, or when it was called.
	isCalled bool             // It may be sent to found.
	wake     chan struct{}    // Gets a token when it is called. Its user makes it.
}

// pass calls t, which has found its actor at once, unless it has to wait for others.
func (l *line) pass(t *ticket, found identity.ActorID) bool {
	if len(l.waiting) > 0 || l.flying > 0 && !l.actor.Equal(found) {
		return false
	}
	t.found = found
	l.call(t)
	return true
}

// search makes later calls wait for t, which begins to search for the actor. If t has been sent, it was refused. search
// returns the ticket that is called as a result, or nil; so do the other methods.
func (l *line) search(t *ticket) *ticket {
	l.land(t)
	if at, isThere := l.find(t); !isThere {
		l.waiting = slices.Insert(l.waiting, at, t)
	}
	t.found, t.epoch = identity.ActorID{}, l.epoch
	return l.next()
}

// ready records the result of a search.
func (l *line) ready(t *ticket, found identity.ActorID) *ticket {
	t.found = found
	return l.next()
}

// insist calls t if it is the oldest, although calls to an earlier actor have not returned. They may be running.
func (l *line) insist(t *ticket) {
	if !t.isCalled && l.waiting[0] == t {
		l.call(t)
	}
}

// sent records that a ticket that was called is on its way.
func (l *line) sent(t *ticket) *ticket {
	if !t.isCalled {
		return nil
	}
	l.remove(t)
	return l.next()
}

// leave records that the call of t has returned.
func (l *line) leave(t *ticket) *ticket {
	l.land(t)
	l.remove(t)
	return l.next()
}

// next calls the oldest ticket if it may be sent.
func (l *line) next() *ticket {
	if len(l.waiting) == 0 {
		return nil
	}
	t := l.waiting[0]
	if t.isCalled || t.found.IsZero() {
		return nil
	}
	if t.epoch != l.epoch && l.flying > 0 { // An older call has found an actor meanwhile, and has not been refused.
		t.found = l.actor
	}
	if l.flying > 0 && !l.actor.Equal(t.found) {
		return nil
	}
	l.call(t)
	return t
}

func (l *line) call(t *ticket) {
	if !l.actor.Equal(t.found) {
		l.actor = t.found
		l.epoch++
		l.flying = 0
	}
	t.isCalled, t.epoch = true, l.epoch
	l.flying++
}

// land undoes call, if t has been called.
func (l *line) land(t *ticket) {
	if t.isCalled && t.epoch == l.epoch {
		l.flying--
	}
	t.isCalled = false
}

func (l *line) remove(t *ticket) {
	switch at, isThere := l.find(t); {
	case isThere && at == 0: // This is the usual place, and needs no copy.
		l.waiting[0], l.waiting = nil, l.waiting[1:]
	case isThere:
		l.waiting = slices.Delete(l.waiting, at, at+1)
	}
}

func (l *line) find(t *ticket) (at int, isThere bool) {
	return slices.BinarySearchFunc(l.waiting, t, func(a, b *ticket) int { return cmp.Compare(a.number, b.number) })
}
