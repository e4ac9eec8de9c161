package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/worker"
)

func TestQueue_snooze(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
		defer stop()
		const poll = cluster.Func[string, int]("poll")
		p := must.Get(c.Node("a").Spawn(t.Context(), "poller", poll.Serve(func(ctx context.Context, text string) (int, error) {
			_ = sleep.For(ctx, 2*time.Second) // It also snoozes after a cancel.
			if j := worker.JobOf(ctx); j.Attempt == 3 && j.Retries == 2 {
				return len(text), nil
			}
			return 0, fmt.Errorf("not ready: %w", worker.Snooze(time.Second))
		})))
		for _, size := range []int{1, 100 << 10} {
			run := must.Get(poll.Queue(ctx, p, strings.Repeat("x", size), cluster.RunOptions{}))
			if got, err := run.Wait(ctx); got != size || err != nil {
				t.Errorf("got %d, %v; want %d", got, err, size)
			}
		}
		run := must.Get(poll.Queue(ctx, p, "", cluster.RunOptions{}))
		time.Sleep(time.Second)
		if err := run.Cancel(ctx, nil); err != nil {
			t.Error(err)
		}
		if _, err := run.Wait(ctx); !errors.As(err, new(*cluster.Canceled)) {
			t.Errorf("a canceled run ends with %v", err)
		}
		if _, err := poll.Call(ctx, p, ""); err == nil || !strings.Contains(err.Error(), "only a queued run") {
			t.Errorf("a call ends with %v", err)
		}
	})
}

func TestQueue_requeuesAfterEachDrain(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
		defer stop()
		front, node := c.Node("front"), c.Node("a")
		spawnRest(ctx, node)
		run := must.Get(rest.Queue(ctx, front.Named("bed"), 20, cluster.RunOptions{RequeueOnDrain: true}))
		for _, name := range []string{"b", "c"} {
			time.Sleep(8 * time.Second)
			if err := node.Close(); err != nil {
				t.Error(err)
			}
			node = c.Node(name)
			spawnRest(ctx, node)
		}
		if got, err := run.Wait(ctx); got != 3 || err != nil {
			t.Errorf("got attempt %d, %v; want 3", got, err)
		}
	})
}

func TestQueue_requeueOnDrainShowsTheJobNoRetry(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		bed := must.Get(c.Node("a").Spawn(t.Context(), "bed", rest.Serve(func(ctx context.Context, _ int) (int, error) {
			j := worker.JobOf(ctx)
			if j.Attempt <= j.Retries {
				return 0, errors.New("a retry follows")
			}
			return j.Attempt, nil
		}).WithDefaults(cluster.RunOptions{RequeueOnDrain: true})))
		for retries := range 2 {
			run := must.Get(rest.Queue(ctx, bed, 0, cluster.RunOptions{Retries: retries}))
			if got, err := run.Wait(ctx); got != retries+1 || err != nil {
				t.Errorf("with %d retries, the last attempt is %d, %v", retries, got, err)
			}
		}
	})
}

func TestQueue_aUniqueJobQueuesItsFollower(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		node, once := c.Node("a"), cluster.RunOptions{Unique: "index", UniqueWhile: "waiting"}
		var begun, ended atomic.Int32
		bed := must.Get(node.Spawn(t.Context(), "bed", rest.Serve(func(ctx context.Context, left int) (int, error) {
			if begun.Add(1) != ended.Load()+1 {
				t.Error("two runs overlap")
			}
			defer ended.Add(1)
			for range 2 * left {
				must.Get(rest.Queue(ctx, node.Named("bed"), left-1, once))
			}
			return 0, sleep.For(ctx, 2*time.Second)
		})))
		if err := must.Get(rest.Queue(ctx, bed, 2, once)).WaitTree(ctx); err != nil || ended.Load() != 3 {
			t.Errorf("the tree ends with %v after %d runs, want 3", err, ended.Load())
		}
	})
}
