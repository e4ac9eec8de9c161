package actorcontext

import (
	"encoding/binary"
	"fmt"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// maxQueue is how many messages of one class may be under way to one side.
const maxQueue = 6

// A letter is a message under way, in few bytes.
type letter struct {
	kind     Kind
	seq      uint8
	credit   uint8
	value    uint8 // Of a Yield: which one of its sender's, from 1.
	err      cause
	repeated bool // It was delivered already.
}

// A cause is an error, in one byte.
type cause uint8

const (
	noCause cause = iota
	mineCause
	parentCause // Canceled by the parent.
	otherCause  // Canceled by a third actor.
	overrunCause
	failedCause // The child's endpoint failed.
	lostCause
)

var causes = [...]error{
	mineCause:   errMine,
	parentCause: canceled(parentID, childID),
	otherCause:  canceled(otherID, childID),
	lostCause:   &fault.LinkLost{Why: "gone"},
	failedCause: boom(childID),
	overrunCause: &fault.RemoteError{
		Message: "overrun", Source: childID, Path: []identity.ActorID{childID},
	},
}

func causeOf(err error) cause {
	switch e := err.(type) {
	case nil:
		return noCause
	case *fault.Canceled:
		if e.Canceller.Equal(otherID) {
			return otherCause
		}
		return parentCause
	case *fault.LinkLost:
		return lostCause
	case *fault.Overrun:
		return overrunCause
	case *fault.RemoteError:
		if e == causes[overrunCause] {
			return overrunCause
		}
		return failedCause
	}
	return mineCause
}

// A queue holds what is under way to one side, the oldest first. Data and
// control have queues of their own, so control overtakes data.
type queue struct {
	at  [maxQueue]letter
	len int8
}

func (q *queue) add(l letter) bool {
	if q.len == maxQueue {
		return false
	}
	q.at[q.len] = l
	q.len++
	return true
}

func (q *queue) remove(i int) {
	copy(q.at[i:q.len], q.at[i+1:q.len])
	q.len--
	q.at[q.len] = letter{}
}

// A memory is what a world remembers of one side and its machine need not.
type memory struct {
	waiting   uint8 // Messages that the reader has not taken.
	taken     uint8
	delivered uint8 // The last value that was queued for the reader.
	yielded   uint8 // Values that this side has sent.
	ends      uint8 // Of a child: Returns and Errors that it has sent.
	last      uint8 // Ordered messages of the peer's that its end allows; 0xFF before the end.

	started, entered, acked, finished, interrupted bool
}

// A world is two machines, what is under way between them, and what has
// happened. It is a value: a copy is another world.
type world struct {
	m    [2]Machine
	mem  [2]memory
	wire [2][2]queue // By sender, then data or control.

	whole       bool // No message was lost or overtook its like, no side gave up.
	otherAsked  bool // A third actor canceled the child's actor.
	parentAsked bool
	wrong       string // The first thing that must not be.
}

func newWorld(buffer Buffer) *world {
	w := &world{m: [2]Machine{*newSide(Parent, buffer), *newSide(Child, buffer)}, whole: true}
	for side := range w.mem {
		w.mem[side].last = 0xFF
	}
	return w
}

// fail notes what must not be.
func (w *world) fail(format string, args ...any) {
	if w.wrong == "" {
		w.wrong = fmt.Sprintf(format, args...)
	}
}

// send lets a side send kind, if its machine allows it and there is room.
func (w *world) send(side Side, kind Kind, err cause) bool {
	m := &w.m[side]
	q := w.queue(side, kind)
	seq, refused := m.MaySend(kind)
	if refused != nil || q.len == maxQueue {
		return false
	}
	l := letter{kind: kind, seq: uint8(seq), err: err}
	switch kind {
	case Open, Started:
		l.credit = uint8(m.Credit())
		w.mem[side].started = kind == Started
	case Yield:
		w.mem[side].yielded++
		l.value = w.mem[side].yielded
	case Return, Error:
		w.mem[side].ends++
	case Cancel:
		w.parentAsked = true
	default:
	}
	m.Sent(kind)
	return q.add(l)
}

func (w *world) queue(side Side, kind Kind) *queue {
	if kind.Data() {
		return &w.wire[side][0]
	}
	return &w.wire[side][1]
}

// control sends what a driver sends by itself. If there is no room, it is
// lost.
func (w *world) control(side Side, kind Kind) {
	if _, err := w.m[side].MaySend(kind); err == nil && !w.send(side, kind, noCause) {
		w.whole = false
	}
}

// end lets the endpoint return.
func (w *world) end(err error) bool {
	c := &w.m[Child]
	if c.state == Idle || c.state == Done {
		return false
	}
	kind, out := c.End(err)
	what := causeOf(out)
	if what == mineCause {
		what = failedCause // So it arrives.
	}
	return w.send(Child, kind, what)
}

// deliver gives one side the i-th message of a queue. Repeat leaves it there, to
// come once more.
func (w *world) deliver(from Side, class, i int, repeat bool) {
	q, to := &w.wire[from][class], from.Peer()
	l := q.at[i]
	w.whole = w.whole && i == 0
	q.at[i].repeated = true
	if !repeat {
		q.remove(i)
	}
	msg := Message{Kind: l.kind, From: from, Seq: uint64(l.seq), Credit: uint64(l.credit), Err: causes[l.err]}
	before := w.waits(to)
	do, err := w.m[to].Receive(&msg)
	if err == nil {
		w.carryOut(to, do, &l)
		w.woken(to, before, do)
		return
	}
	if w.whole {
		w.fail("over a whole link: %v", err)
	}
	w.giveUp(to)
}

// giveUp ends a side whose peer broke the protocol, and tells the peer, as a
// driver does.
func (w *world) giveUp(side Side) {
	w.lose(side)
	l := letter{kind: Error, err: lostCause}
	if side == Parent {
		l.kind = Cancel
		l.err = parentCause
		w.parentAsked = true
	}
	w.wire[side][1].add(l) // If there is no room, it is lost like others.
}

func (w *world) lose(side Side) {
	before := w.waits(side)
	do := w.m[side].Lose(causes[lostCause])
	w.whole = false
	w.carryOut(side, do, nil)
	w.woken(side, before, do)
}

// interrupt ends a local task: the child's because a third actor cancels its actor, the parent's for a reason
// of its own.
func (w *world) interrupt(side Side) bool {
	if w.m[side].state == Idle || w.m[side].cause != nil {
		return false
	}
	err := mineCause
	if side == Child {
		err, w.otherAsked = otherCause, true
	}
	before := w.waits(side)
	do := w.m[side].Interrupt(causes[err])
	w.carryOut(side, do, nil)
	w.woken(side, before, do)
	return true
}

// take lets the reader take a message. Like a driver it tells the machine at
// once only if that may grant more.
func (w *world) take(side Side) bool {
	m, mem := &w.m[side], &w.mem[side]
	if mem.waiting == 0 {
		return false
	}
	mem.waiting--
	mem.taken++
	if every := m.GrantEvery(); every == 0 || uint64(mem.taken)%every == 0 {
		w.carryOut(side, m.Took(uint64(mem.taken)), nil)
	}
	return true
}

// carryOut does what a driver would, and notes what must not be.
func (w *world) carryOut(side Side, do Do, l *letter) {
	mem := &w.mem[side]
	if do&Drop != 0 {
		if mem.waiting == 0 {
			w.fail("%v drops from an empty buffer", side)
		}
		mem.waiting--
	}
	if do&Deliver != 0 {
		w.delivered(side, l)
	}
	once := func(what Do, done *bool) {
		if do&what != 0 && *done {
			w.fail("%v is told twice to %v", side, what)
		}
		*done = *done || do&what != 0
	}
	once(Enter, &mem.entered)
	once(Interrupt, &mem.interrupted)
	once(Finish, &mem.finished)
	if do&Finish != 0 {
		mem.last = 0
		if l != nil {
			mem.last = l.seq
		}
	}
	if do&SendAck != 0 {
		w.control(side, Ack)
	}
	if do&SendGrant != 0 {
		w.control(side, Grant)
	}
	mem.acked = mem.acked || do&Acked != 0
}

// delivered checks that what the reader gets is the next value, and in time
// (R2, R5, R7, R12).
func (w *world) delivered(side Side, l *letter) {
	mem := &w.mem[side]
	mem.waiting++
	switch {
	case l == nil || l.kind != Yield:
		w.fail("%v delivers what is no value", side)
		return
	case l.value != mem.delivered+1:
		w.fail("%v delivers value %d after %d", side, l.value, mem.delivered)
	case l.seq > mem.last:
		w.fail("%v delivers message %d although its end came after %d", side, l.seq, mem.last)
	case side == Parent && !mem.entered:
		w.fail("a value comes before the block is entered")
	case side == Child && mem.ends > 0:
		w.fail("a value is delivered to a child that has ended")
	case side == Parent && w.m[Parent].asked && !w.m[Parent].readsLate:
		w.fail("a value is delivered to a parent that has canceled")
	case int(mem.waiting) > w.m[side].flow.buffer.Size:
		w.fail("%v holds %d messages in a buffer of %d", side, mem.waiting, w.m[side].flow.buffer.Size)
	}
	mem.delivered = l.value
}

// Waiting is what the tasks of a side would wait for.
type waiting struct{ reader, sender, opener bool }

func (w *world) waits(side Side) waiting {
	m := &w.m[side]
	ended, _ := m.AtEnd()
	finished, _ := m.Ended()
	_, err := m.MaySend(Yield)
	return waiting{reader: !ended, sender: err == ErrNoCredit, opener: !finished}
}

// woken checks that the actions in do wake every task that no longer needs to wait.
func (w *world) woken(side Side, before waiting, do Do) {
	now := w.waits(side)
	if now.reader && !before.reader {
		w.fail("the %v's reader was at the end and is no longer", side)
	}
	if do&(Interrupt|Finish) != 0 {
		return
	}
	switch {
	case before.reader && !now.reader && do&EndStream == 0:
		w.fail("the %v's reader is at the end and is not told: %v", side, do)
	case before.sender && !now.sender && do&Resume == 0 && w.m[side].cause == nil:
		w.fail("the %v's sender may go on and is not told: %v", side, do)
	case before.opener && !now.opener:
		w.fail("the %v's outcome is known and it is not told: %v", side, do)
	}
}

// key returns all that distinguishes w from other worlds of its buffer.
func (w *world) key() string {
	b := make([]byte, 0, 192)
	b = appendBits(b, w.whole, w.otherAsked, w.parentAsked)
	for side := range w.m {
		m, mem := &w.m[side], &w.mem[side]
		b = append(b, byte(m.state), byte(m.sent), byte(m.got), byte(m.preceding), byte(causeOf(m.cause)), byte(causeOf(m.failure)))
		b = appendBits(b, m.stopped, m.closed, m.asked, m.returned, m.readsLate)
		f := &m.flow
		b = append(b, byte(f.sent), byte(f.limit), byte(f.got), byte(f.taken), byte(f.dropped), byte(f.granted))
		b = append(b, mem.waiting, mem.taken, mem.delivered, mem.yielded, mem.ends, mem.last)
		b = appendBits(b, mem.started, mem.entered, mem.acked, mem.finished, mem.interrupted)
		for class := range w.wire[side] {
			q := &w.wire[side][class]
			b = append(b, byte(q.len))
			for _, l := range q.at[:q.len] {
				b = append(b, byte(l.kind), l.seq, l.credit, l.value, byte(l.err))
				b = appendBits(b, l.repeated)
			}
		}
	}
	return string(b)
}

func appendBits(b []byte, bits ...bool) []byte {
	var v uint16
	for i, bit := range bits {
		if bit {
			v |= 1 << i
		}
	}
	return binary.LittleEndian.AppendUint16(b, v)[:len(b)+1]
}
