package transport

import (
	"bytes"
	"time"
)

const (
	// directVersion is the first version of the wire whose nodes read notes.
	directVersion = 3

	// offerAfter is after how many messages to a peer a road is worth its handshake. Heartbeats
	// alone are as many after two seconds.
	offerAfter = 8

	// After an offer, the next one waits for firstOffer, and then twice as long each time, up to
	// lastOffer. A road that has lasted for so long starts that anew.
	minOfferDelay = 4 * time.Second
	maxOfferDelay = time.Minute
)

// A roadState is what the table knows of the road to a peer.
type directState struct {
	conn    *directConn // nil: batches go by the bus
	since   time.Time   // when road was built
	sent    int         // messages by the bus since the last offer
	offerAt time.Time   // no offer before
	delay   time.Duration
	ticket  []byte // of the last offer, until it is used

	closedID uint64 // the last road whose end the peer has reported, and so survived
	brokenID uint64 // the road that has just broken, while the peer's port is closed; else zero
	misses   int    // how often nobody has subscribed since then, and since the peer's last batch
}

// suspect records whether the peer's port is closed after a road has broken.
func (s *directState) setRefusing(connID uint64, isRefusing bool) {
	if s.brokenID = connID; !isRefusing {
		s.brokenID, s.misses = 0, 0
	}
}

// leads reports whether this node makes the first offer to p. Only one of two nodes does, so that
// they build one road.
func (t *table) offersFirst(p *peer) bool { return bytes.Compare(t.self[:], p.id[:]) < 0 }

// wantsRoad counts a message that goes to p by the bus, and reports whether to offer a road now.
func (t *table) shouldOffer(now time.Time, p *peer) bool {
	s := &p.direct
	if s.sent++; s.sent < offerAfter || now.Before(s.offerAt) {
		return false
	}
	if !t.offersFirst(p) || !p.isVersionKnown || t.version(p) < directVersion || p.versionErr != nil || len(t.directPeers) >= maxDirectConns {
		return false
	}
	s.delay = min(max(minOfferDelay, 2*s.delay), maxOfferDelay)
	s.sent, s.offerAt = 0, now.Add(s.delay)
	return true
}

// pave gives p a road, and reports whether there is room for it. Batches on it may overtake those on
// the bus. The peer then reports a gap, as after any loss.
func (t *table) attach(now time.Time, p *peer, c *directConn) bool {
	if len(t.directPeers) >= maxDirectConns || p.isForgotten {
		return false
	}
	t.directPeers[p.id] = p
	p.direct.conn, p.direct.since = c, now
	p.resetPace()
	return true
}

// unpave takes the road of p out of use and returns it, or nil. What was on it may be lost, in
// both directions.
func (t *table) detach(now time.Time, p *peer) *directConn {
	c := p.direct.conn
	if c == nil {
		return nil
	}
	delete(t.directPeers, p.id)
	if p.direct.conn = nil; now.Sub(p.direct.since) >= maxOfferDelay {
		p.direct.delay = 0
	}
	t.resume(now, p)
	return c
}

// blockedAt returns when the road counts as blocked if l, which waits for an acknowledgment, gets
// none. It is zero if there is no road.
func (t *table) blockedAt(l *lane) time.Time {
	switch s := &l.peer.direct; {
	case s.conn == nil:
		return time.Time{}
	case s.since.After(l.waitingSince):
		return s.since.Add(t.directTimeout)
	}
	return l.waitingSince.Add(t.directTimeout)
}

// missed records that nobody subscribes for p. If its port is closed, too, the link is lost. One miss
// may overtake the last batches of a peer that has closed in order. And if this node has just been
// without a broker, the peer may still be.
func (t *table) recordMiss(now time.Time, p *peer) {
	if p == nil || p.direct.brokenID == 0 || p.direct.brokenID == p.direct.closedID || now.Sub(t.restoredAt) < t.grace {
		return
	}
	if p.direct.misses++; p.direct.misses == 2 {
		p.direct.closedID = p.direct.brokenID // It is reported once.
		t.forget(p)
		t.losses = append(t.losses, loss{p.id, ErrGone})
	}
}
