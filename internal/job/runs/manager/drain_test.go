package manager

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// endPrivately returns a run that has ended with a result which only the node has.
func (w *world) endPrivately() journal.Run {
	d := w.offer("fill", 0)
	time.Sleep(time.Second)
	return d.run
}

func TestDrain_keepsAnUnreadResultAlthoughASingletonFailsAtItsEnd(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		holds := make(chan struct{})
		go w.manager.node.Singleton(w.Context(), "saver", func(ctx context.Context) error {
			close(holds)
			<-ctx.Done()
			return errors.New("the disk is full")
		})
		<-holds
		w.endPrivately()
		begun := time.Now()
		if err := w.manager.Drain(w.Context()); !errors.As(err, new(*cluster.EndError)) || time.Since(begun) < keepUnread/2 {
			w.Errorf("the drain returned %v after %v, want the failure after %v", err, time.Since(begun), keepUnread)
		}
	})
}

// The call of the last run ends a moment before its manager has the outcome. Which goroutine goes on first is a matter of
// chance, so the test tries often.
func TestDrain_awaitsTheOutcomeOfItsLastRun(t *testing.T) {
	t.Parallel()
	for range 100 {
		inWorld(t, Limits{}, func(w *world) {
			w.start("count", 1, runs.Forever)
			if err := w.manager.Drain(w.Context()); err != nil {
				w.Error(err)
			}
			w.manager.mu.Lock()
			defer w.manager.mu.Unlock()
			if len(w.manager.ended) == 0 && len(w.manager.all) > 0 {
				w.Error("the drain has ended before its run, which the stop would now cancel")
			}
		})
	}
}
