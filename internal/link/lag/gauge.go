package lag

import "time"

const (
	// minLag is the longest delay that a busy machine on a fast link explains.
	minLag = 200 * time.Millisecond
	// slackFactor leaves TCP the time to repeat a packet twice.
	slackFactor = 6
	// MaxSlack is the most that a slow link adds to a timeout.
	//
	// Limit (failures): Extra time for a peer or a server behind a full link: {} at most. It is six times the measured
	// delay, and none on an idle or fast link.
	MaxSlack = 20 * time.Second
	// peakLasts is how long the longest delay counts although shorter ones follow.
	peakLasts = 10 * time.Second
)

// A Gauge measures by how much round trips exceed the fastest one. The zero value is ready. It has no clock, and is not
// safe for concurrent use.
type Gauge struct {
	fastest time.Duration // Zero before the first round trip.
	last    time.Duration // The delay of the last one.
	lastAt  time.Time
	peak    time.Duration
	peakAt  time.Time
}

// Add records a round trip that has ended at now. isLoaded says that much data was on the link. Otherwise one long round
// trip does not count, because the peer may have paused.
func (g *Gauge) Add(now time.Time, took time.Duration, isLoaded bool) {
	if !isLoaded && (g.fastest == 0 || took < g.fastest) {
		g.fastest = max(took, 1)
	}
	if !isLoaded && now.Sub(g.lastAt) < took { // The same pause may have delayed both.
		return
	}
	delay, before := took-g.fastest, g.last
	g.last, g.lastAt = delay, now
	if !isLoaded {
		delay = min(delay, before)
	}
	if delay >= g.peak || now.Sub(g.peakAt) > peakLasts {
		g.peak, g.peakAt = delay, now
	}
}

// Slack returns how much longer than usual an answer may take.
func (g *Gauge) Slack(now time.Time) time.Duration {
	if g.peak <= minLag || now.Sub(g.peakAt) > 2*peakLasts+MaxSlack {
		return 0
	}
	return min(slackFactor*g.peak, MaxSlack)
}
