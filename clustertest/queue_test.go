package clustertest_test

import (
	"context"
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
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		spawnRest(t.Context(), c.Node("a"))
		bed := spawnRest(t.Context(), c.Node("b"))
		for range 4 {
			must.Get(rest.Queue(t.Context(), bed, 3600, cluster.RunOptions{Retries: 3}))
		}
		time.Sleep(time.Second)
	})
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
