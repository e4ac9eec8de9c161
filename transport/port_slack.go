package transport

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// bulk is the size above which data may hold up acknowledgments on a slow link.
const bulk = 4 << 10

// Slack returns how much longer than usual an answer of node may take, because data fills the link. It is zero on an
// idle or fast link, and 20 seconds at most. It does not grow while the node is silent. It does not prolong
// [PortConfig.Grace].
func (p *Port) Slack(node identity.UUID) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	to := p.table.peers[node]
	if to == nil {
		return 0
	}
	now := time.Now()
	slack := max(to.lanes[Control].slack(now), to.lanes[Data].slack(now))
	if bus, ok := p.bus.(*NATS); ok { // The data may be that of other peers.
		slack = max(slack, bus.socket.Load().slack())
	}
	return slack
}

// Moved returns when node was last heard while much data was on its way to or from it, or zero.
func (p *Port) Moved(node identity.UUID) (at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if to := p.table.peers[node]; to != nil {
		at = later(to.movedAt, to.lastBulk())
	}
	return at
}

// recordMove notes a message of that size from p, if data in either direction explains late acknowledgments.
func (p *peer) recordMove(now time.Time, size int) {
	if size > bulk {
		p.bulkAt = now
	}
	if size > bulk || p.lanes[Control].isBulky() || p.lanes[Data].isBulky() {
		p.movedAt = now
	}
}

// lastBulk returns when much data has last arrived from p: a large batch, or a part of one on a direct connection.
func (p *peer) lastBulk() time.Time {
	if c := p.direct.conn; c != nil && c.tcp != nil {
		return later(p.bulkAt, c.tcp.lastFullRead())
	}
	return p.bulkAt
}

// isBulky reports whether much data of l is unacknowledged.
func (l *lane) isBulky() bool { return l.cost-int(l.last-l.acked)*batchCost > bulk }

// slack returns how much longer than usual the next acknowledgment of l may take.
func (l *lane) slack(now time.Time) time.Duration {
	slack := l.peer.gauge.Slack(now)
	if l.window.first != nil {
		slack += max(0, l.peer.lastBulk().Sub(l.waitingSince))
	}
	return min(slack, lag.MaxSlack)
}

// routeSlack returns how much longer than usual l waits before it takes another connection, on which it sends
// everything again. That is its slack, but a peer that is heard gets up to stallAfter for the first large batch. It
// gets no more, because it may receive nothing.
func (l *lane) routeSlack(now time.Time) time.Duration {
	return max(l.slack(now), min(l.peer.movedAt.Sub(l.waitingSince), stallAfter))
}

// probeTail makes l send an empty batch behind its window, where it would otherwise repeat data that may only be slow.
// If something is lost, the peer reports the gap.
func (t *table) probeTail(l *lane) {
	if last := l.window.last; !last.isTail {
		l.last++
		b := &batch{data: make([]byte, batchHeader), serial: last.serial, number: l.last, takenAt: last.takenAt, published: true, isTail: true}
		l.window.push(b)
		l.cost += b.cost()
		t.unacked += b.cost()
	}
	l.resendNext, l.probe = l.window.last, 0
}
