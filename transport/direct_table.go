package transport

import (
	"bytes"
	"time"
)

const (
	// proposeAfter is the number of messages to a peer after which a direct connection is worth its handshake.
	proposeAfter = 8

	// proposeAfterBeats is the number of heartbeats and answers to heartbeats that also cause a proposal. They show that a
	// call lasts, and only a direct connection without a tunnel tells at once when the peer dies. In one interval, a node sends two: its
	// own heartbeat, and its answer to the peer's. A limit of one would often be reached during a brief call.
	proposeAfterBeats = 2

	// The delay between proposals to a peer starts at minProposalDelay and doubles up to maxProposalDelay. A
	// connection that has lasted for maxProposalDelay resets the delay.
	minProposalDelay = 4 * time.Second

	maxProposalDelay = time.Minute
)

// A directState is the table's state for the direct connection to one peer.
type directState struct {
	conn      *directConn   // nil while batches go over the bus
	since     time.Time     // when conn was attached
	sent      int           // messages sent over the bus since the last proposal
	beats     int           // heartbeats and their answers since the last proposal
	proposeAt time.Time     // the earliest time for the next proposal
	delay     time.Duration // the current delay between proposals
	ticket    []byte        // the secret of the last proposal, until it is used

	// closedID is the last connection that the peer reported as closed. The peer outlived that connection, so
	// its end is no sign of death. recordMiss also sets closedID, to report a death only once.
	closedID uint64

	// brokenID is the connection that has just broken, for as long as the peer's port refuses connections.
	// Otherwise it is zero.
	brokenID uint64

	// misses counts the no-responders notices since brokenID was set. A batch from the peer resets it.
	misses int
}

// setRefusing records whether the peer's port refuses connections after connection connID broke.
func (s *directState) setRefusing(connID uint64, isRefusing bool) {
	s.brokenID = connID
	if !isRefusing {
		s.brokenID, s.misses = 0, 0
	}
}

// proposesFirst reports whether this node makes the first proposal to p. Only the node with the lower uuid does,
// so that two nodes open only one connection.
func (t *table) proposesFirst(p *peer) bool { return bytes.Compare(t.self[:], p.id[:]) < 0 }

// countBeat counts a heartbeat or its answer toward the next proposal, unless there is a connection.
func (s *directState) countBeat() {
	if s.conn == nil {
		s.beats++
	}
}

// shouldPropose counts a message that goes to p over the bus, and reports whether to propose a direct connection now. If
// so, it also sets the delay before the next proposal. The peer must be known to understand proposals, and the port
// must have room for a connection.
func (t *table) shouldPropose(now time.Time, p *peer) bool {
	s := &p.direct
	s.sent++
	talksRegularly := s.sent >= proposeAfter || s.beats >= proposeAfterBeats
	if !talksRegularly || now.Before(s.proposeAt) || now.Before(t.directFrom) {
		return false
	}
	if !t.proposesFirst(p) || !p.isHeard || len(t.directPeers) >= maxDirectConns {
		return false
	}
	s.delay = min(max(minProposalDelay, 2*s.delay), maxProposalDelay)
	s.sent = 0
	s.beats = 0
	s.proposeAt = now.Add(s.delay)
	return true
}

// attach makes c the direct connection to p. It returns false if the port has too many connections, has
// forgotten p, or has just been reset. Batches on c may overtake those still on the bus. The peer then reports a gap, as after any
// loss.
func (t *table) attach(now time.Time, p *peer, c *directConn) bool {
	if len(t.directPeers) >= maxDirectConns || p.isForgotten || now.Before(t.directFrom) {
		return false
	}
	t.directPeers[p.id] = p
	p.direct.conn, p.direct.since = c, now
	p.resetPace()
	return true
}

// detach takes the direct connection to p out of use and returns it, or nil if there is none. Batches in
// flight may be lost in both directions, so the link resumes on the bus.
func (t *table) detach(now time.Time, p *peer) *directConn {
	c := p.direct.conn
	if c == nil {
		return nil
	}
	delete(t.directPeers, p.id)
	p.direct.conn = nil
	if now.Sub(p.direct.since) >= maxProposalDelay { // It has worked for long, so propose again soon.
		p.direct.delay = 0
	}
	t.resume(now, p)
	return c
}

// blockedAt returns when the direct connection times out if l, which waits for an acknowledgment, gets none.
// It returns zero if the peer has no direct connection.
func (t *table) blockedAt(l *lane) time.Time {
	switch s := &l.peer.direct; {
	case s.conn == nil:
		return time.Time{}
	case s.since.After(l.waitingSince): // A new connection gets the full timeout.
		return s.since.Add(t.directTimeout)
	}
	return l.waitingSince.Add(t.directTimeout)
}

// recordMiss records a no-responders notice for p, which may be nil. If the peer's port also refuses
// connections, the second notice ends the link with ErrGone. One is not enough, because it may overtake the
// last batches of a peer that shut down cleanly. Notices do not count shortly after this node's bus has
// reconnected, because the peer may still be reconnecting.
func (t *table) recordMiss(now time.Time, p *peer) {
	hasBrokenConn := p != nil && p.direct.brokenID != 0 && p.direct.brokenID != p.direct.closedID
	if !hasBrokenConn || now.Sub(t.restoredAt) < t.grace {
		return
	}
	if p.direct.misses++; p.direct.misses == 2 {
		p.direct.closedID = p.direct.brokenID // Report the loss only once.
		t.forget(p)
		t.losses = append(t.losses, loss{p.id, ErrGone})
	}
}
