package cluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

func TestSupervise_restartsWithoutALimit(t *testing.T) {
	inBubble(t, func(w *world) {
		runs := 0
		rules := cluster.Supervision{Restarts: cluster.UnlimitedRestarts, Backoff: time.Microsecond, MaxBackoff: time.Millisecond}
		err := w.node("a").Supervise(w.ctx(), rules, func(_ context.Context, nursery *cluster.Nursery) error {
			nursery.Go(func(context.Context) error {
				if runs++; runs < 1000 {
					return errors.New("no database yet")
				}
				return nil
			})
			return nil
		})
		if err != nil || runs != 1000 {
			w.Errorf("got %v after %d runs", err, runs)
		}
	})
}
