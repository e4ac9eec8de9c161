package transport

import "time"

const (
	// stallAfter is how long a peer may acknowledge nothing before a failover begins. On a slow link, twice
	// the last round-trip time applies if that is longer.
	stallAfter = 750 * time.Millisecond

	// failoverHold is how long a failover lasts at least. Until then, messages on the primary
	// connection may be the peer's own probes, which do not prove that its batches arrive there.
	failoverHold = time.Second

	// failoverIdle is how long a failover may neither probe nor receive before it ends.
	failoverIdle = 10 * time.Second
)

// A failover is the state of a link whose messages do not get through on the primary connection, the
// port's bus. The cause may be this node's broker, the peer's, a route between the two, or the peer
// itself. The table does not try to tell these apart, and the peer gets no more time because of it.
//
//  1. A failover begins when the peer acknowledges nothing for stallAfter, or when one of several
//     brokers reports that the peer has no subscription. Either event also restarts a failover.
//  2. For as long as it lasts, every backup connection subscribes to the peer's messages.
//  3. Until the peer acknowledges something, every backup connection sends it probes.
//  4. The first backup connection that receives a message of the peer carries all messages to it.
//  5. It ends when the primary connection receives a message of the peer again.
//
// The peer needs no failover of its own, unless its primary connection is dead.
type failover struct {
	since  time.Time // when the failover began or was restarted; zero if there is none
	usedAt time.Time // when it last probed or received
	via    Bus       // the backup connection of rule 4; nil means the primary one
}

// isProbing reports whether p is in failover and has batches outstanding, but has acknowledged none since the
// failover began. Backup connections then send it probes.
func (p *peer) isProbing() bool {
	return !p.failover.since.IsZero() && !p.isAllAcked() && !p.ackedAt.After(p.failover.since)
}

// stalledAt returns when a failover begins if l, which waits for an acknowledgment, gets none. It is zero if a failover
// cannot help. The wait starts anew with each acknowledgment of either class, and with each restart of the failover.
func (t *table) stalledAt(l *lane) time.Time {
	p := l.peer
	if t.failovers == nil || p.isAbsent {
		return time.Time{}
	}
	return later(l.waitingSince, later(p.ackedAt, p.failover.since)).Add(max(stallAfter, 2*l.pace.lastRTT))
}

// failOver begins or restarts the failover of p.
func (t *table) failOver(now time.Time, p *peer) {
	t.needsBackups = t.needsBackups || !p.isProbing() // If p is being probed, backups are running already.
	p.failover = failover{since: now, usedAt: now}
	t.failovers[p.id] = p
	t.schedule(p, now.Add(failoverIdle))
}

// endFailover returns p to the primary connection.
func (t *table) endFailover(p *peer) {
	p.failover = failover{}
	delete(t.failovers, p.id)
}

// tickFailover ends the failover of p if it is idle. It returns when to check again, or zero.
func (t *table) tickFailover(now time.Time, p *peer) time.Time {
	f := &p.failover
	if p.isProbing() {
		f.usedAt = now
	}
	if f.since.IsZero() { // There is no failover.
		return time.Time{}
	}
	if end := f.usedAt.Add(failoverIdle); now.Before(end) {
		return end
	}
	t.endFailover(p)
	return time.Time{}
}

// recordArrival applies rules 4 and 5 of failover to a message from p, which may be nil. via is the backup
// connection that received the message, or nil for the primary one.
func (t *table) recordArrival(now time.Time, p *peer, via Bus) {
	if p == nil || p.failover.since.IsZero() {
		return
	}
	f := &p.failover
	if via == nil {
		if !p.isProbing() && now.Sub(f.since) >= failoverHold {
			t.endFailover(p)
		}
		return
	}
	f.usedAt = now
	if f.via == nil {
		f.via = via
		t.resume(now, p)
	}
}

// isStaleMiss reports whether a no-responders notice for p that arrived on via should be ignored. That is so
// if the link now uses another connection, or if the failover has already delivered all batches.
func (p *peer) isStaleMiss(via Bus) bool {
	return via != p.failover.via || !p.failover.since.IsZero() && p.isAllAcked()
}

// recordNoSubscriber handles a broker's notice that p has no subscription. It starts a failover if batches
// are outstanding, unless isAlone says that there is no other broker at which the peer could be.
func (t *table) recordNoSubscriber(now time.Time, p *peer, isAlone bool) {
	switch {
	case isAlone:
		p.isAbsent = true
	case !p.isAllAcked():
		t.failOver(now, p)
	}
}

// dropBackup moves the links that used a closed backup connection back to the primary one, and resends what
// may have been lost.
func (t *table) dropBackup(now time.Time, via Bus) {
	for _, p := range t.failovers {
		if p.failover.via == via {
			p.failover.via = nil
			t.resume(now, p)
		}
	}
}

// probeMessage returns a small message for the control subject of p, or nil if there is none. The message
// acknowledges all that has arrived. If possible it repeats a batch, so that the peer answers.
func (t *table) probeMessage(p *peer) []byte {
	h := header{sender: t.self}
	if p.in.epoch != 0 {
		for class, c := range p.in.classes {
			h.acks[class] = ack{epoch: p.in.epoch, number: c.last}
		}
	}
	if b := p.lanes[Control].window.first; b != nil && len(b.data) <= smallControl {
		h.epoch = p.epoch
		h.number = b.number
		h.dirty = p.isDirty
		return append(h.append(nil), b.data[batchHeader:]...)
	}
	if p.in.epoch == 0 { // There is neither a batch to repeat nor one to acknowledge.
		return nil
	}
	return h.append(nil)
}

// later returns the later of two times.
func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
