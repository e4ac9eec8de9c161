package web

import (
	"sync"
	"time"
)

// A Pulse calls a function at intervals, to send the heartbeats of a response. It has no goroutine between the calls,
// because most requests end before the first one.
type Pulse struct {
	timer *time.Timer

	mu        sync.Mutex // guards isStopped, and is held during a call
	isStopped bool
}

// NewPulse calls beat after first, and then at every interval, until beat returns false or Stop is called.
func NewPulse(first, interval time.Duration, beat func() bool) *Pulse {
	p := new(Pulse)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timer = time.AfterFunc(first, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if !p.isStopped {
			p.timer.Reset(interval) // This comes first, so that it cannot undo a call of Next during beat.
			p.isStopped = !beat()
		}
	})
	return p
}

// Next makes the next call come after d. It does not wait for a call in progress. p may be nil.
func (p *Pulse) Next(d time.Duration) {
	if p != nil {
		p.timer.Reset(d)
	}
}

// Stop ends the calls, and waits for one in progress. It may be called more than once, and p may be nil.
func (p *Pulse) Stop() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isStopped = true
	p.timer.Stop()
}
