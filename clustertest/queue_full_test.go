package clustertest

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/transport"
)

func TestQueue_isBusyWhileTheStoreIsFull(t *testing.T) {
	t.Parallel()
	small := func(r *discovery.Registrar, bus transport.Bus, log *slog.Logger) (func() error, error) {
		cfg := historyConfig(r, bus, log)
		cfg.Store.Size = store.MinSize
		return serveHistory(history.Open(cfg), r, bus, log)
	}
	simcluster.Test(t, simcluster.Options{StartHistory: small, StartManager: startManager}, func(t *testing.T, sim *simcluster.Cluster) {
		c := &Cluster{t: t, sim: sim}
		const count = cluster.Func[string, int]("count")
		ctx, text := t.Context(), strings.Repeat("x", 1<<20)
		p := must.Get(c.Node("a").Spawn(ctx, "counter", count.Serve(func(_ context.Context, s string) (int, error) { return len(s), nil })))
		later := cluster.RunOptions{Delay: time.Hour}
		first, err := count.Queue(ctx, p, text, later)
		for queued := 0; err == nil && queued < 32; queued++ {
			_, err = count.Queue(ctx, p, text, later)
		}
		if !errors.Is(err, cluster.ErrBusy) || !strings.Contains(err.Error(), "--history-size") {
			t.Fatalf("got %v, want ErrBusy and what to do", err)
		}
		if err := first.Cancel(ctx, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := count.Queue(ctx, p, "x", later); err != nil {
			t.Errorf("after a cancel: %v", err)
		}
	})
}
