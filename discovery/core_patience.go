package discovery

import "time"

// Times of rule 16.
const (
	lateBy  = 500 * time.Millisecond // a heartbeat that is delayed by more is late; TCP needs longer to repeat a packet twice
	lateFor = time.Minute            // how long a late heartbeat counts

	// spareFor is how long a run may be silent on a poor network. It takes up to 6 seconds to give
	// up a stalled connection, and each failed attempt to connect takes 1 to 3 more.
	spareFor = 20 * time.Second
)

// wasLate reports whether a heartbeat of the run has come late recently.
func (j *judged) wasLate(now time.Time) bool { return now.Sub(j.late) < lateFor }

// isSpared reports whether a run that does not answer gets more time, because the network may be
// at fault (rule 16).
func (c *core) isSpared(now time.Time, o *run) bool {
	if o.replaced || now.Sub(o.heard) >= spareFor {
		return false
	}
	return o.wasLate(now) || c.areManyLate(now)
}

// areManyLate reports whether more than 30 % of the runs were late. One slow node must not delay
// all evictions of a large cluster.
func (c *core) areManyLate(now time.Time) bool {
	late, live := 0, 0
	for _, o := range c.list {
		if c.hasObit(o.head.Node.UUID) {
			continue
		}
		live++
		if o.wasLate(now) {
			late++
		}
	}
	return late > live*3/10
}
