package manager

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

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
		w.start("fill", journal.MaxRecordResult, runs.Forever)
		begun := time.Now()
		if err := w.manager.Drain(w.Context()); !errors.As(err, new(*cluster.EndError)) || time.Since(begun) < keepUnread/2 {
			w.Errorf("the drain returned %v after %v, want the failure after %v", err, time.Since(begun), keepUnread)
		}
	})
}
