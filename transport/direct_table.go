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
	firstOffer = 4 * time.Second
	lastOffer  = time.Minute
)

// A roadState is what the table knows of the road to a peer.
type roadState struct {
	road    *road     // nil: batches go by the bus
	since   time.Time // when road was built
	sent    int       // messages by the bus since the last offer
	offerAt time.Time // no offer before
	delay   time.Duration
	ticket  []byte // of the last offer, until it is used

	closed uint64 // the last road whose end the peer has reported, and so survived
	broken uint64 // the road that has just broken, while the peer's port is closed; else zero
	misses int    // how often nobody has subscribed since then, and since the peer's last batch
}

// suspect records whether the peer's port is closed after a road has broken.
func (w *roadState) suspect(road uint64, isRefusing bool) {
	if w.broken = road; !isRefusing {
		w.broken, w.misses = 0, 0
	}
}

// leads reports whether this node makes the first offer to p. Only one of two nodes does, so that
// they build one road.
func (t *table) leads(p *peer) bool { return bytes.Compare(t.self[:], p.id[:]) < 0 }

// wantsRoad counts a message that goes to p by the bus, and reports whether to offer a road now.
func (t *table) wantsRoad(now time.Time, p *peer) bool {
	w := &p.way
	if w.sent++; w.sent < offerAfter || now.Before(w.offerAt) {
		return false
	}
	if !t.leads(p) || !p.isHeard || t.version(p) < directVersion || p.foreign != nil || len(t.paved) >= maxRoads {
		return false
	}
	w.delay = min(max(firstOffer, 2*w.delay), lastOffer)
	w.sent, w.offerAt = 0, now.Add(w.delay)
	return true
}

// pave gives p a road, and reports whether there is room for it. Batches on it may overtake those on
// the bus. The peer then reports a gap, as after any loss.
func (t *table) pave(now time.Time, p *peer, r *road) bool {
	if len(t.paved) >= maxRoads || p.isForgotten {
		return false
	}
	t.paved[p.id] = p
	p.way.road, p.way.since = r, now
	p.forgetPace()
	return true
}

// unpave takes the road of p out of use and returns it, or nil. What was on it may be lost, in
// both directions.
func (t *table) unpave(now time.Time, p *peer) *road {
	r := p.way.road
	if r == nil {
		return nil
	}
	delete(t.paved, p.id)
	if p.way.road = nil; now.Sub(p.way.since) >= lastOffer {
		p.way.delay = 0
	}
	t.resume(now, p)
	return r
}

// blockedAt returns when the road counts as blocked if l, which waits for an acknowledgment, gets
// none. It is zero if there is no road.
func (t *table) blockedAt(l *lane) time.Time {
	switch w := &l.peer.way; {
	case w.road == nil:
		return time.Time{}
	case w.since.After(l.heardAt):
		return w.since.Add(t.roadPatience)
	}
	return l.heardAt.Add(t.roadPatience)
}

// missed records that nobody subscribes for p. If its port is closed, too, the link is lost. One miss
// may overtake the last batches of a peer that has closed in order. And if this node has just been
// without a broker, the peer may still be.
func (t *table) missed(now time.Time, p *peer) {
	if p == nil || p.way.broken == 0 || p.way.broken == p.way.closed || now.Sub(t.restoredAt) < t.grace {
		return
	}
	if p.way.misses++; p.way.misses == 2 {
		p.way.closed = p.way.broken // It is reported once.
		t.forget(p)
		t.losses = append(t.losses, loss{p.id, ErrGone})
	}
}
