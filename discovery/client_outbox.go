package discovery

import (
	"maps"
	"runtime"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/reconnect"
)

// maxOutbox limits the entries that wait for a stalled bus. Further ones are dropped. That is safe: the next
// heartbeat shows registrars what they lack, and a process that gets no answer asks again.
const maxOutbox = 1024

// Bounds of the operations that wait to be sent.
const (
	maxBatch  = 32 << 10 // bytes in one message, unless a single operation is larger
	maxUnsent = 4 << 20  // bytes in all; beyond that they are dropped, and registrars pull a snapshot
)

// An outMsg is an entry of a client's outbox: one message, or the parts of one snapshot. An entry without
// messages stands for the head and all operations that are unsent when its turn comes.
type outMsg struct {
	subject, reply string // where to publish, and where to ask for an answer; reply may be empty
	messages       []*message
}

// unsent holds consecutive operations that wait to be sent. Operations that accumulate while the bus is busy
// share a message, but none is delayed to fill one. It is not safe for concurrent use.
type unsent struct {
	ops    []op
	hashes []uint64 // hash of the log after each operation
	size   int      // approximate bytes of ops
	queued bool     // the outbox has an entry that will send them
}

// add appends an operation, and the hash that the log has after it. If the backlog exceeds maxUnsent, add discards it
// first. Registrars then see a gap, and pull a snapshot.
func (u *unsent) add(step op, hash uint64) {
	if u.size > maxUnsent {
		*u = unsent{queued: u.queued}
	}
	u.ops, u.hashes = append(u.ops, step), append(u.hashes, hash)
	u.size += step.Size()
}

// take removes the operations for one message. It returns them with h as it was after the last of them. u must
// not be empty.
func (u *unsent) take(h head) (head, []op) {
	n, size := 0, 0
	for ; n < len(u.ops); n++ {
		next := u.ops[n].Size()
		if n > 0 && size+next > maxBatch {
			break
		}
		size += next
	}
	batch := u.ops[:n:n]
	h.Seq, h.Hash = batch[n-1].Seq, u.hashes[n-1]
	u.ops = u.ops[n:]
	u.hashes = u.hashes[n:]
	u.size -= size
	// Release the arrays, which a burst may have made large.
	if len(u.ops) == 0 {
		u.ops, u.hashes = nil, nil
	}
	return h, batch
}

// enqueue adds messages to the outbox, unless the client is closed, subject is empty or the outbox is full. c.mu must
// be held. enqueue never blocks, so a stalled bus cannot block other users of c.mu. reply is the subject for an
// answer, or empty. An empty subject means that the request being answered wanted no answer.
func (c *Client) enqueue(subject, reply string, messages ...*message) (queued bool) {
	if c.closed || subject == "" {
		return false
	}
	select {
	case c.outbox <- outMsg{subject, reply, messages}:
		return true
	default:
		return false
	}
}

// enqueueHead queues the head, with all operations that are still unsent when its turn comes. c.mu must be held. If
// reply is not empty, registrars acknowledge the log there.
func (c *Client) enqueueHead(reply string) (queued bool) {
	return c.enqueue(c.subjects.Log(c.cfg.Node.UUID.String()), reply)
}

// enqueueLog makes sure that the outbox has an entry for the unsent operations. c.mu must be held. If the outbox is
// full, the operations go out with the next write or heartbeat.
func (c *Client) enqueueLog() {
	if !c.unsent.queued {
		c.unsent.queued = c.enqueueHead(c.subjects.Ack(c.cfg.Node.UUID))
	}
}

// largeLog is the number of actors above which a snapshot bypasses the outbox.
const largeLog = 256 << 10

// enqueueSnapshot queues the whole log for subject, unless a large snapshot already waits for it: a registrar repeats
// its pull until the first part arrives. c.mu must be held.
func (c *Client) enqueueSnapshot(subject string) {
	if slices.Contains(c.snapshotsFor, subject) {
		return
	}
	if len(c.log.Entries) > largeLog {
		c.streamSnapshot(subject)
		return
	}
	parts := updateMessages(c.log.Snapshot(c.head, payloadLimit(partSize, c.cfg.Bus)))
	// The parts carry a reply subject, so that the registrar acknowledges the log once it has them all.
	if c.enqueue(subject, c.subjects.Ack(c.cfg.Node.UUID), parts...) && len(parts) > 1 {
		c.snapshotsFor = append(c.snapshotsFor, subject)
	}
}

// partPause is the time that a registrar gets to decode partSize bytes. The bus would not buffer a whole large log for it.
const partPause = 10 * time.Millisecond

// streamSnapshot sends the whole log to subject from a goroutine of its own. In the outbox, it would delay heartbeats
// and the answers to probes for seconds. c.mu must be held.
func (c *Client) streamSnapshot(subject string) {
	if c.closed || subject == "" || len(c.snapshotsFor) >= maxAckers {
		return
	}
	c.snapshotsFor = append(c.snapshotsFor, subject)
	h, log := c.head, nodeLog{c.log.progress, maps.Clone(c.log.Entries)}
	c.wg.Go(func() {
		defer c.endSnapshot(subject)
		bus, size := c.cfg.Bus, payloadLimit(partSize, c.cfg.Bus)
		for _, m := range updateMessages(log.Snapshot(h, size)) {
			if bus.Err() != nil || bus.Publish(subject, c.subjects.Ack(h.Node.UUID), m.Encode()) != nil {
				return // The registrar pulls again.
			}
			if sleep.For(c.done, partPause*time.Duration(size)/partSize) != nil {
				return
			}
		}
	})
}

// endSnapshot allows the next snapshot for subject.
func (c *Client) endSnapshot(subject string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.snapshotsFor = slices.DeleteFunc(c.snapshotsFor, func(s string) bool { return s == subject })
}

// sendLoop publishes the outbox in order, until the client is closed and the outbox is empty. It drops messages
// while the bus is down. It also drops those that remain leaveWait after Close, because the leave message that
// follows makes them obsolete.
func (c *Client) sendLoop() {
	for p := range c.outbox {
		if len(p.messages) == 0 {
			c.sendLog(p)
			continue
		}
		for _, m := range p.messages {
			c.send(p, m)
		}
		if len(p.messages) > 1 {
			c.endSnapshot(p.subject)
		}
	}
}

// send publishes m on p's subject, or drops it as described at sendLoop.
func (c *Client) send(p outMsg, m *message) {
	if c.cfg.Bus.Err() == nil && !c.isPastDeadline() {
		_ = c.cfg.Bus.Publish(p.subject, p.reply, m.Encode()) // A loss is repaired; see maxOutbox.
	}
}

// isPastDeadline reports whether leaveWait has passed since sendLoop first noticed that the client is closed. Only
// sendLoop may call it.
func (c *Client) isPastDeadline() bool {
	if c.done.Err() == nil {
		return false
	}
	if c.sendDeadline.IsZero() {
		c.sendDeadline = time.Now().Add(leaveWait)
	}
	return time.Now().After(c.sendDeadline)
}

// sendLog publishes the operations that have not been sent, or just the head if there are none.
func (c *Client) sendLog(p outMsg) {
	for first := true; ; first = false {
		// Yield, so that actors that register at the same moment share a message. Unlike a timer, this does not
		// delay a single one.
		runtime.Gosched()
		c.mu.Lock()
		c.unsent.queued = false
		h, batch := c.log.Stamp(c.head), []op(nil)
		if len(c.unsent.ops) > 0 {
			h, batch = c.unsent.take(c.head)
		}
		// All operations are sent. Only the first pass sends a head without any, which is a heartbeat.
		if len(batch) == 0 && !first {
			c.mu.Unlock()
			return
		}
		m := &message{Kind: kindUpdate, Update: &update{Head: h, Ops: batch}, GuestAddr: c.guestAddr}
		if len(batch) == 0 {
			m.Pace = c.pacer.pace(0)
		}
		c.mu.Unlock()
		m.MayReconnect = reconnect.IsExpected(c.cfg.Bus)
		c.send(p, m)
	}
}
