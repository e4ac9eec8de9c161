package lease

import "time"

// A clock measures the time since its first reading. Go's monotonic clock stops while the machine sleeps, so a holder
// also counts forward steps of the wall clock. A wrong step can only end a term early.
type clock struct {
	last    time.Time
	elapsed time.Duration
}

func (c *clock) now() time.Duration {
	now := time.Now()
	if !c.last.IsZero() {
		c.advance(now.Sub(c.last), now.Round(0).Sub(c.last.Round(0)))
	}
	c.last = now
	return c.elapsed
}

// advance adds the time between two readings, given by the monotonic clock and by the wall clock.
func (c *clock) advance(monotonic, wall time.Duration) {
	if wall-monotonic > time.Millisecond { // A smaller difference is the noise of reading two clocks.
		monotonic = wall
	}
	c.elapsed += monotonic
}
