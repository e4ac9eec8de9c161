package program

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
)

// Limit (go): Time for each function of `service.Defer`: {}. Its `ctx` ends, the next one begins, and the exit code is 1.
const cleanupTimeout = 10 * time.Second

// A cleanup is a function of service.Defer.
type cleanup struct {
	run    func(context.Context) error
	source string // The file and line that have added it.
}

// Defer implements service.Defer, which must call it directly.
func Defer(ctx context.Context, f func(context.Context) error) error {
	s, err := sourcesOf(ctx, "service.Defer")
	if err != nil {
		return err
	}
	if f == nil {
		return fmt.Errorf("%w: service.Defer needs a function, and got nil", cluster.ErrMisuse)
	}
	_, file, line, _ := runtime.Caller(2) // Without a caller, the error names no place.
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cleanups = append(s.cleanups, cleanup{f, fmt.Sprintf("%s:%d", file, line)})
	return nil
}

// cleanUp runs the functions of service.Defer, newest first. A failure does not keep the others from running.
func (s *sources) cleanUp() {
	for c, ok := s.nextCleanup(); ok; c, ok = s.nextCleanup() {
		if err := c.call(context.WithoutCancel(s.life)); err != nil {
			// Log: The function that `service.Defer` got at `source` has failed, or has not returned in time.
			s.log.Error("cleanup failed", slog.String("source", c.source), slog.String("error", err.Error()))
			s.fail(fmt.Errorf("the function of service.Defer at %s has failed: %w", c.source, err))
		}
	}
}

func (s *sources) nextCleanup() (c cleanup, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := len(s.cleanups) - 1
	if last < 0 {
		return cleanup{}, false
	}
	c, s.cleanups = s.cleanups[last], s.cleanups[:last]
	return c, true
}

// call runs c, and abandons it if it ignores its deadline. The end of the process then ends it.
func (c cleanup) call(ctx context.Context) error {
	ctx, stop := context.WithTimeout(ctx, cleanupTimeout)
	defer stop()
	result := make(chan error, 1)
	var wg sync.WaitGroup
	wg.Go(func() { shutdown.Guard(func() error { return c.run(ctx) }, func(err error) { result <- err }) })
	select {
	case err := <-result:
		wg.Wait()
		return err
	case <-time.After(cleanupTimeout + lastWait):
		return errors.New("it has not returned within " + cleanupTimeout.String())
	}
}
