package chunks

import (
	"container/list"
	"errors"
	"fmt"
	"math"
	"slices"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/identity"
)

const (
	// small is the size of the largest value in the small class. Such a value waits only for others of the same
	// peer, because an ordinary message could have carried it, too.
	small = 1 << 20
	// maxAtOnce is how many small values a node receives from one peer at once, and how many larger ones
	// from all together. Half of these may be those of one peer.
	maxAtOnce = 8
	// maxWaiting limits the values that are announced and wait for room. Each side of a context sends one value
	// at a time, and by default a node has up to 100,000 sides.
	maxWaiting = 1 << 18
)

// A Source is the side of a context that sends a value.
type Source struct {
	Node, Context identity.UUID
	Side          actorcontext.Side
}

// Arrivals are the values that other nodes are sending to this one. The memory of those that are on
// their way is bounded: that of small ones for each peer, that of larger ones for all peers together. A
// value for which there is no room waits. Peers take turns, and the values of each keep their order.
type Arrivals struct {
	limit        int // The size of the largest value.
	peers        map[identity.UUID]*peer
	waiting      int // How many values wait.
	small, large class
}

// A peer is a node that sends values.
type peer struct {
	all          map[Source]*arrival // The value of each side; a side sends one at a time.
	small, large peerQueue           // Its values by class.
}

// A load is a number of values and their total size.
type load struct{ values, bytes int }

// hasRoom reports whether a value of that size may join l without exceeding most.
func (l load) hasRoom(size int, most load) bool {
	return l.values < most.values && l.bytes+size <= most.bytes
}

// A class holds the limits and the state of either the small or the large values.
type class struct {
	each, all load         // The limits for each peer, and for all peers together.
	taking    load         // What is in transit from all peers.
	turns     []*peerQueue // Queues whose first value fits their peer's limit, in turn.
}

// A peerQueue holds the values of one class that one peer sends.
type peerQueue struct {
	*class
	taking   load      // What is in transit from this peer. It hides the field of the class.
	waiting  list.List // Of *arrival. A list, so that a withdrawal takes constant time.
	hasATurn bool      // It is among the turns of its class.
}

// first returns the value that has waited longest. There must be one.
func (l *peerQueue) first() *arrival { return l.waiting.Front().Value.(*arrival) }

// update adds l to the turns of its class if its first value fits the peer's limit, and removes it otherwise.
func (l *peerQueue) update() {
	needs := l.waiting.Len() > 0 && l.taking.hasRoom(l.first().size, l.each)
	switch {
	case needs && !l.hasATurn:
		l.turns = append(l.turns, l)
	case !needs && l.hasATurn:
		l.turns = slices.DeleteFunc(l.turns, func(other *peerQueue) bool { return other == l })
	}
	l.hasATurn = needs
}

// add adjusts the load in transit, for the peer and for the class.
func (l *peerQueue) add(values, bytes int) {
	for _, of := range []*load{&l.taking, &l.class.taking} {
		of.values += values
		of.bytes += bytes
	}
}

// next removes the value whose turn it is from its queue, reserves room for it, and returns it. It returns nil if no
// value waits or there is no room for that one. Later values do not overtake it, so smaller ones cannot starve it.
func (c *class) next() *arrival {
	if len(c.turns) == 0 || !c.taking.hasRoom(c.turns[0].first().size, c.all) {
		return nil
	}
	l := c.turns[0]
	v := l.first()
	c.turns, l.hasATurn = slices.Delete(c.turns, 0, 1), false
	l.waiting.Remove(v.element)
	l.add(1, v.size)
	l.update() // Its next value waits behind those of other peers.
	return v
}

// An arrival is a value that was announced, and that its message has not claimed yet.
type arrival struct {
	from    Source
	queue   *peerQueue
	element *list.Element // Its element in the queue, while it waits.
	number  uint64        // The sender's number for the value; later values have higher ones.
	size    int           // The announced size in bytes.
	state   state
	asked   int    // How many bytes the sender is allowed to send so far.
	value   []byte // The bytes received, with capacity for the rest.
}

// The states of an arrival.
type state uint8

const (
	waits   state = iota // It is queued until there is room.
	begins               // There is room, but no memory yet.
	taken                // Its parts are arriving.
	isThere              // All parts have arrived.
	isGone               // It was withdrawn, replaced, lost or claimed.
)

// NewArrivals returns the arrivals of a node that takes values up to limit bytes.
func NewArrivals(limit int) *Arrivals {
	return &Arrivals{
		limit: limit,
		peers: make(map[identity.UUID]*peer),
		// Small values are limited only per peer. One peer may use half of the room for large values, so that a slow
		// one cannot block all others.
		small: class{each: load{maxAtOnce, 2 * min(limit, small)}, all: load{math.MaxInt, math.MaxInt}},
		large: class{each: load{maxAtOnce / 2, limit}, all: load{maxAtOnce, 2 * limit}},
	}
}

// find returns the value that the side from is sending, or nil.
func (a *Arrivals) find(from Source) *arrival {
	if r := a.peers[from.Node]; r != nil {
		return r.all[from]
	}
	return nil
}

// Announce applies an Announce message. refused is true if the value is too large. Of two values from one side, the
// one with the higher number replaces the other, because a side announces a value only when it is done with the
// previous one. err is set if the peer broke the protocol or too many values wait. An accepted value is only queued,
// so the caller must call Next.
func (a *Arrivals) Announce(from Source, number, size uint64) (refused bool, err error) {
	switch {
	case size == 0:
		return false, errors.New("a value of no bytes was announced")
	case size > uint64(a.limit):
		return true, nil
	}
	other := a.find(from)
	if other != nil && number < other.number { // This Announce is out of date.
		return false, nil
	}
	a.remove(other)
	if a.waiting >= maxWaiting {
		return false, fmt.Errorf("more than %d values were announced", maxWaiting)
	}
	r := a.peers[from.Node]
	if r == nil {
		r = &peer{all: make(map[Source]*arrival), small: peerQueue{class: &a.small}, large: peerQueue{class: &a.large}}
		a.peers[from.Node] = r
	}
	v := &arrival{from: from, queue: &r.small, number: number, size: int(size)}
	if size > small {
		v.queue = &r.large
	}
	r.all[from] = v
	a.waiting++
	v.element = v.queue.waiting.PushBack(v)
	v.queue.update()
	return false, nil
}

// A Reservation is room that is reserved for a value. The caller of Next allocates the memory, which may take a
// while, and then calls Begin.
type Reservation struct{ *arrival }

// Size returns how many bytes the value has.
func (r Reservation) Size() int { return r.size }

// Node returns the node from which the value comes.
func (r Reservation) Node() identity.UUID { return r.from.Node }

// Next takes the next waiting value off its queue, small ones first, and reserves room for it within the memory
// limits. ok is false if no value waits, or if the limits leave no room for the next one.
func (a *Arrivals) Next() (r Reservation, ok bool) {
	next := a.small.next()
	if next == nil {
		next = a.large.next()
	}
	if next == nil {
		return Reservation{}, false
	}
	a.waiting--
	next.state = begins
	return Reservation{next}, true
}

// Begin makes memory the buffer of a value, and returns the first Take message for its sender. ok is false if
// the value was removed since Next. Only now is the room of such a value released, so a peer that keeps
// replacing its value cannot make the node allocate memory for all of them at once.
func (a *Arrivals) Begin(r Reservation, memory []byte) (answer actorcontext.Message, ok bool) {
	if r.state != begins {
		r.free()
		a.tidy(r.from.Node)
		return answer, false
	}
	r.state, r.value = taken, memory[:0:r.size]
	return r.take(a.window()), true
}

// window returns how many bytes of each value may be in flight. It shrinks as more values are in transit.
func (a *Arrivals) window() int {
	return min(Window, max(minWindow, maxUnderWay/max(1, a.small.taking.values+a.large.taking.values)))
}

// take allows the sender to get window bytes ahead of what has arrived, and returns the Take message that says so.
func (v *arrival) take(window int) actorcontext.Message {
	v.asked = min(v.size, len(v.value)+window)
	return v.answer(actorcontext.Take, uint64(v.asked))
}

// answer returns a message of the given kind about v, for its sender.
func (v *arrival) answer(kind actorcontext.Kind, size uint64) actorcontext.Message {
	return actorcontext.Message{Kind: kind, From: v.from.Side.Peer(), Context: v.from.Context, Seq: v.number, Size: size}
}

// Part applies a Part message. If answer has a kind, it must be sent. known is false if the value is not expected,
// for example because it was lost with its link. err is set if the sender was not allowed to send that part. After a
// Got, there may be room, so the caller must call Next.
func (a *Arrivals) Part(from Source, number uint64, part []byte) (answer actorcontext.Message, known bool, err error) {
	v := a.find(from)
	switch {
	case v == nil || v.number != number:
		return answer, false, nil
	case v.state != taken || len(part) == 0 || len(part) > v.asked-len(v.value):
		return answer, true, fmt.Errorf("a part of %d bytes came after %d of %d, where %d were asked for", len(part), len(v.value), v.size, v.asked)
	}
	v.value = append(v.value, part...)
	switch left := v.asked - len(v.value); {
	case len(v.value) == v.size:
		v.free()
		v.state = isThere
		return v.answer(actorcontext.Got, 0), true, nil
	// Ask for more when half of the window is used, so that the sender need not pause for the Take.
	case v.asked < v.size && left <= a.window()/2:
		return v.take(a.window()), true, nil
	}
	return answer, true, nil
}

// free releases the room that v had while in transit.
func (v *arrival) free() {
	v.queue.add(-1, -v.size)
	v.queue.update()
}

// tidy forgets a peer that has no values and no reserved room.
func (a *Arrivals) tidy(node identity.UUID) {
	if r := a.peers[node]; r != nil && len(r.all)+r.small.taking.values+r.large.taking.values == 0 {
		delete(a.peers, node)
	}
}

// remove forgets v, which may be nil, and releases its element in the queue or its room.
func (a *Arrivals) remove(v *arrival) {
	if v == nil {
		return
	}
	switch v.state {
	case waits:
		a.waiting--
		v.queue.waiting.Remove(v.element)
		v.queue.update()
	case taken:
		v.free()
	default: // Begin frees the reservation, or all of the value is there.
	}
	v.state, v.value = isGone, nil
	delete(a.peers[v.from.Node].all, v.from)
	a.tidy(v.from.Node)
}

// Withdraw forgets the value with the given number, because its sender has given it up. Another number is ignored,
// because the Withdraw may concern a value that was replaced or has not been announced yet.
func (a *Arrivals) Withdraw(from Source, number uint64) {
	if v := a.find(from); v != nil && v.number == number {
		a.remove(v)
	}
}

// Claim removes and returns the value of from, when its message arrives. ok is false if the value is incomplete or
// unknown.
func (a *Arrivals) Claim(from Source) (value []byte, ok bool) {
	v := a.find(from)
	if v == nil || v.state != isThere {
		return nil, false
	}
	value = v.value
	a.remove(v)
	return value, true
}

// Has reports whether any value of a node is announced, in transit or unclaimed.
func (a *Arrivals) Has(node identity.UUID) bool {
	r := a.peers[node]
	return r != nil && len(r.all) > 0
}

// Len returns how many values are announced, in transit or unclaimed.
func (a *Arrivals) Len() (values int) {
	for _, r := range a.peers {
		values += len(r.all)
	}
	return values
}

// Lose forgets all values of a node, and returns the Refuse messages to send in case the node is alive. Their Size is
// 0, which tells the sender that the value was lost, not too large.
func (a *Arrivals) Lose(node identity.UUID) (answers []actorcontext.Message) {
	r := a.peers[node]
	if r == nil {
		return nil
	}
	for _, v := range r.all {
		answers = append(answers, v.answer(actorcontext.Refuse, 0))
		a.remove(v)
	}
	return answers
}
