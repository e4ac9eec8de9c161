package pool

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/job/large"
)

var errSlowSender = errors.New("it came too slowly, and other jobs were waiting")

// waitersPoll is how often the pool looks for waiting jobs while the sender of an argument is slow.
const waitersPoll = 100 * time.Millisecond

// A paceWatch takes the worker away from a slow sender when other jobs wait (L4 of package large).
type paceWatch struct {
	mu       sync.Mutex // Guards what follows.
	pace     large.Pace
	timer    *time.Timer
	isPaused bool // The sender does not count as slow, because the worker reads, or because the watch has ended.
}

// watchPace watches the upload of a large argument, which occupies a worker. It calls giveUp if the next bytes are
// overdue while other jobs wait. If none wait, it keeps polling for some. The caller must stop the watch.
func (p *Pool) watchPace(giveUp context.CancelCauseFunc) *paceWatch {
	s := new(paceWatch)
	s.mu.Lock()
	defer s.mu.Unlock()
	// Adding no bytes starts the clock, and returns the first deadline.
	s.timer = time.AfterFunc(time.Until(s.pace.Add(time.Now(), 0, 0)), func() {
		hasWaiters := p.Stats().Queued > 0
		s.mu.Lock()
		defer s.mu.Unlock()
		// The watch was stopped, or the worker is reading, which is not the sender's fault.
		if s.isPaused {
			return
		}
		if hasWaiters {
			giveUp(errSlowSender)
		} else {
			s.timer.Reset(waitersPoll)
		}
	})
	return s
}

// receive pauses the watch for a slow sender while the worker reads size bytes. done resumes it, with a deadline that
// is extended for these bytes and for the time that the worker took.
func (s *paceWatch) receive(size int) (done func()) {
	s.stop()
	began := time.Now()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.isPaused = false
		s.timer.Reset(time.Until(s.pace.Add(time.Now(), size, time.Since(began))))
	}
}

// stop suspends the watch for a slow sender. isPaused also disarms a timer function that is already running.
func (s *paceWatch) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isPaused = true
	s.timer.Stop()
}
