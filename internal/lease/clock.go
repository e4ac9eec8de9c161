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
		passed := now.Sub(c.last)
		// A smaller difference is the noise of reading two clocks.
		if wall := now.Round(0).Sub(c.last.Round(0)); wall-passed > time.Millisecond {
			passed = wall
		}
		c.elapsed += passed
	}
	c.last = now
	return c.elapsed
}
