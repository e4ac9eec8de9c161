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
func (t *table) activate(p *peer, at time.Time) {
	switch {
	case at.IsZero():
		return
	case !p.isActive:
		p.isActive, p.lookAt = true, at
		heap.Push(&t.active, p)
	case at.Before(p.lookAt):
		p.lookAt = at
		heap.Fix(&t.active, p.place)
	}
	t.wake(at)
}

// deadlines is a heap of the peers to check, the earliest first. A node may have thousands of
// peers, of which few are due at a time.
type deadlines []*peer

func (d deadlines) Len() int           { return len(d) }
func (d deadlines) Less(i, j int) bool { return d[i].lookAt.Before(d[j].lookAt) }
func (d deadlines) Swap(i, j int) {
	d[i], d[j] = d[j], d[i]
	d[i].place, d[j].place = i, j
}

// Push implements [heap.Interface].
func (d *deadlines) Push(p any) {
	last := p.(*peer) //nolint:forcetypeassert // Nothing else is pushed.
	last.place = len(*d)
	*d = append(*d, last)
}

// Pop implements [heap.Interface].
func (d *deadlines) Pop() any {
	n := len(*d) - 1
	last := (*d)[n]
	(*d)[n] = nil
	*d = (*d)[:n]
	last.isActive = false
	return last
}

// wake makes the next tick happen at that time or earlier.
func (t *table) wake(at time.Time) { t.wakeAt = earlier(t.wakeAt, at) }

// tick does what is due.
func (t *table) tick(now time.Time) {
	if t.wakeAt.IsZero() || now.Before(t.wakeAt) {
		return
	}
	isLate := now.Sub(t.wakeAt) > lateTick
	t.wakeAt = time.Time{}
	if t.isDown {
		t.isDown = now.Before(t.downTill)
		if t.isDown {
			t.wake(t.downTill)
		}
	}
	t.dueNow = t.dueNow[:0]
	for len(t.active) > 0 && !now.Before(t.active[0].lookAt) {
		t.dueNow = append(t.dueNow, heap.Pop(&t.active).(*peer)) //nolint:forcetypeassert // Nothing else is in it.
	}
	for _, p := range t.dueNow {
		t.activate(p, t.tickPeer(now, p, isLate))
	}
	clear(t.dueNow)
	if len(t.active) > 0 {
		t.wake(t.active[0].lookAt)
	}
}

// tickPeer checks p and returns when to check it again, or zero if there is no need to.
func (t *table) tickPeer(now time.Time, p *peer, isLate bool) (next time.Time) {
	for class := range p.lanes {
		l := &p.lanes[class]
		if l.window.first == nil {
			continue
		}
		end := l.heardAt.Add(t.grace) // A link that is slow is not lost.
		if isLate {
			end = now.Add(lateTick)
		}
		if !now.Before(end) {
			why := "nothing acknowledged"
			if t.isCut {
				why = "this node has had no connection"
			}
			t.giveUp(p, fmt.Errorf("%s for %v", why, t.grace))
			break
		}
		if at := t.blockedAt(l); !at.IsZero() && !now.Before(at) {
			t.blocked = append(t.blocked, t.unpave(now, p))
		}
		if at := t.stalledAt(l); !at.IsZero() && !now.Before(at) {
			t.failOver(now, p)
		}
		next = earlier(next, earlier(t.blockedAt(l), t.stalledAt(l)))
		next = earlier(next, earlier(end, l.check(now)))
		t.serve(l)
	}
	next = earlier(next, t.tickFailover(now, p))
	switch due := p.in.due(); {
	case due.IsZero(), p.isQueued: // To look at those again costs more than to tell them.
	case now.Before(due):
		next = earlier(next, due)
	default:
		t.tell(p)
	}
	return next
}

// restore is called when the bus works again. Messages that were on their way, in either direction,
// may be lost. Ours are sent again, and the peers are asked to repeat theirs. The way to them may be
// another one by now.
func (t *table) restore(now time.Time) {
	t.isDown, t.isCut, t.restoredAt = false, false, now
	for _, p := range t.peers {
		t.resume(now, p)
	}
}

// resume is restore for one peer.
func (t *table) resume(now time.Time, p *peer) {
	p.forgetPace()
	t.repeat(now, p)
	if p.in.session != 0 && now.Sub(p.usedAt) < forgetAfter {
		p.in.askAgain(now)
		t.activate(p, p.in.due())
		t.tell(p)
	}
}

// forgetPace forgets how fast the way to p was.
func (p *peer) forgetPace() {
	for class := range p.lanes {
		p.lanes[class].pace = pace{}
	}
}

// repeat publishes again everything that p has not acknowledged.
func (t *table) repeat(now time.Time, p *peer) {
	for class := range p.lanes {
		l := &p.lanes[class]
		l.rewind(now)
		t.serve(l)
	}
}

// forget drops everything for p, and tells p.
func (t *table) forget(p *peer) {
	if p.foreign != nil {
		return
	}
	t.drop(p)
	t.begin(&p.lanes[Control]) // An empty batch: its header says all.
}

// giveUp is forget for a peer that does not answer. It also reports the loss. If all that was lost
// is the news of an earlier loss, it waits until there is more to send. If the peer reports a loss
// before that, both have given up, and the news is out of date.
func (t *table) giveUp(p *peer, err error) {
	if t.drop(p) > 0 {
		t.losses = append(t.losses, loss{p.id, err})
		t.begin(&p.lanes[Control])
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
	p.session, p.owes = 0, true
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
