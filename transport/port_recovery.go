package transport

import (
	"container/heap"
	"errors"
	"fmt"
	"time"
)

// errReset is passed to Receiver.Lost when a dirty epoch begins. The peer has then called Forget, or has
// timed out waiting for acknowledgments from this node.
var errReset = errors.New("the peer gave up the link: frames are missing")

// lateTick is the delay beyond which a tick shows that this process itself was paused. Missing
// acknowledgments are then not the peer's fault, so the peer gets this much more time.
const lateTick = time.Second

// schedule makes tick check p no later than at. A zero time is ignored.
func (t *table) schedule(p *peer, at time.Time) {
	switch {
	case at.IsZero():
		return
	case !p.isScheduled:
		p.isScheduled, p.checkAt = true, at
		heap.Push(&t.timers, p)
	case at.Before(p.checkAt):
		p.checkAt = at
		heap.Fix(&t.timers, p.heapIndex)
	}
	t.scheduleTick(at)
}

// A peerHeap orders peers by checkAt, the earliest first. It is a heap because a node may have thousands of
// peers, of which few are due at a time.
type peerHeap []*peer

func (d peerHeap) Len() int           { return len(d) }
func (d peerHeap) Less(i, j int) bool { return d[i].checkAt.Before(d[j].checkAt) }
func (d peerHeap) Swap(i, j int) {
	d[i], d[j] = d[j], d[i]
	d[i].heapIndex, d[j].heapIndex = i, j
}

// Push implements [heap.Interface].
func (d *peerHeap) Push(p any) {
	last := p.(*peer) // The heap holds only peers.
	last.heapIndex = len(*d)
	*d = append(*d, last)
}

// Pop implements [heap.Interface].
func (d *peerHeap) Pop() any {
	n := len(*d) - 1
	last := (*d)[n]
	(*d)[n] = nil
	*d = (*d)[:n]
	last.isScheduled = false
	return last
}

// scheduleTick makes the next tick happen no later than at.
func (t *table) scheduleTick(at time.Time) { t.wakeAt = earlier(t.wakeAt, at) }

// tick handles all deadlines that have passed: it ends the pause after a refused message, and checks the
// peers that are due.
func (t *table) tick(now time.Time) {
	if t.wakeAt.IsZero() || now.Before(t.wakeAt) {
		return
	}
	isLate := now.Sub(t.wakeAt) > lateTick
	t.wakeAt = time.Time{}
	if t.isDown {
		t.isDown = now.Before(t.downUntil)
		if t.isDown {
			t.scheduleTick(t.downUntil)
		}
	}
	t.dueNow = t.dueNow[:0] // Collect the peers first: one that is due again at once would keep the loop going.
	for len(t.timers) > 0 && !now.Before(t.timers[0].checkAt) {
		t.dueNow = append(t.dueNow, heap.Pop(&t.timers).(*peer)) // The heap holds only peers.
	}
	for _, p := range t.dueNow {
		t.schedule(p, t.tickPeer(now, p, isLate))
	}
	clear(t.dueNow)
	if len(t.timers) > 0 {
		t.scheduleTick(t.timers[0].checkAt)
	}
}

// tickPeer handles the timeouts of p. Depending on how long a lane has waited for an acknowledgment, it resends a
// batch, detaches the direct connection, starts a failover, or gives up the link. It also queues delayed
// acknowledgments that are due. It returns when to check p again, or zero if nothing is pending.
func (t *table) tickPeer(now time.Time, p *peer, isLate bool) (next time.Time) {
	for class := range p.lanes {
		l := &p.lanes[class]
		if l.window.first == nil {
			continue
		}
		// Each new acknowledgment restarts the grace period, so a link that is only slow is not lost.
		// It gets no slack, because a peer that has given up the link relies on its end.
		end := l.waitingSince.Add(t.grace)
		if isLate { // This process was paused, so acknowledgments may be waiting to be read; see lateTick.
			end = now.Add(lateTick)
		}
		if !now.Before(end) {
			why := "nothing acknowledged"
			if t.isDisconnected {
				why = "this node has had no connection"
			}
			t.giveUp(p, fmt.Errorf("%s for %v", why, t.grace))
			break
		}
		slack := l.routeSlack(now)
		if at := postpone(t.blockedAt(l), slack); !at.IsZero() && !now.Before(at) {
			t.blocked = append(t.blocked, t.detach(now, p))
		}
		if at := postpone(t.stalledAt(l), slack); !at.IsZero() && !now.Before(at) {
			t.failOver(now, p)
		}
		next = earlier(next, earlier(postpone(t.blockedAt(l), slack), postpone(t.stalledAt(l), slack)))
		next = earlier(next, earlier(end, t.retryIfDue(now, l)))
		t.markReady(l)
	}
	next = earlier(next, t.tickFailover(now, p))
	due := p.in.due()
	if due.IsZero() || p.isAckQueued { // No acknowledgment is pending, or it is already queued and needs no timer.
		return next
	}
	if now.Before(due) {
		return earlier(next, due)
	}
	t.queueAck(p)
	return next
}

// postpone adds d to a time that is not zero.
func postpone(at time.Time, d time.Duration) time.Time {
	if at.IsZero() {
		return at
	}
	return at.Add(d)
}

// restore is called when the bus works again. Messages in flight may have been lost in either direction, so
// it resumes the link with every peer.
func (t *table) restore(now time.Time) {
	t.isDown = false
	t.isDisconnected = false
	t.restoredAt = now
	for _, p := range t.peers {
		t.resume(now, p)
	}
}

// resume recovers the link with p after a change of connection. It resends all unacknowledged batches, and
// asks a recently active peer to do the same. It resets the pace, because the network path may have changed.
func (t *table) resume(now time.Time, p *peer) {
	p.resetPace()
	t.resendAll(now, p)
	if p.in.epoch != 0 && now.Sub(p.usedAt) < forgetAfter {
		p.in.requestResend(now)
		t.schedule(p, p.in.due())
		t.queueAck(p)
	}
}

// resetPace discards what was measured about the network path to p.
func (p *peer) resetPace() {
	for class := range p.lanes {
		p.lanes[class].pace = pace{movedAt: p.lanes[class].last}
		p.in.classes[class].burst = 0
	}
}

// resendAll schedules all unacknowledged batches of p for resending.
func (t *table) resendAll(now time.Time, p *peer) {
	for class := range p.lanes {
		l := &p.lanes[class]
		l.rewind(now)
		t.markReady(l)
	}
}

// forget drops all batches for p, and starts a dirty epoch to tell p so.
func (t *table) forget(p *peer) {
	t.drop(p)
	t.newBatch(&p.lanes[Control]) // An empty batch is enough: its header has the dirty flag.
}

// giveUp drops all batches for a peer that does not answer. If they held frames, it records a loss for the
// Receiver, and notifies the peer as forget does.
//
// If they held none, only an earlier notification was lost. The next one then waits until there are new
// frames to send. If the peer reports a loss of its own before that, both sides have given up, and receive
// cancels the notification.
func (t *table) giveUp(p *peer, err error) {
	if t.drop(p) > 0 {
		t.losses = append(t.losses, loss{p.id, err})
		t.newBatch(&p.lanes[Control])
	}
}

// drop discards all batches for p and ends the epoch, so that the next one is dirty. It returns the number
// of discarded frames.
func (t *table) drop(p *peer) (frames int) {
	for class := range p.lanes {
		p.lanes[class].clear(func(b *batch) {
			frames += b.frames
			t.stats.BatchesLost += uint64(min(b.frames, 1)) // An empty batch is only a notification.
			t.release(b)
		})
	}
	t.stats.FramesLost += uint64(frames)
	p.epoch, p.needsReset = 0, true
	p.mayReconnect = false // It has had its time. If it lives, it repeats its notice.
	return frames
}

// abandon releases all batches when the port closes. Those that were never published count as lost.
func (t *table) abandon() {
	for _, p := range t.peers {
		for class := range p.lanes {
			l := &p.lanes[class]
			for _, list := range []list[*batch]{l.window, l.waiting} {
				for b := list.pop(); b != nil; b = list.pop() {
					t.abandonBatch(b)
				}
			}
			l.window, l.waiting = list[*batch]{}, list[*batch]{}
		}
	}
}

// abandonBatch releases b without sending it again. It counts b as lost only if b was never published, because a
// published batch may have arrived.
func (t *table) abandonBatch(b *batch) {
	if !b.published {
		t.stats.BatchesLost++
		t.stats.FramesLost += uint64(b.frames)
	}
	t.release(b)
}
