package clustertest_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/must"
)

func TestOnEnd_isSkippedAfterALostLease(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		r.kind.Serve = func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
			endpoints, err := r.serve(ctx, own)
			return endpoints, errors.Join(err, cluster.OnEnd(ctx, func(_ context.Context, reason error) error {
				r.Errorf("the hook has run after %v", reason)
				return nil
			}))
		}
		a := r.host("a")
		r.visit(a.Entity("room", "k"))
		r.Partition(a)
		pass(30 * time.Second)
		r.wantEnd("k", "a", "lease")
	})
}

func TestOnEnd_keepsTheNameOfASingleton(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		a := r.Node("a")
		var hasSaved atomic.Bool
		save := func(ctx context.Context, _ error) error {
			pass(2 * time.Second)
			_, isHeld := cluster.Fence(ctx)
			hasSaved.Store(isHeld)
			return nil
		}
		var running sync.WaitGroup
		r.Cleanup(running.Wait)
		running.Go(func() {
			_ = a.Singleton(r.Context(), "one", func(ctx context.Context) error { // It ends with the test.
				_, err := a.Spawn(ctx, "one", visit.Serve(func(ctx context.Context, _ time.Duration) (visited, error) {
					return visited{}, cluster.OnEnd(ctx, save)
				}))
				<-ctx.Done()
				return err
			})
		})
		r.visit(a.Named("one"))
		if err := a.Drain(r.Context()); err != nil || !hasSaved.Load() {
			r.Errorf("Drain returned %v, and the hook has saved: %v", err, hasSaved.Load())
		}
	})
}

func TestErrMoved_endsARunAsDrained(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		first, second := c.Node("first"), c.Node("second")
		must.Get(first.Spawn(ctx, "bed", rest.Serve(func(ctx context.Context, _ int) (int, error) {
			<-cluster.Draining(ctx)
			return 0, cluster.ErrMoved
		}).WithLimit(1)))
		run := must.Get(rest.Queue(ctx, second.Named("bed"), 0, cluster.RunOptions{Retries: 1, RetryOn: "drained"}))
		pass(5 * time.Second)
		spawnRest(ctx, second)
		if err := first.Drain(ctx); err != nil {
			t.Error(err)
		}
		if attempt, err := run.Wait(ctx); attempt != 2 {
			t.Errorf("the run has ended with attempt %d and %v", attempt, err)
		}
	})
}
