package parts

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
	// small is the size of the largest value that waits only for others of the same peer: a message could
	// carry it, too.
	small = 1 << 20
	// maxAtOnce is how many small values a node receives from one peer at once, and how many larger ones
	// from all together. Half of these may be those of one peer.
	maxAtOnce = 8
	// maxWaiting is how many more may be announced. Each is the one of a side of a context, and a
	// node has 100,000 of these unless it is told otherwise.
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
	all          map[Source]*arrival
	small, large line
}

// A load is a number of values, and how many bytes these have.
type load struct{ values, bytes int }

// hasRoom reports whether a value of that size may join l without exceeding most.
func (l load) hasRoom(size int, most load) bool {
	return l.values < most.values && l.bytes+size <= most.bytes
}

// A class has the values that compete for the same room.
type class struct {
	each, all load    // The most that may be on their way from each peer, and from all.
	taking    load    // What is on its way from all.
	turns     []*line // Those with a value for which their peer has room.
}

// A line has the values of one class that one peer sends.
type line struct {
	*class
	taking   load
	waiting  list.List // Of *arrival. Any of them may be withdrawn, which must not take longer if many wait.
	hasATurn bool      // It is among the turns of its class.
}

// first returns the value that has waited longest. There must be one.
func (l *line) first() *arrival { return l.waiting.Front().Value.(*arrival) } //nolint:forcetypeassert // Nothing else is in it.

// update gives l a turn if it needs one now, and otherwise takes it away.
func (l *line) update() {
	needs := l.waiting.Len() > 0 && l.taking.hasRoom(l.first().size, l.each)
	switch {
	case needs && !l.hasATurn:
		l.turns = append(l.turns, l)
	case !needs && l.hasATurn:
		l.turns = slices.DeleteFunc(l.turns, func(other *line) bool { return other == l })
	}
	l.hasATurn = needs
}

// add changes what is on its way.
func (l *line) add(values, bytes int) {
	for _, of := range []*load{&l.taking, &l.class.taking} {
		of.values += values
		of.bytes += bytes
	}
}

// next returns the value whose turn it is, or nil if there is none or no room for it.
func (c *class) next() *arrival {
	if len(c.turns) == 0 || !c.taking.hasRoom(c.turns[0].first().size, c.all) {
		return nil
	}
	l := c.turns[0]
	v := l.first()
	c.turns, l.hasATurn = slices.Delete(c.turns, 0, 1), false
	l.waiting.Remove(v.place)
	l.add(1, v.size)
	l.update() // Behind the others.
	return v
}

// An arrival is a value that was announced and whose message has not come.
type arrival struct {
	from   Source
	line   *line
	place  *list.Element // In its line, while it waits.
	number uint64
	size   int
	state  state
	asked  int    // How many bytes the sender may send by now.
	value  []byte // What has come, with room for the rest.
}

// The states of an arrival.
type state uint8

const (
	waits   state = iota
	begins        // There is room, but no memory yet.
	taken         // Its parts come.
	isThere       // All have come.
	isGone        // Nobody needs it any more.
)

// NewArrivals returns the arrivals of a node that takes values up to limit bytes.
func NewArrivals(limit int) *Arrivals {
	return &Arrivals{
		limit: limit,
		peers: make(map[identity.UUID]*peer),
		small: class{each: load{maxAtOnce, 2 * min(limit, small)}, all: load{math.MaxInt, math.MaxInt}},
		large: class{each: load{maxAtOnce / 2, limit}, all: load{maxAtOnce, 2 * limit}},
	}
}

// find returns the value that comes from there, or nil.
func (a *Arrivals) find(from Source) *arrival {
	if p := a.peers[from.Node]; p != nil {
		return p.all[from]
	}
	return nil
}

// Announce applies an Announce. If refused, the value is too large. Of two values of one side, that
// with the higher number replaces the other: it would not have been announced if anybody waited for
// the other.
func (a *Arrivals) Announce(from Source, number, size uint64) (refused bool, err error) {
	switch {
	case size == 0:
		return false, errors.New("a value of no bytes was announced")
	case size > uint64(a.limit):
		return true, nil
	}
	other := a.find(from)
	if other != nil && number < other.number {
		return false, nil
	}
	a.remove(other)
	if a.waiting >= maxWaiting {
		return false, fmt.Errorf("more than %d values were announced", maxWaiting)
	}
	p := a.peers[from.Node]
	if p == nil {
		p = &peer{all: make(map[Source]*arrival), small: line{class: &a.small}, large: line{class: &a.large}}
		a.peers[from.Node] = p
	}
	v := &arrival{from: from, line: &p.small, number: number, size: int(size)}
	if size > small {
		v.line = &p.large
	}
	p.all[from] = v
	a.waiting++
	v.place = v.line.waiting.PushBack(v)
	v.line.update()
	return false, nil
}

// A Place is room for a value. Its owner makes the memory, which takes a while, and calls Begin.
type Place struct{ *arrival }

// Size returns how many bytes the value has.
func (p Place) Size() int { return p.size }

// Node returns the node from which the value comes.
func (p Place) Node() identity.UUID { return p.from.Node }

// Next returns room for the value whose turn it is. ok is false if there is no value or no room.
func (a *Arrivals) Next() (p Place, ok bool) {
	next := a.small.next()
	if next == nil {
		next = a.large.next()
	}
	if next == nil {
		return Place{}, false
	}
	a.waiting--
	next.state = begins
	return Place{next}, true
}

// Begin takes the memory for a value, of length 0, and returns the first answer to its sender. ok is
// false if nobody needs the value any more. Only then is its place free for others: a node that
// announces one value after the other does not get memory for all of them at once.
func (a *Arrivals) Begin(p Place, memory []byte) (answer actorcontext.Message, ok bool) {
	if p.state != begins {
		p.free()
		a.tidy(p.from.Node)
		return answer, false
	}
	p.state, p.value = taken, memory[:0:p.size]
	return p.take(a.window()), true
}

// window is how many bytes of each value may be under way now.
func (a *Arrivals) window() int {
	return min(Window, max(minWindow, maxUnderWay/max(1, a.small.taking.values+a.large.taking.values)))
}

// take allows the sender to send more.
func (v *arrival) take(window int) actorcontext.Message {
	v.asked = min(v.size, len(v.value)+window)
	return v.answer(actorcontext.Take, uint64(v.asked))
}

func (v *arrival) answer(kind actorcontext.Kind, size uint64) actorcontext.Message {
	return actorcontext.Message{Kind: kind, From: v.from.Side.Peer(), Context: v.from.Context, Seq: v.number, Size: size}
}

// Part applies a Part. If answer has a kind, it must be sent. known is false if nobody waits for the
// value: it may have been lost meanwhile.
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
	case v.asked < v.size && left <= a.window()/2:
		return v.take(a.window()), true, nil
	}
	return answer, true, nil
}

// free ends the part of v in what is on its way.
func (v *arrival) free() {
	v.line.add(-1, -v.size)
	v.line.update()
}

// tidy forgets a peer from which nothing comes. Memory that is being made for it still counts.
func (a *Arrivals) tidy(node identity.UUID) {
	if p := a.peers[node]; p != nil && len(p.all)+p.small.taking.values+p.large.taking.values == 0 {
		delete(a.peers, node)
	}
}

// remove forgets v, which may be nil.
func (a *Arrivals) remove(v *arrival) {
	if v == nil {
		return
	}
	switch v.state {
	case waits:
		a.waiting--
		v.line.waiting.Remove(v.place)
		v.line.update()
	case taken:
		v.free()
	default: // Begin frees the place, or all of the value is there.
	}
	v.state, v.value = isGone, nil
	delete(a.peers[v.from.Node].all, v.from)
	a.tidy(v.from.Node)
}

// Withdraw applies a Withdraw.
func (a *Arrivals) Withdraw(from Source, number uint64) {
	if v := a.find(from); v != nil && v.number == number {
		a.remove(v)
	}
}

// Claim returns the value whose message has come. ok is false if the value is not there.
func (a *Arrivals) Claim(from Source) (value []byte, ok bool) {
	v := a.find(from)
	if v == nil || v.state != isThere {
		return nil, false
	}
	value = v.value
	a.remove(v)
	return value, true
}

// Has reports whether anything comes from a node.
func (a *Arrivals) Has(node identity.UUID) bool {
	p := a.peers[node]
	return p != nil && len(p.all) > 0
}

// Len returns how many values come, or are there without their messages.
func (a *Arrivals) Len() (values int) {
	for _, p := range a.peers {
		values += len(p.all)
	}
	return values
}

// Lose forgets everything that comes from a node, and returns what the node must be told, in case
// that it lives.
func (a *Arrivals) Lose(node identity.UUID) (answers []actorcontext.Message) {
	p := a.peers[node]
	if p == nil {
		return nil
	}
	for _, v := range p.all {
		answers = append(answers, v.answer(actorcontext.Refuse, 0))
		a.remove(v)
	}
	return answers
}
