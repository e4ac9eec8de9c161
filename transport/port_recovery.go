package transport

import (
	"container/heap"
	"errors"
	"fmt"
	"time"
)

// errReset is the reason if the peer has given up on this node, or waited in vain for its
// acknowledgments.
var errReset = errors.New("the peer gave up the link: frames are missing")

// lateTick is how late a tick must be to prove that this process itself was stopped. Silence is
// then no evidence against peers.
const lateTick = time.Second

// activate makes tick check p at that time or earlier.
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

// deadlines is a heap of the peers to check, the earliest first. A node may have thousands of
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
	last := p.(*peer) // Nothing else is pushed.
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

// wake makes the next tick happen at that time or earlier.
func (t *table) scheduleTick(at time.Time) { t.wakeAt = earlier(t.wakeAt, at) }

// tick does what is due.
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
	t.dueNow = t.dueNow[:0]
	for len(t.timers) > 0 && !now.Before(t.timers[0].checkAt) {
		t.dueNow = append(t.dueNow, heap.Pop(&t.timers).(*peer)) // Nothing else is in it.
	}
	for _, p := range t.dueNow {
		t.schedule(p, t.tickPeer(now, p, isLate))
	}
	clear(t.dueNow)
	if len(t.timers) > 0 {
		t.scheduleTick(t.timers[0].checkAt)
	}
}

// tickPeer checks p and returns when to check it again, or zero if there is no need to.
func (t *table) tickPeer(now time.Time, p *peer, isLate bool) (next time.Time) {
	for class := range p.lanes {
		l := &p.lanes[class]
		if l.window.first == nil {
			continue
		}
		end := l.waitingSince.Add(t.grace) // A link that is slow is not lost.
		if isLate {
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
		if at := t.blockedAt(l); !at.IsZero() && !now.Before(at) {
			t.blocked = append(t.blocked, t.detach(now, p))
		}
		if at := t.stalledAt(l); !at.IsZero() && !now.Before(at) {
			t.failOver(now, p)
		}
		next = earlier(next, earlier(t.blockedAt(l), t.stalledAt(l)))
		next = earlier(next, earlier(end, l.retryIfDue(now)))
		t.markReady(l)
	}
	next = earlier(next, t.tickFailover(now, p))
	switch due := p.in.due(); {
	case due.IsZero(), p.isAckQueued: // To look at those again costs more than to tell them.
	case now.Before(due):
		next = earlier(next, due)
	default:
		t.queueAck(p)
	}
	return next
}

// restore is called when the bus works again. Messages that were on their way, in either direction,
// may be lost. Ours are sent again, and the peers are asked to repeat theirs. The way to them may be
// another one by now.
func (t *table) restore(now time.Time) {
	t.isDown, t.isDisconnected, t.restoredAt = false, false, now
	for _, p := range t.peers {
		t.resume(now, p)
	}
}

// resume is restore for one peer.
func (t *table) resume(now time.Time, p *peer) {
	p.resetPace()
	t.resendAll(now, p)
	if p.in.session != 0 && now.Sub(p.usedAt) < forgetAfter {
		p.in.requestResend(now)
		t.schedule(p, p.in.due())
		t.queueAck(p)
	}
}

// forgetPace forgets how fast the way to p was.
func (p *peer) resetPace() {
	for class := range p.lanes {
		p.lanes[class].pace = pace{}
	}
}

// repeat publishes again everything that p has not acknowledged.
func (t *table) resendAll(now time.Time, p *peer) {
	for class := range p.lanes {
		l := &p.lanes[class]
		l.rewind(now)
		t.markReady(l)
	}
}

// forget drops everything for p, and tells p.
func (t *table) forget(p *peer) {
	if p.versionErr != nil {
		return
	}
	t.drop(p)
	t.newBatch(&p.lanes[Control]) // An empty batch: its header says all.
}

// giveUp is forget for a peer that does not answer. It also reports the loss. If all that was lost
// is the news of an earlier loss, it waits until there is more to send. If the peer reports a loss
// before that, both have given up, and the news is out of date.
func (t *table) giveUp(p *peer, err error) {
	if t.drop(p) > 0 {
		t.losses = append(t.losses, loss{p.id, err})
		t.newBatch(&p.lanes[Control])
	}
}

// drop drops everything for p and ends the session. It returns the number of frames.
func (t *table) drop(p *peer) (frames int) {
	for class := range p.lanes {
		p.lanes[class].clear(func(b *batch) {
			frames += b.frames
			t.stats.BatchesLost += uint64(min(b.frames, 1))
			t.release(b)
		})
	}
	t.stats.FramesLost += uint64(frames)
	p.session, p.needsReset = 0, true
	return frames
}

// abandon drops what was never published, when the port closes.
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

func (t *table) abandonBatch(b *batch) {
	if !b.published {
		t.stats.BatchesLost++
		t.stats.FramesLost += uint64(b.frames)
	}
	t.release(b)
}
