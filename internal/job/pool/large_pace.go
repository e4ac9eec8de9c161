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

// watchPace returns a watch that calls giveUp when the sender is too slow and other jobs wait. The caller must stop it.
func (p *Pool) watchPace(giveUp context.CancelCauseFunc) *paceWatch {
	s := new(paceWatch)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timer = time.AfterFunc(time.Until(s.pace.Add(time.Now(), 0, 0)), func() {
		hasWaiters := p.Stats().Queued > 0
		s.mu.Lock()
		defer s.mu.Unlock()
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

// receive pauses the watch while the worker reads size bytes, until done is called.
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

func (s *paceWatch) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isPaused = true
	s.timer.Stop()
}
