package entity

import (
	"cmp"
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// A sequencer keeps the calls of one owner on one node to one name in order while its actor starts or moves.
// It does no I/O.
//
// Each call searches for the actor by itself, so each has its own errors and deadline. But it is sent only after all
// older ones. Calls that are on their way to an earlier actor may come back refused, so they are waited for, too. While
// no call has to wait, none waits for another.
type sequencer struct {
	users   int              // The calls that have not returned.
	waiting []*orderedCall   // Those that have waited and are not sent yet, the oldest first.
	actor   identity.ActorID // Where the latest call went.
	epoch   uint64           // How often that has changed.
	flying  int              // How many calls to that actor have not returned.
}

// An orderedCall is the state of one call in a sequencer.
type orderedCall struct {
	number     uint64           // Older calls have lower ones.
	found      identity.ActorID // The actor that it has found, or zero while it searches.
	epoch      uint64           // That of the sequencer when it began to search, or when it was released.
	isReleased bool             // It may be sent to found.
	wake       chan struct{}    // Gets a token when it is released. Its user makes it.
}

// pass releases c, which has found its actor at once, unless it has to wait for others.
func (q *sequencer) pass(c *orderedCall, found identity.ActorID) bool {
	if len(q.waiting) > 0 || q.flying > 0 && !q.actor.Equal(found) {
		return false
	}
	c.found = found
	q.release(c)
	return true
}

// search makes later calls wait for c, which begins to search for the actor. If c has been sent, it was refused. search
// returns the call that is released as a result, or nil; so do the other methods.
func (q *sequencer) search(c *orderedCall) *orderedCall {
	q.land(c)
	if at, isThere := q.find(c); !isThere {
		q.waiting = slices.Insert(q.waiting, at, c)
	}
	c.found, c.epoch = identity.ActorID{}, q.epoch
	return q.next()
}

// ready records the result of a search.
func (q *sequencer) ready(c *orderedCall, found identity.ActorID) *orderedCall {
	c.found = found
	return q.next()
}

// insist releases c if it is the oldest, although calls to an earlier actor have not returned. They may be running.
func (q *sequencer) insist(c *orderedCall) {
	if !c.isReleased && q.waiting[0] == c {
		q.release(c)
	}
}

// sent records that a released call is on its way.
func (q *sequencer) sent(c *orderedCall) *orderedCall {
	if !c.isReleased {
		return nil
	}
	q.remove(c)
	return q.next()
}

// leave records that c has returned.
func (q *sequencer) leave(c *orderedCall) *orderedCall {
	q.land(c)
	q.remove(c)
	return q.next()
}

// next releases the oldest call if it may be sent.
func (q *sequencer) next() *orderedCall {
	if len(q.waiting) == 0 {
		return nil
	}
	c := q.waiting[0]
	if c.isReleased || c.found.IsZero() {
		return nil
	}
	if c.epoch != q.epoch && q.flying > 0 { // An older call has found an actor meanwhile, and has not been refused.
		c.found = q.actor
	}
	if q.flying > 0 && !q.actor.Equal(c.found) {
		return nil
	}
	q.release(c)
	return c
}

// release lets c be sent, and counts it as flying. If c goes to another actor, the calls to the earlier one no longer
// count.
func (q *sequencer) release(c *orderedCall) {
	if !q.actor.Equal(c.found) {
		q.actor = c.found
		q.epoch++
		q.flying = 0
	}
	c.isReleased, c.epoch = true, q.epoch
	q.flying++
}

// land records that c is no longer flying, because it has returned or was refused. It does nothing unless c was
// released.
func (q *sequencer) land(c *orderedCall) {
	if c.isReleased && c.epoch == q.epoch {
		q.flying--
	}
	c.isReleased = false
}

func (q *sequencer) remove(c *orderedCall) {
	switch at, isThere := q.find(c); {
	case isThere && at == 0: // This is the usual case, and needs no copy.
		q.waiting[0], q.waiting = nil, q.waiting[1:]
	case isThere:
		q.waiting = slices.Delete(q.waiting, at, at+1)
	}
}

func (q *sequencer) find(c *orderedCall) (at int, isThere bool) {
	return slices.BinarySearchFunc(q.waiting, c, func(a, b *orderedCall) int { return cmp.Compare(a.number, b.number) })
}
