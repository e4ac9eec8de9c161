package clustertest_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
)

// A term is one call of a singleton's body.
type term struct {
	ctx   context.Context
	node  *cluster.Node
	fence uint64
	began time.Time
	ended chan time.Time
}

// A contest is a cluster whose nodes compete for the name "one".
type contest struct {
	*testing.T
	*clustertest.Cluster
	terms chan term
	wg    sync.WaitGroup
}

func inContest(t *testing.T, cfg cluster.Config, f func(c *contest)) {
	t.Helper()
	clustertest.Test(t, clustertest.Options{Config: cfg}, func(t *testing.T, cl *clustertest.Cluster) {
		c := &contest{T: t, Cluster: cl, terms: make(chan term, 10)}
		t.Cleanup(c.wg.Wait)
		f(c)
	})
}

func untilDone(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func pass(d time.Duration) { <-time.After(d) }

// compete starts a node that runs body as a singleton. result gets what Singleton returns.
func (c *contest) compete(name string, body func(ctx context.Context, n *cluster.Node) error) (n *cluster.Node, result <-chan error) {
	n, returned := c.Node(name), make(chan error, 1)
	c.wg.Go(func() {
		returned <- n.Singleton(c.Context(), "one", func(ctx context.Context) error {
			fence, _ := cluster.Fence(ctx)
			ended := make(chan time.Time, 1)
			defer func() { ended <- time.Now() }()
			c.terms <- term{ctx, n, fence, time.Now(), ended}
			if body == nil {
				return untilDone(ctx)
			}
			return body(ctx, n)
		})
	})
	return n, returned
}

// next waits for the next term, which must be on the node want.
func (c *contest) next(want *cluster.Node) term {
	c.Helper()
	select {
	case t := <-c.terms:
		if t.node != want {
			c.Fatalf("a term began on %v, want %v", t.node.ID(), want.ID())
		}
		pass(time.Millisecond) // Its body spawns actors meanwhile.
		return t
	case <-time.After(time.Minute):
		c.Fatalf("no term began on %v", want.ID())
		return term{}
	}
}

// none checks that no term begins for a minute.
func (c *contest) none() {
	c.Helper()
	select {
	case t := <-c.terms:
		c.Fatalf("a term began on %v", t.node.ID())
	case <-time.After(time.Minute):
	}
}

func (c *contest) wantCanceled(t term, why string) {
	c.Helper()
	if e, ok := errors.AsType[*cluster.Canceled](context.Cause(t.ctx)); !ok || !e.Canceller.Equal(t.node.ID()) || !strings.Contains(e.Reason(), why) {
		c.Errorf("the term ended with %v, want a cancel by its node with %q", context.Cause(t.ctx), why)
	}
}

func (c *contest) find(n *cluster.Node) *cluster.Portal {
	c.Helper()
	p, err := n.WaitFor(c.Context(), "one")
	if err != nil {
		c.Fatal(err)
	}
	return p
}

// serving returns a body that spawns an actor.
func serving(endpoints ...cluster.Endpoint) func(context.Context, *cluster.Node) error {
	return func(ctx context.Context, n *cluster.Node) error {
		if _, err := n.Spawn(ctx, "one", endpoints...); err != nil {
			return err
		}
		return untilDone(ctx)
	}
}

func TestSingleton_theLoserStopsFirstAndCompetesAgain(t *testing.T) {
	t.Parallel()
	for _, lease := range []time.Duration{2 * time.Second, 10 * time.Second, time.Minute / 2} {
		inContest(t, cluster.Config{Lease: lease}, func(c *contest) {
			a, _ := c.compete("a", nil)
			first := c.next(a)
			b, _ := c.compete("b", nil)
			c.none()
			c.Partition(a)
			cut := time.Now()
			second := c.next(b)
			c.wantCanceled(first, `its lease on "one" has run out`)
			if ended := <-first.ended; ended.Sub(cut) > lease || ended.Sub(cut) < lease*8/10 || second.began.Sub(ended) < 3*time.Second || second.began.Sub(ended) > 5*time.Second {
				c.Errorf("with a lease of %v, the term ended after %v, and the next began after %v", lease, ended.Sub(cut), second.began.Sub(cut))
			}
			if _, ok := cluster.Fence(first.ctx); ok || second.fence <= first.fence {
				c.Errorf("fences %d and %d; the first is valid: %v", first.fence, second.fence, ok)
			}
			c.Heal()
			c.none()
			c.Kill(b)
			if third := c.next(a); third.fence <= second.fence {
				c.Errorf("fence %d after %d", third.fence, second.fence)
			}
		})
	}
}

func TestSingleton_returnsWhatItsBodyReturns(t *testing.T) {
	t.Parallel()
	for _, want := range []error{nil, errors.New("broken")} {
		inContest(t, cluster.Config{}, func(c *contest) {
			var p *cluster.Portal
			a, result := c.compete("a", func(ctx context.Context, n *cluster.Node) error {
				p, _ = n.Spawn(ctx, "one", Echo.Serve(echo))
				pass(time.Minute / 2)
				return want
			})
			first := c.next(a)
			b, _ := c.compete("b", nil)
			if gap := c.next(b).began.Sub(<-first.ended); gap > 100*time.Millisecond {
				c.Errorf("the name was free for %v", gap)
			}
			if err := <-result; !errors.Is(err, want) {
				c.Errorf("Singleton() = %v, want %v", err, want)
			}
			if _, err := Echo.Call(c.Context(), p, "x"); !p.Refused(err, cluster.ErrNotFound) {
				c.Errorf("a call after the term: %v", err)
			}
			if _, err := a.Spawn(context.WithoutCancel(first.ctx), "late"); err == nil {
				c.Error("an actor has started after the term")
			}
		})
	}
}

func TestSingleton_closeGivesTheNameBack(t *testing.T) {
	t.Parallel()
	inContest(t, cluster.Config{}, func(c *contest) {
		a, result := c.compete("a", serving())
		first := c.next(a)
		b, _ := c.compete("b", nil)
		pass(time.Minute)
		closed := time.Now()
		if err := a.Close(); err != nil {
			c.Error(err)
		}
		if took := c.next(b).began.Sub(closed); took > 100*time.Millisecond {
			c.Errorf("the name moved after %v", took)
		}
		c.wantCanceled(first, "stopping")
		if err := <-result; !errors.Is(err, cluster.ErrClosed) {
			c.Errorf("Singleton() = %v", err)
		}
	})
}

func TestSingleton_drainLetsCallsFinishAndHandsOver(t *testing.T) {
	t.Parallel()
	inContest(t, cluster.Config{}, func(c *contest) {
		a, result := c.compete("a", func(ctx context.Context, n *cluster.Node) error {
			helper, err := n.Spawn(ctx, "helper", Echo.Serve(echo))
			if err != nil {
				return err
			}
			_ = serving(Echo.Serve(func(ctx context.Context, s string) (string, error) {
				if s == "x" {
					pass(20 * time.Second)
				}
				if _, ok := cluster.Fence(ctx); !ok {
					return "", errors.New("the endpoint has no valid fence")
				}
				return Echo.Call(ctx, helper, s)
			}))(ctx, n)
			if _, ok := cluster.Fence(ctx); !ok {
				c.Error("the holder cannot save its state")
			}
			return errors.New("an error after the term is not a result")
		})
		first := c.next(a)
		b, _ := c.compete("b", nil)
		local, remote := c.find(a), c.find(b)
		var answered time.Time
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, err := Echo.Call(c.Context(), remote, "x"); err != nil {
				c.Errorf("a call that had begun: %v", err)
			}
			answered = time.Now()
		})
		pass(time.Second)
		wg.Go(func() {
			if e, ok := a.Drain(c.Context()).(*cluster.EndError); !ok || e.Count != 1 {
				c.Errorf("the drain returned %v, want the error of the holder", e)
			}
		})
		pass(time.Millisecond)
		for _, p := range []*cluster.Portal{local, remote} {
			if _, err := Echo.Call(c.Context(), p, "short"); err != nil {
				c.Errorf("a new call, which the running one may need: %v", err)
			}
		}
		second := c.next(b)
		wg.Wait()
		if second.began.Before(answered) || second.began.Sub(answered) > 100*time.Millisecond {
			c.Errorf("the name moved %v after the last call", second.began.Sub(answered))
		}
		c.wantCanceled(first, "drained")
		_ = b.Close()
		c.none()
		if len(result) > 0 {
			c.Errorf("Singleton returned before Close: %v", <-result)
		}
	})
}

func TestSingleton_drainDoesNotWaitForAStream(t *testing.T) {
	t.Parallel()
	const feed = cluster.Task[cluster.None, cluster.None, cluster.None, cluster.None, cluster.None]("feed")
	inContest(t, cluster.Config{}, func(c *contest) {
		a, _ := c.compete("a", serving(feed.Serve(func(ctx context.Context, child *cluster.Child[cluster.None, cluster.None, cluster.None], _ cluster.None) (cluster.None, error) {
			return cluster.None{}, errors.Join(child.Started(ctx, cluster.None{}), untilDone(ctx))
		})))
		c.next(a)
		b, _ := c.compete("b", nil)
		_, err := feed.Open(c.Context(), c.find(b), cluster.None{}, func(context.Context, *cluster.Parent[cluster.None, cluster.None, cluster.None], cluster.None) error {
			return a.Drain(c.Context())
		})
		if e, ok := errors.AsType[*cluster.Canceled](err); !ok || !e.Canceller.Equal(a.ID()) {
			c.Errorf("the stream ended with %v", err)
		}
		c.next(b)
	})
}

func TestSingleton_anAbandonedGoroutineKeepsTheName(t *testing.T) {
	t.Parallel()
	for _, where := range []string{"task", "endpoint"} {
		inContest(t, cluster.Config{}, func(c *contest) {
			stuck := make(chan struct{})
			a, result := c.compete("a", func(ctx context.Context, n *cluster.Node) error {
				return n.Nursery(ctx, func(ctx context.Context, nursery *cluster.Nursery) error {
					p, err := nursery.Spawn(c.Context(), "one", Echo.Serve(func(context.Context, string) (string, error) { <-stuck; return "", nil }))
					nursery.Go(func(ctx context.Context) (err error) {
						if where == "task" {
							<-stuck
						} else {
							_, err = Echo.Call(ctx, p, "x")
						}
						return err
					})
					pass(time.Second)
					nursery.Cancel(nil)
					return err
				})
			})
			c.next(a)
			b, _ := c.compete("b", nil)
			if err := <-result; !errors.As(err, new(*cluster.TooSlow)) {
				c.Errorf("%s: Singleton() = %v", where, err)
			}
			c.none()
			close(stuck)
			c.next(b)
		})
	}
}

func TestSingleton_aWaitSaysWhatStoodInItsWay(t *testing.T) {
	t.Parallel()
	inContest(t, cluster.Config{}, func(c *contest) {
		a := c.Node("a")
		c.Partition(a)
		ctx, stop := context.WithTimeout(c.Context(), time.Minute)
		defer stop()
		if err := a.Singleton(ctx, "one", untilDone); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "no registrar answers") {
			c.Errorf("Singleton() = %v", err)
		}
		if err := a.Singleton(c.Context(), "", untilDone); err == nil {
			c.Error("an empty name is accepted")
		}
	})
}

func TestSingleton_queuedCallsFinishAndLaterOnesFollowTheName(t *testing.T) {
	t.Parallel()
	inContest(t, cluster.Config{}, func(c *contest) {
		body := func(ctx context.Context, n *cluster.Node) error {
			var box cluster.Mailbox
			p, err := n.Spawn(ctx, "one", box.Serve(Echo.Serve(func(context.Context, string) (string, error) {
				pass(100 * time.Millisecond)
				return n.ID().Name, nil
			}))...)
			if err != nil {
				return err
			}
			return p.Wait(ctx)
		}
		a, _ := c.compete("a", body)
		c.next(a)
		b, result := c.compete("b", body)
		var wg sync.WaitGroup
		for _, n := range []*cluster.Node{a, a, b, b} {
			wg.Go(func() {
				for holder, err := "", error(nil); holder != "b"; {
					if holder, err = Echo.Call(c.Context(), n.Named("one"), ""); err != nil {
						c.Errorf("a call from %v: %v", n.ID(), err)
						return
					}
				}
			})
		}
		pass(time.Second)
		if err := a.Drain(c.Context()); err != nil {
			c.Error(err)
		}
		wg.Wait()
		if err := a.Named("one").Cancel(c.Context(), errors.New("enough")); err != nil {
			c.Error(err)
		}
		if e, ok := errors.AsType[*cluster.Canceled](<-result); !ok || e.Reason() != "enough" {
			c.Errorf("after a cancel of its actor, Singleton() = %v", e)
		}
	})
}

func TestSingleton_drainLetsATickFinish(t *testing.T) {
	t.Parallel()
	inContest(t, cluster.Config{}, func(c *contest) {
		a, _ := c.compete("a", func(ctx context.Context, _ *cluster.Node) error {
			// The next tick is always due, so the drain must also keep that from beginning.
			return new(cluster.Mailbox).Every(ctx, time.Second, func(ctx context.Context) error {
				pass(10 * time.Second)
				if ctx.Err() != nil {
					c.Errorf("a tick was canceled: %v", context.Cause(ctx))
				}
				return nil
			})
		})
		first := c.next(a)
		b, _ := c.compete("b", nil)
		pass(5 * time.Second)
		ctx, stop := context.WithTimeout(c.Context(), 10*time.Second)
		defer stop()
		if err := a.Drain(ctx); err != nil {
			c.Error(err)
		}
		c.next(b)
		c.wantCanceled(first, "drained")
	})
}

func TestSingleton_timersGoOnWhileADrainWaitsForACall(t *testing.T) {
	t.Parallel()
	inContest(t, cluster.Config{}, func(c *contest) {
		a, _ := c.compete("a", func(ctx context.Context, n *cluster.Node) error {
			flushed := make(chan struct{})
			if _, err := n.Spawn(ctx, "one", Echo.Serve(func(ctx context.Context, s string) (string, error) {
				select {
				case <-flushed:
				case <-ctx.Done():
				}
				return s, ctx.Err()
			})); err != nil {
				return err
			}
			flush := sync.OnceFunc(func() { close(flushed) })
			return new(cluster.Mailbox).Every(ctx, 10*time.Second, func(context.Context) error { flush(); return nil })
		})
		c.next(a)
		p := c.find(a)
		var wg sync.WaitGroup
		wg.Go(func() {
			pass(time.Second)
			if err := a.Drain(c.Context()); err != nil {
				c.Error(err)
			}
		})
		ctx, stop := context.WithTimeout(c.Context(), time.Minute)
		defer stop()
		if _, err := Echo.Call(ctx, p, "x"); err != nil {
			c.Errorf("a call that waits for a tick: %v", err)
		}
		wg.Wait()
	})
}

func TestSingleton_workOfAnInnerTermKeepsTheOuterName(t *testing.T) {
	t.Parallel()
	inContest(t, cluster.Config{}, func(c *contest) {
		stuck := make(chan struct{})
		a, result := c.compete("a", func(ctx context.Context, n *cluster.Node) error {
			return n.Singleton(ctx, "inner", func(ctx context.Context) error {
				return n.Nursery(ctx, func(_ context.Context, nursery *cluster.Nursery) error {
					nursery.Go(func(context.Context) error { <-stuck; return nil })
					nursery.Cancel(nil)
					return nil
				})
			})
		})
		c.next(a)
		b, _ := c.compete("b", nil)
		if err := <-result; !errors.As(err, new(*cluster.TooSlow)) {
			c.Errorf("Singleton() = %v", err)
		}
		pass(time.Minute)
		if len(c.terms) > 0 {
			c.Error("the name has moved while work runs under it")
		}
		close(stuck)
		c.next(b)
	})
}

func TestMailbox_inlineCallWaitsOnlyUntilItsCancel(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		var box cluster.Mailbox
		p, err := c.Node("a").Spawn(t.Context(), "one", box.Serve(Echo.Serve(echo))[0].Inline())
		if err != nil {
			t.Fatal(err)
		}
		_ = box.Do(t.Context(), func(context.Context) error {
			ctx, stop := context.WithCancel(t.Context()) // It is not that of the turn, or the call would be a cycle.
			defer time.AfterFunc(time.Millisecond, stop).Stop()
			begun := time.Now()
			if _, err := Echo.Call(ctx, p, "x"); !errors.Is(err, context.Canceled) || time.Since(begun) > time.Second {
				t.Errorf("after %v: %v", time.Since(begun), err)
			}
			return nil
		})
	})
}
