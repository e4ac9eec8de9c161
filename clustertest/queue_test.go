package clustertest_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/worker"
)

// rest sleeps for some seconds, and returns the number of its attempt.
const rest = cluster.Func[int, int]("rest")

func spawnRest(ctx context.Context, n *cluster.Node) *cluster.Portal {
	return must.Get(n.Spawn(ctx, "bed", rest.Serve(func(ctx context.Context, seconds int) (int, error) {
		return worker.JobOf(ctx).Attempt, sleep.For(ctx, time.Duration(seconds)*time.Second)
	}).WithLimit(1)))
}

func TestQueue_retriesANightlyJob(t *testing.T) {
	t.Parallel()
	backUpAtNight(t)
}

func TestQueue_endsWithOpenRuns(t *testing.T) {
	t.Parallel()
	identity.New() // As after a test in real time, all further ids are years ahead of the virtual clock.
	var begun, ended atomic.Int32
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		e := rest.Serve(func(ctx context.Context, seconds int) (int, error) {
			begun.Add(1)
			defer ended.Add(1)
			return 0, sleep.For(ctx, time.Duration(seconds)*time.Second)
		}).WithLimit(1)
		must.Get(c.Node("a").Spawn(t.Context(), "bed", e))
		bed := must.Get(c.Node("b").Spawn(t.Context(), "bed", e))
		for range 4 {
			must.Get(rest.Queue(t.Context(), bed, 3600, cluster.RunOptions{Retries: 3}))
		}
		time.Sleep(5 * time.Second)
	})
	if begun.Load() != 2 || ended.Load() != 2 {
		t.Errorf("%d runs have begun and %d have ended, want one on each node", begun.Load(), ended.Load())
	}
}

func TestQueue_learnsHowTheRunsOfAClosedNodeHaveEnded(t *testing.T) {
	t.Parallel()
	for name, wantAttempt := range map[string]int{"drained": 1, "closed": 2} {
		clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			defer stop()
			first, second := c.Node(name), c.Node("second")
			spawnRest(ctx, first)
			run := must.Get(rest.Queue(ctx, second.Named("bed"), 10, cluster.RunOptions{Retries: 1}))
			time.Sleep(5 * time.Second)
			spawnRest(ctx, second)
			if name == "drained" {
				if err := first.Drain(ctx); err != nil {
					t.Error(err)
				}
			}
			if err := first.Close(); err != nil {
				t.Error(err)
			}
			if got, err := run.Wait(ctx); got != wantAttempt || err != nil {
				t.Errorf("%s: got attempt %d, %v, want %d", name, got, err, wantAttempt)
			}
		})
	}
}

// The history polls its group only once a minute, which must delay neither its start nor its recovery.
func TestQueue_worksSoonAfterItsStartAndAfterABlip(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		bed := spawnRest(t.Context(), c.Node("a"))
		for round := range 3 {
			start := time.Now()
			run := must.Get(rest.Queue(t.Context(), bed, 0, cluster.RunOptions{}))
			if _, err := run.Wait(t.Context()); err != nil || time.Since(start) > 10*time.Second {
				t.Errorf("after %d blips: got %v after %v", round, err, time.Since(start))
			}
			c.Blip(70 * time.Second)
			time.Sleep(70 * time.Second)
		}
	})
}

func TestQueue_delaysARun(t *testing.T) {
	t.Parallel()
	const delay = 5 * time.Minute
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stop := context.WithTimeout(t.Context(), delay+time.Minute)
		defer stop()
		start := time.Now()
		run := must.Get(rest.Queue(ctx, spawnRest(ctx, c.Node("a")), 0, cluster.RunOptions{Delay: delay}))
		if _, err := run.Wait(ctx); err != nil || time.Since(start) < delay {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
	})
}
