package large

import "time"

// A Pace tells when the sender of an argument is too slow for a worker to wait for it. The zero Pace has not begun.
type Pace struct{ due time.Time }

const (
	// Limit (calls): Upload of a [large argument](#large-bodies) while other jobs wait for its worker: {minPace bytes} a
	// second, with pauses of {}. `ErrBusy`, or status 429. The clients send it again.
	maxPause = 2 * time.Second
	minPace  = 2 << 20
)

// Add records the arrival of size bytes, and returns the deadline for the next ones. The bytes extend the deadline by
// the time that they may take at minPace. So does receiving, the time spent by the receiver, which is not the sender's
// fault. The deadline is at most maxPause away, so a fast start buys no long pause. The first call starts the clock.
func (p *Pace) Add(now time.Time, size int, receiving time.Duration) (due time.Time) {
	latest := now.Add(maxPause)
	earned := p.due.Add(receiving + time.Duration(size)*time.Second/minPace)
	if p.due.IsZero() || earned.After(latest) {
		earned = latest
	}
	p.due = earned
	return p.due
}
