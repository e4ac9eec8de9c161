package transport

import (
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/fault"
)

const (
	// spareBatches is how many buffers are kept for reuse: enough for a full window, and some for batches
	// that are being filled.
	spareBatches = maxWindow/batchSize + 16

	// downDelay is the pause after the bus has refused a message.
	downDelay = 50 * time.Millisecond

	// maxControlStreak is how many control messages in a row may overtake everything else. After that,
	// control, acknowledgments and data take turns, so that resends to peers that do not answer cannot starve
	// the rest.
	maxControlStreak = 64
)

// An outMsg is a message that take has prepared for publishing.
type outMsg struct {
	subject, reply string
	data           []byte

	peer *peer
	lane *lane  // nil if the message carries no batch
	b    *batch // nil if the message carries no batch
	acks [2]ack // the acknowledgments in data; rescheduled if publishing fails
}

// put appends a frame made of head and body to the newest waiting batch of l. It starts a new batch if there
// is none, or if the frame would make it exceed limit. It returns the batch.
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

// newBatch queues an empty batch on l, with space reserved for its header.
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

// markReady adds l to the ready queue of its class if it has a batch to publish.
func (t *table) markReady(l *lane) {
	if l.maySend() && !l.isReady {
		l.isReady = true
		t.ready[l.class].push(l)
	}
}

// hasWork reports whether take may return a message. It can be true although take then finds none.
func (t *table) hasWork() bool {
	if t.isDown {
		return false
	}
	return t.ready[Control].first != nil || t.ready[Data].first != nil || t.ackQueue.first != nil
}

// take returns the next message to publish, if there is one. Control goes first, up to maxControlStreak
// messages in a row, then acknowledgments, then data. The lanes of a class take turns. The caller publishes
// the message and then calls published, before it takes another.
func (t *table) take(now time.Time) (outMsg, bool) {
	if t.isDown {
		return outMsg{}, false
	}
	if t.controlStreak++; t.controlStreak > maxControlStreak {
		// After a long streak, acknowledgments, data and control take turns, so that none of them starves.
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

// nextLane removes and returns the first ready lane of a class that can still send, or nil.
func (t *table) nextLane(class Class) *lane {
	for l := t.ready[class].pop(); l != nil; l = t.ready[class].pop() {
		l.isReady = false
		if l.maySend() {
			return l
		}
	}
	return nil
}

// takeBatch takes the next batch of l and writes its header, which also carries the pending acknowledgments
// for the peer. l.maySend must be true.
func (t *table) takeBatch(now time.Time, l *lane) outMsg {
	p := l.peer
	// A new batch is about to move from the queue to the window.
	if l.resendNext == nil {
		t.ensureEpoch(now, p)
		t.waiting -= len(l.waiting.first.data)
		t.unacked += l.waiting.first.cost()
	}
	b := l.take(now)
	b.inFlight = true
	t.markReady(l)
	t.schedule(p, earlier(l.retryAt, t.blockedAt(l)))
	h := header{sender: t.self, epoch: p.epoch, number: b.number, dirty: p.isDirty, acks: p.in.takeAcks()}
	var room [batchHeader]byte
	head := h.append(room[:0])
	start := batchHeader - len(head) // The header ends where the frames begin, so they need not be moved.
	copy(b.data[start:], head)
	return outMsg{l.subject, l.reply, b.data[start:], p, l, b, h.acks}
}

// ensureEpoch opens an epoch for p if it has none, or if the current one has been idle for epochIdle. It
// is called before each new batch gets its number.
func (t *table) ensureEpoch(now time.Time, p *peer) {
	if p.epoch == 0 || p.isAllAcked() && now.Sub(p.sentAt) >= epochIdle {
		t.epochs++
		p.epoch = t.epochs
		p.isDirty = p.needsReset
		p.needsReset = false
		for class := range p.lanes {
			p.lanes[class].restart()
		}
	}
	p.sentAt, p.usedAt = now, now
}

// takeAcks returns a message without frames for the next peer in ackQueue that needs one. It has the
// acknowledgments that no batch is about to carry.
func (t *table) takeAcks(now time.Time) (outMsg, bool) {
	for p := t.ackQueue.pop(); p != nil; p = t.ackQueue.pop() {
		p.isAckQueued = false
		if l := &p.lanes[Data]; l.isReady && l.maySend() {
			// The data batch will carry the acknowledgments. Check again later, in case it is dropped.
			t.schedule(p, now.Add(ackDelay))
			continue
		}
		h := header{sender: t.self, acks: p.in.takeAcks()}
		if h.acks == [2]ack{} {
			continue // A batch has already carried the acknowledgments.
		}
		t.ackBuf = h.append(t.ackBuf[:0])
		t.stats.AcksSent++
		return outMsg{p.lanes[Control].subject, "", t.ackBuf, p, nil, nil, h.acks}, true
	}
	return outMsg{}, false
}

// published records the result of publishing msg. After a failure, it reschedules the message and pauses
// publishing. If the message has become too large for the broker, resending cannot help, so it gives up the
// link.
func (t *table) published(now time.Time, msg outMsg, err error) {
	if msg.b != nil {
		t.publishedBatch(now, msg.lane, msg.b, err)
	}
	if err == nil {
		if t.isDisconnected { // The bus works again, and not every bus reports that itself.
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
	t.isDown = true
	t.isDisconnected = true
	t.downUntil = now.Add(downDelay)
	t.scheduleTick(t.downUntil)
}

// publishedBatch is the part of published that concerns the batch b of lane l.
func (t *table) publishedBatch(now time.Time, l *lane, b *batch, err error) {
	b.inFlight = false
	if b == l.window.first {
		l.retryAt = now.Add(l.retry) // Time spent in Publish does not count toward the timeout.
	}
	if err == nil { // A batch that the bus has refused is not counted.
		if b.published {
			t.stats.BatchesResent++
		} else {
			b.published = true
			t.stats.BatchesSent++
			t.stats.FramesSent += uint64(b.frames)
			t.countFlushed(b)
		}
	}
	switch {
	case b.dropped: // It was acknowledged or given up during the publish, so release could not finish.
		t.release(b)
	case err != nil:
		l.putBack(b)
		t.markReady(l)
	}
}

// release removes an acknowledged or dropped batch from the totals, and keeps its buffer for reuse. If b is being
// published, its buffer is still in use, and the rest waits for a second call.
func (t *table) release(b *batch) {
	if !b.dropped {
		b.dropped = true
		if b.number > 0 { // It was in the window, and not in the queue.
			t.unacked -= b.cost()
		} else {
			t.waiting -= len(b.data)
		}
	}
	if b.inFlight {
		return // publishedBatch will call release again.
	}
	if !b.published {
		t.countFlushed(b)
	}
	if len(t.spare) < spareBatches && cap(b.data) <= 2*batchSize { // Do not hold on to the buffer of a large frame.
		*b = batch{data: b.data}
		t.spare = append(t.spare, b)
	}
}

// A flushWaiter is a pending call of Port.Flush.
type flushWaiter struct {
	upTo   uint64        // the serial number of the newest batch to wait for
	unsent int           // how many of those batches are neither published nor dropped
	done   chan struct{} // closed when unsent reaches zero
}

// flushed returns a channel that is closed when all batches that exist now have been published or dropped.
func (t *table) flushed() <-chan struct{} {
	f := &flushWaiter{upTo: t.serial, unsent: t.unsent, done: make(chan struct{})}
	if f.unsent == 0 {
		close(f.done)
	} else {
		t.flushes = append(t.flushes, f)
	}
	return f.done
}

// countFlushed completes the flushes that were waiting only for b. It is called once for each batch, when the
// batch is first published or is dropped unpublished.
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
