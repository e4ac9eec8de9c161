package main

import (
	"sync"
	"time"
)

// pauses measures for how long this process did not run, as after Ctrl-Z or while a laptop sleeps.
type pauses struct {
	mu    sync.Mutex  // Guards what follows.
	timer *time.Timer // nil after stop.
	last  time.Time   // By the wall clock, which goes on while the machine sleeps.
	max   time.Duration
}

// pauseStep is how often pauses looks at the clock.
const pauseStep = 250 * time.Millisecond

// watchPauses measures until stop is called.
func watchPauses() *pauses {
	p := &pauses{last: time.Now().Round(0)}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timer = time.AfterFunc(pauseStep, func() { p.longest() })
	return p
}

// longest returns the longest pause so far.
func (p *pauses) longest() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now().Round(0)
	p.last, p.max = now, max(p.max, now.Sub(p.last))
	if p.timer != nil {
		p.timer.Reset(pauseStep)
	}
	return p.max
}

func (p *pauses) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timer.Stop()
	p.timer = nil
}
