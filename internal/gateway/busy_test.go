package gateway

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestLongCancel_ofARunWhoseNodeIsOutOfTasks(t *testing.T) {
	testkit.Long(t)
	slow(t)
	w := newRegistered(t, Config{})
	full := w.node(cluster.Config{Name: "full", Join: w.join, MaxTasks: 4})
	m, err := manager.New(full, manager.Limits{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Stop(errClosed); m.Wait() })
	if _, err := full.Spawn(t.Context(), "other", repeat.Serve(w.repeat)); err != nil {
		t.Fatal(err)
	}
	resp, _ := w.do("POST", "/v1/actors/other/repeat", "0", "Prefer: respond-async")
	run := resp.Header.Get("Location")

	settled := make(chan error) // nil for each call that has begun.
	err = full.Internal(door.Key{}).Offer("filler", wait.Serve(func(ctx context.Context, _ string) (string, error) {
		settled <- nil
		<-ctx.Done()
		return "", nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for err == nil {
		wg.Go(func() {
			_, err := wait.Call(ctx, full.Internal(door.Key{}).Service(full.ID().Node, "filler"), "")
			if ctx.Err() == nil {
				settled <- err
			}
		})
		err = <-settled
	}
	if !errors.Is(err, cluster.ErrBusy) {
		t.Fatal(err)
	}
	w.expect(429, "", "GET "+run+"/events", "")
	w.expect(200, `"reason":"enough"`, "DELETE "+run+"?reason=enough", "")
}
