package transport

import (
	"cmp"
	"time"
)

const (
	// firstPace is how many bytes of a lane are under way at first, and minPace
	// the fewest to which a slow link brings that down. The most is windowBound.
	initialWindow = 2 * ackBytes
	minWindow     = 2 * batchSize

	// paceSlack is how much longer than the quickest acknowledgment another one
	// may take before the link counts as full. Receivers delay some on purpose.
	paceSlack = ackDelay + 50*time.Millisecond
)

// A pace says how much of a lane may be under way. What a link cannot carry at once waits in brokers,
// where it delays everything else between the nodes, heartbeats and cancels, too. So if
// acknowledgments take longer than they could, less is sent, until they come soon again.
type pace struct {
	limit   int           // bytes; zero: firstPace
	minRTT  time.Duration // the shortest time that an acknowledgment has taken, or zero
	lastRTT time.Duration // what the last one has taken
	cutAt   uint64        // the newest batch when limit was cut; it says nothing about what followed
}

// bound returns how many bytes may be under way. One more batch of any size may join fewer.
func (p *pace) window() int { return cmp.Or(p.limit, initialWindow) }

// acknowledged adapts the pace when so many of the bytes under way have arrived. The newest batch among
// them has that number, and last is the newest of all. If it was sent more than once, nobody knows
// which time counts.
func (p *pace) acknowledged(rtt time.Duration, isRepeated bool, arrived, inFlight int, number, last uint64) {
	p.lastRTT = rtt
	if isRepeated {
		return
	}
	if p.minRTT == 0 || rtt < p.minRTT {
		p.minRTT = max(rtt, 1)
	}
	switch {
	case rtt <= p.minRTT+paceSlack/2:
		if 2*inFlight >= p.window() { // Otherwise, the link may carry no more than this.
			p.limit = min(p.window()+arrived, maxWindow)
		}
	case rtt > p.minRTT+paceSlack && number > p.cutAt:
		p.limit, p.cutAt = max(p.window()/2, minWindow), last
	}
}

// patience returns how long to wait for an acknowledgment before the first repetition.
func (p *pace) retryTimeout() time.Duration {
	return min(max(minRetryDelay, 2*p.lastRTT), maxRetryDelay)
}
