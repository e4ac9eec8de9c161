package transport

import (
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/fault"
)

const (
	// spareBatches is how many buffers are kept for reuse: a window of full
	// ones, and some that are being filled.
	spareBatches = maxWindow/batchSize + 16

	// downDelay is the pause after the bus has refused a message.
	downDelay = 50 * time.Millisecond

	// controlRun is how many control messages in a row overtake everything else. A longer run
	// consists of messages to peers that do not answer. From then on control, acknowledgments and
	// data take turns.
	maxControlStreak = 64
)

// A parcel is a message for the bus.
type outMsg struct {
	subject, reply string
	data           []byte

	peer *peer
	lane *lane  // nil: there are only acknowledgments
	b    *batch // likewise
	acks [2]ack
}

// put copies a frame of two parts into the newest batch of l, or into a new one
// if that would grow over limit. It returns that batch.
func (t *table) put(l *lane, head, body []byte, limit int) *batch {
	b := l.waiting.last
	if b == nil || len(b.data)+frameHeader+len(head)+len(body) > limit {
		b = t.newBatch(l)
	}
	before := len(b.data)
	b.data = appendFrame(b.data, head, body)
	b.frames++
	l.size += len(b.data) - before
	t.waiting += len(b.data) - before
	return b
}

// begin adds an empty batch to l.
func (t *table) newBatch(l *lane) *batch {
	var b *batch
	if n := len(t.spare); n > 0 {
		b, t.spare = t.spare[n-1], t.spare[:n-1]
	} else {
		b = new(batch)
	}
	t.serial++
	t.unsent++
	b.serial = t.serial
	var room [batchHeader]byte
	b.data = append(b.data[:0], room[:]...)
	l.size += len(b.data)
	t.waiting += len(b.data)
	l.waiting.push(b)
	t.markReady(l)
	return b
}

// serve puts l into the queue if it may send.
func (t *table) markReady(l *lane) {
	if l.maySend() && !l.isReady {
		l.isReady = true
		t.ready[l.class].push(l)
	}
}

// mayTake reports whether take is worth a try.
func (t *table) hasWork() bool {
	return !t.isDown && (t.ready[Control].first != nil || t.ready[Data].first != nil || t.ackQueue.first != nil)
}

// take returns the next message to publish, if there is one. Control goes first, up to controlRun.
// The lanes of a class take turns. The caller publishes the message and then calls published,
// before it takes another.
func (t *table) take(now time.Time) (outMsg, bool) {
	if t.isDown {
		return outMsg{}, false
	}
	if t.controlStreak++; t.controlStreak > maxControlStreak {
		switch t.controlStreak % 3 {
		case 0:
			if msg, ok := t.takeAcks(now); ok {
				return msg, true
			}
		case 1:
			if l := t.nextLane(Data); l != nil {
				return t.takeBatch(now, l), true
			}
		}
	}
	if l := t.nextLane(Control); l != nil {
		return t.takeBatch(now, l), true
	}
	t.controlStreak = 0
	if msg, ok := t.takeAcks(now); ok {
		return msg, true
	}
	if l := t.nextLane(Data); l != nil {
		return t.takeBatch(now, l), true
	}
	return outMsg{}, false
}

// turn returns the lane of a class whose turn it is, or nil.
func (t *table) nextLane(class Class) *lane {
	for l := t.ready[class].pop(); l != nil; l = t.ready[class].pop() {
		l.isReady = false
		if l.maySend() {
			return l
		}
	}
	return nil
}

// takeBatch takes from l, which may send.
func (t *table) takeBatch(now time.Time, l *lane) outMsg {
	p := l.peer
	if l.resendNext == nil {
		t.ensureSession(now, p)
		t.waiting -= len(l.waiting.first.data)
		t.unacked += l.waiting.first.cost()
	}
	b := l.take(now)
	b.inFlight = true
	t.markReady(l)
	t.schedule(p, earlier(l.retryAt, t.blockedAt(l)))
	h := header{version: t.version(p), sender: t.self, session: p.session, number: b.number, dirty: p.isDirty, acks: p.in.takeAcks()}
	var room [batchHeader]byte
	head := h.append(room[:0])
	start := batchHeader - len(head)
	copy(b.data[start:], head)
	return outMsg{l.subject, l.reply, b.data[start:], p, l, b, h.acks}
}

// number makes sure that p has a session for a new batch.
func (t *table) ensureSession(now time.Time, p *peer) {
	if p.session == 0 || p.isAllAcked() && now.Sub(p.sentAt) >= sessionIdle {
		t.sessions++
		p.session, p.isDirty, p.needsReset = t.sessions, p.needsReset, false
		for class := range p.lanes {
			p.lanes[class].restart()
		}
	}
	p.sentAt, p.usedAt = now, now
}

// takeAcks takes the acknowledgments for a peer if no batch will carry them.
func (t *table) takeAcks(now time.Time) (outMsg, bool) {
	for p := t.ackQueue.pop(); p != nil; p = t.ackQueue.pop() {
		p.isAckQueued = false
		if p.needsRefusal {
			p.needsRefusal = false
			t.ackBuf = t.versions.appendRefusal(t.ackBuf[:0], t.self)
			return outMsg{subject: p.lanes[Control].subject, data: t.ackBuf, peer: p}, true
		}
		if l := &p.lanes[Data]; l.isReady && l.maySend() {
			t.schedule(p, now.Add(ackDelay)) // That batch carries them, unless it is dropped.
			continue
		}
		h := header{version: t.version(p), sender: t.self, acks: p.in.takeAcks()}
		if h.acks == [2]ack{} {
			continue // A batch has carried them.
		}
		t.ackBuf = h.append(t.ackBuf[:0])
		t.stats.AcksSent++
		return outMsg{p.lanes[Control].subject, "", t.ackBuf, p, nil, nil, h.acks}, true
	}
	return outMsg{}, false
}

// published records whether the bus accepted a message.
func (t *table) published(now time.Time, msg outMsg, err error) {
	if msg.b != nil {
		t.publishedBatch(now, msg.lane, msg.b, err)
	}
	if err == nil {
		if t.isDisconnected {
			t.restore(now)
		}
		return
	}
	msg.peer.in.returnAcks(now, msg.acks)
	t.schedule(msg.peer, msg.peer.in.due())
	if _, ok := errors.AsType[*fault.TooLarge](err); ok {
		t.giveUp(msg.peer, fmt.Errorf("max_payload of the NATS server was lowered while messages were on their way; new ones fit: %w", err))
		return
	}
	t.isDown, t.isDisconnected, t.downUntil = true, true, now.Add(downDelay)
	t.scheduleTick(t.downUntil)
}

func (t *table) publishedBatch(now time.Time, l *lane, b *batch, err error) {
	b.inFlight = false
	if b == l.window.first {
		l.retryAt = now.Add(l.retry) // However long the bus has taken.
	}
	switch {
	case err != nil:
	case b.published:
		t.stats.BatchesResent++
	default:
		b.published = true
		t.stats.BatchesSent++
		t.stats.FramesSent += uint64(b.frames)
		t.countFlushed(b)
	}
	switch {
	case b.dropped:
		t.release(b)
	case err != nil:
		l.putBack(b)
		t.markReady(l)
	}
}

// release ends the life of a batch that need not be kept.
func (t *table) release(b *batch) {
	if !b.dropped {
		b.dropped = true
		if b.number > 0 {
			t.unacked -= b.cost()
		} else {
			t.waiting -= len(b.data)
		}
	}
	if b.inFlight {
		return // publishedBatch calls again.
	}
	if !b.published {
		t.countFlushed(b)
	}
	if len(t.spare) < spareBatches && cap(b.data) <= 2*batchSize {
		*b = batch{data: b.data}
		t.spare = append(t.spare, b)
	}
}

// A flushBatch waits until the batches up to a serial number have been
// published.
type flushWaiter struct {
	upTo   uint64
	unsent int
	done   chan struct{}
}

// flushed returns a channel that is closed when all that waits has been
// published or dropped.
func (t *table) flushed() <-chan struct{} {
	f := &flushWaiter{upTo: t.serial, unsent: t.unsent, done: make(chan struct{})}
	if f.unsent == 0 {
		close(f.done)
	} else {
		t.flushes = append(t.flushes, f)
	}
	return f.done
}

// settle is called once for each batch, when it has been published or dropped.
func (t *table) countFlushed(b *batch) {
	t.unsent--
	for i := 0; i < len(t.flushes); {
		f := t.flushes[i]
		if b.serial <= f.upTo {
			f.unsent--
		}
		if f.unsent > 0 {
			i++
			continue
		}
		close(f.done)
		last := len(t.flushes) - 1
		t.flushes[i], t.flushes[last] = t.flushes[last], nil
		t.flushes = t.flushes[:last]
	}
}
