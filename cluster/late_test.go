package cluster_test

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// A node that reads nothing for a while begins only the calls and tasks whose openers still wait.
func TestCall_lateOpeningsNeedAWaitingOpener(t *testing.T) {
	for _, freeze := range []time.Duration{1500 * time.Millisecond, 5 * time.Second, time.Minute} {
		for _, warm := range []bool{false, true} {
			simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
				a, b := c.Node("a"), c.Node("b")
				var begun [2]atomic.Int32 // By argument.
				local, err := b.Spawn(t.Context(), "actor",
					double.Serve(func(_ context.Context, n int) (int, error) { begun[n].Add(1); return n, nil }),
					stream.Serve(func(ctx context.Context, c *child, n int) (string, error) {
						begun[n].Add(1)
						return "", c.Started(ctx, n)
					}))
				if err != nil {
					t.Fatal(err)
				}
				p := a.Portal(local.ID())
				if warm {
					_, _ = double.Call(t.Context(), p, 1)
					begun[1].Store(0)
				}
				c.Stall(b)
				var calls sync.WaitGroup
				var served atomic.Int32
				for n, timeout := range []time.Duration{200 * time.Millisecond, time.Hour} {
					ctx, stop := context.WithTimeout(t.Context(), timeout)
					defer stop()
					count := func(_ any, err error) {
						if err == nil {
							served.Add(1)
						}
					}
					for range 10 {
						calls.Go(func() { count(double.Call(ctx, p, n)) })
						calls.Go(func() { count(stream.Open(ctx, p, n, doesNothing)) })
					}
				}
				<-time.After(freeze)
				c.Release(b)
				calls.Wait()
				<-time.After(time.Minute)
				var want int32
				if freeze < 2*time.Second { // The link has lived.
					want = 20
				}
				if begun[0].Load() != 0 || begun[1].Load() != want || served.Load() != want {
					t.Errorf("frozen for %v: began %d that were canceled and %d others, served %d", freeze, begun[0].Load(), begun[1].Load(), served.Load())
				}
				if _, err := double.Call(t.Context(), p, 1); err != nil {
					t.Errorf("afterwards: %v", err)
				}
			})
		}
	}
}

// Deadlines that are too far away to be added to are as good as none.
func TestCall_farDeadlines(t *testing.T) {
	t.Parallel()
	nearAndFar(t, func(w *world, caller, host *cluster.Node) {
		lasts := func(ctx context.Context) error {
			if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < 24*time.Hour {
				return errors.New("the deadline is near")
			}
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
			}
			return ctx.Err()
		}
		p := caller.Portal(w.spawn(host, "actor",
			double.Serve(func(ctx context.Context, n int) (int, error) { return n, lasts(ctx) }),
			stream.Serve(func(ctx context.Context, c *child, n int) (string, error) {
				return "", errors.Join(c.Started(ctx, n), lasts(ctx))
			})).ID())
		now := time.Now()
		for _, deadline := range []time.Time{
			now.AddDate(99, 0, 0), now.AddDate(101, 0, 0), now.Add(math.MaxInt64 - time.Millisecond), now.Add(math.MaxInt64), now.AddDate(8000, 0, 0), time.Unix(1<<62, 0),
		} {
			ctx, stop := context.WithDeadline(w.Context(), deadline)
			_, called := double.Call(ctx, p, 1)
			_, opened := stream.Open(ctx, p, 1, doesNothing)
			stop()
			if called != nil || opened != nil {
				w.Errorf("deadline %v: %v, %v", deadline, called, opened)
			}
		}
	})
}

// With the longest timeouts everywhere, nothing gives up early.
func TestConfig_longestTimeouts(t *testing.T) {
	t.Parallel()
	const never = time.Duration(math.MaxInt64)
	slow := func(ctx context.Context) error {
		<-ctx.Done()
		<-time.After(20 * time.Second)
		return nil
	}
	kind := cluster.Kind{Name: "slow", Allow: func(identity.ActorID) bool { return true }, Serve: func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
		return []cluster.Endpoint{double.Serve(func(ctx context.Context, n int) (int, error) {
			return n, own.Node().Nursery(ctx, func(_ context.Context, inner *cluster.Nursery) error { inner.Go(slow); return nil })
		}).WithCancelGrace(never)}, nil
	}}
	config := cluster.Config{CancelGrace: never, OpenTimeout: never, LinkTimeout: never, ResumeGrace: never, MaxSpan: never, Kinds: []cluster.Kind{kind}}
	simcluster.Test(t, simcluster.Options{Config: config}, func(t *testing.T, c *simcluster.Cluster) {
		a, _ := c.Node("a"), c.Node("b")
		s := cluster.Supervision{Within: never, Backoff: never, MaxBackoff: never, PlaceTimeout: never}
		err := a.Supervise(t.Context(), s, func(ctx context.Context, nursery *cluster.Nursery) error {
			defer nursery.Cancel(nil)
			nursery.Go(slow)
			p, err := nursery.Start(ctx, "actor", kind, cluster.Place{Node: "b"})
			if err != nil {
				return err
			}
			ctx, stop := context.WithTimeout(ctx, time.Second)
			defer stop()
			if _, err := double.Call(ctx, p.WithCancelGrace(never), 1); err != context.DeadlineExceeded {
				t.Errorf("the call has ended with %v", err)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}
