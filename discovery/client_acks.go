package discovery

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// stragglerWait is how long a client waits for the other registrars after the first has acknowledged.
const stragglerWait = 50 * time.Millisecond

// An ackTracker records how much of a node's log each registrar has acknowledged.
type ackTracker struct {
	acked   map[identity.UUID]uint64 // highest sequence number, by registrar
	highest uint64                   // highest sequence number that any registrar acknowledged
	want    int                      // number of registrars, as reported in the first ack of each
}

// record notes that a registrar has the log up to seq. total is the number of registrars that it reports. Only a
// registrar's first acknowledgment raises want. Otherwise one that still counts a dead peer would undo drop, and
// every Register would wait for that peer again.
func (a *ackTracker) record(registrar identity.UUID, seq uint64, total int) {
	a.highest = max(a.highest, seq)
	if a.acked == nil {
		a.acked = make(map[identity.UUID]uint64)
	}
	old, known := a.acked[registrar]
	if known || len(a.acked) < maxAckers {
		a.acked[registrar] = max(old, seq)
	}
	if !known {
		a.want = max(a.want, min(total, maxAckers))
	}
}

// lowest returns the sequence number up to which all awaited registrars have the log.
func (a *ackTracker) lowest() uint64 {
	if len(a.acked) < a.want { // Some registrar has not acknowledged anything yet.
		return 0
	}
	least := a.highest
	for _, seq := range a.acked {
		least = min(least, seq)
	}
	return least
}

// drop stops waiting for registrars that have less than seq, until they acknowledge again. It also stops waiting for
// those that have never acknowledged.
func (a *ackTracker) drop(seq uint64) {
	a.want = 0
	for registrar, has := range a.acked {
		if has < seq {
			delete(a.acked, registrar)
		}
	}
}

// An ackTimer decides when a node asks again for acknowledgments. These are more often late than lost, and each request
// makes those of all nodes later. So the pause doubles with each request, and shrinks only when none was needed.
type ackTimer struct {
	doublings   int // of ackRetry
	requestedAt time.Time
	hasAsked    bool // since the last acknowledgment
}

// isDue reports whether to ask now, for a call that has waited so long. All waiting calls share one request.
func (t *ackTimer) isDue(now time.Time, waited time.Duration) bool {
	if now.Sub(t.requestedAt) > time.Minute { // The registrars were slow long ago.
		t.reset()
	}
	pause := min(ackRetry<<t.doublings, maxAckRetry)
	if min(waited, now.Sub(t.requestedAt)) < pause {
		return false
	}
	t.requestedAt, t.hasAsked = now, true
	if pause < maxAckRetry {
		t.doublings++
	}
	return true
}

// acknowledge records that a registrar has acknowledged more of the log than any before.
func (t *ackTimer) acknowledge() {
	if !t.hasAsked {
		t.doublings = max(t.doublings-1, 0)
	}
	t.hasAsked = false
}

// reset returns to the shortest pause.
func (t *ackTimer) reset() { t.doublings = 0 }
