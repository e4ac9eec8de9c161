package program

import (
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/stopping"
)

// Go implements service.Go.
func Go(ctx context.Context, run func(context.Context) error) error {
	s, err := sourcesOf(ctx, "service.Go")
	if err != nil {
		return err
	}
	s.start(func(t *task) {
		ctx, cancel := context.WithCancelCause(stopping.WithTask(stopping.With(ctx, s.accepting.Done()), t))
		defer cancel(nil)
		defer context.AfterFunc(s.accepting, func() { cancel(context.Cause(s.accepting)) })()
		err := run(ctx)
		hasObeyed := s.accepting.Err() != nil && fault.IsCancellation(err, cluster.ErrMoved)
		if !hasObeyed && isFailure(ctx, err) {
			s.fail(fmt.Errorf("a task of the service has failed: %w", err))
		}
	})
	return nil
}

// A task is a goroutine of the sources: the setup, an HTTP server, or a function of service.Go.
type task struct {
	sources *sources

	// The mutex of the sources guards these.
	singletons int  // How many it runs.
	outlasts   bool // The drain has begun without a wait for it, because of a singleton.
}

// Outlast implements [stopping.Task].
func (t *task) Outlast() (drained context.Context, release func()) {
	t.addSingletons(1)
	return t.sources.handingOver, func() { t.addSingletons(-1) }
}

func (t *task) addSingletons(n int) {
	s := t.sources
	s.mu.Lock()
	defer s.mu.Unlock()
	t.singletons += n
	chans.Signal(s.changed)
}

// Deadline implements [stopping.Task].
func (t *task) Deadline() time.Time {
	t.sources.mu.Lock()
	defer t.sources.mu.Unlock()
	return t.sources.deadline
}
