package process

import (
	"math"
	"time"
)

// An Instant is a moment on a clock of this machine that nobody can set. On Linux, macOS and Windows, the clock runs
// during suspend. A synctest bubble does not replace it. The zero Instant stands for none.
type Instant int64

// Add returns i+d, or the last Instant if that would overflow.
func (i Instant) Add(d time.Duration) Instant {
	if d > 0 && i > math.MaxInt64-Instant(d) {
		return math.MaxInt64
	}
	return i + Instant(d)
}

// Sub returns i-j.
func (i Instant) Sub(j Instant) time.Duration { return time.Duration(i - j) }
