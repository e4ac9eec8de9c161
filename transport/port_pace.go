package transport

import (
	"cmp"
	"time"

	"github.com/tandem-actors/tandem/internal/link/lag"
)

const (
	// initialWindow is the window of a data lane before anything has been measured, and on a link that needs
	// slowTrip longer than it could.
	initialWindow = lag.Small
	slowTrip      = 400 * time.Millisecond

	// paceLasts is how long a window outlasts the traffic for which it has grown. The link may get slower meanwhile.
	paceLasts = 5 * time.Second

	// minWindow is the smallest window on any other congested link. The largest window is maxWindow.
	minWindow = 2 * batchSize

	// paceSlack is how far a round trip may exceed the fastest one before the link counts as congested. It
	// includes ackDelay, because receivers delay acknowledgments on purpose.
	paceSlack = ackDelay + 50*time.Millisecond
)

// A pace is the delay-based congestion control of a lane. Data that a link cannot carry at once queues up in
// brokers, where it also delays heartbeats and cancels. So the window shrinks when round trips get slower,
// and grows again when they are fast. If the route to a peer gets slower by more than paceSlack and neither node
// reconnects, the link counts as congested, and large data stays slow.
type pace struct {
	limit   int           // the window in bytes; zero means initialWindow
	minRTT  time.Duration // the shortest round-trip time seen, or zero
	lastRTT time.Duration // the most recent round-trip time

	// cutAt is the number of the newest batch at the time limit was last halved. Batches up to it were sent
	// with the old window, so their delay does not halve the window again.
	cutAt uint64
	// movedAt is the number of the newest batch that was first sent on an earlier route.
	movedAt uint64

	usedAt time.Time // when much data was last unacknowledged
}

// window returns how many bytes may be unacknowledged. Below that, a lane may send one more batch of any
// size.
func (p *pace) window() int { return cmp.Or(p.limit, initialWindow) }

// sent records that inFlight bytes are unacknowledged now. If that is much data after a pause of paceLasts, the window
// starts anew.
func (p *pace) sent(now time.Time, inFlight int) {
	if inFlight <= bulk {
		return
	}
	if now.Sub(p.usedAt) > paceLasts {
		p.limit = 0
	}
	p.usedAt = now
}

// acknowledged adapts the window after an acknowledgment that covered arrived of the inFlight bytes. number
// is the newest batch that it covered, rtt is that batch's round-trip time, and last is the newest batch
// sent. A resent batch does not change the window, because it is unknown which copy was acknowledged.
func (p *pace) acknowledged(rtt time.Duration, isRepeated bool, arrived, inFlight int, number, last uint64) {
	p.lastRTT = rtt
	if isRepeated && number <= p.movedAt { // Its first copy may have been faster than this route can be.
		return
	}
	if p.minRTT == 0 || rtt < p.minRTT {
		p.minRTT = max(rtt, 1) // Zero would mean that nothing was measured.
	}
	if isRepeated {
		return
	}
	switch {
	case rtt <= p.minRTT+paceSlack/2:
		// Grow only a window that is at least half used. Less traffic does not show that the link can carry
		// more.
		if 2*inFlight >= p.window() {
			p.limit = min(p.window()+arrived, maxWindow)
		}
	case rtt > p.minRTT+slowTrip && number > p.cutAt:
		p.limit, p.cutAt = max(p.window()/2, initialWindow), last
	case rtt > p.minRTT+paceSlack && number > p.cutAt:
		p.limit, p.cutAt = max(p.window()/2, minWindow), last
	}
}

// correctMinRTT lowers minRTT to small, the round trip of small messages, if batches need far longer because of their
// size. The window then starts anew. small is zero if it is unknown.
func (p *pace) correctMinRTT(small time.Duration) {
	if small > 0 && p.minRTT > small+slowTrip {
		p.minRTT, p.limit = small, initialWindow
	}
}

// retryTimeout returns how long to wait for an acknowledgment before the first resend.
func (p *pace) retryTimeout() time.Duration {
	return min(max(minRetryDelay, 2*p.lastRTT), maxRetryDelay)
}
