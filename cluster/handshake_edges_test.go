package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// silent never starts. It says why its ctx ended.
func silent(causes chan<- error) cluster.Endpoint {
	return stream.Serve(func(ctx context.Context, _ *child, _ int) (string, error) {
		<-ctx.Done()
		causes <- context.Cause(ctx)
		return "", ctx.Err()
	})
}

// B-11: an opener that gives up on a child that never starts cancels it, and
// gets what made it give up, plain.
func TestHandshake_B11_neverStarts(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		causes := make(chan error, 1)
		w.spawn(a, "actor", serveDouble(), silent(causes))
		for _, opener := range []*cluster.Node{b, a} {
			p := w.find(opener, "actor")
			ctx, cancel := context.WithCancelCause(w.ctx())
			go func() {
				w.eventually(func() error {
					if a.Stats().Tasks == 0 {
						return errors.New("the child does not run")
					}
					return nil
				})
				cancel(errOwn)
			}()
			if _, err := stream.Open(ctx, p, 1, waits); err != errOwn {
				t.Errorf("got %v, want the cause of the scope", err)
			}
			c, ok := within(w, "the end of the child", causes).(*cluster.Canceled)
			if !ok || !c.Canceller.Equal(opener.ID()) || c.Reason() != errOwn.Error() {
				t.Errorf("the child's cause is %v, want the opener's cancel", c)
			}
			stillServes(w, p)
		}
	})
}

// B-11: the same by a timeout of three seconds. B-12: without one, the wait
// is bounded all the same.
func TestHandshake_B11_B12_neverStartsInTime(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		causes := make(chan error, 1)
		w.spawn(a, "actor", serveDouble(), silent(causes))
		p := w.find(b, "actor")
		begin := time.Now()
		ctx, cancel := context.WithTimeout(w.ctx(), 3*time.Second)
		defer cancel()
		if _, err := stream.Open(ctx, p, 1, waits); err != context.DeadlineExceeded || time.Since(begin) != 3*time.Second {
			t.Errorf("after %v: %v, want only the deadline", time.Since(begin), err)
		}
		if cause := <-causes; !errors.Is(cause, context.DeadlineExceeded) {
			t.Errorf("the child's cause is %v, want the deadline", cause)
		}
		begin = time.Now()
		_, err := stream.Open(context.Background(), p, 1, waits)
		if took := time.Since(begin); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) || took != 10*time.Second {
			t.Errorf("after %v: %v, want OpenTimeout", took, err)
		}
		if c, ok := (<-causes).(*cluster.Canceled); !ok || !c.Canceller.Equal(b.ID()) {
			t.Errorf("the child's cause is %v, want the opener's cancel", c)
		}
		stillServes(w, p)
	})
}

// B-12: giving up before the peer has read the opening leaves no task there
// and no record here, whenever it is read.
func TestHandshake_B12_givesUpBeforeItIsRead(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		causes := make(chan error, 1)
		p := spawnOn(t, a, b, silent(causes))
		c.Stall(a)
		ctx, cancel := context.WithCancelCause(t.Context())
		time.AfterFunc(400*time.Millisecond, func() { cancel(errOwn) })
		time.AfterFunc(1500*time.Millisecond, func() { c.Release(a) })
		if _, err := stream.Open(ctx, p, 1, waits); err != errOwn {
			t.Errorf("got %v, want the cause of the scope", err)
		}
		select {
		case cause := <-causes:
			if by, ok := cause.(*cluster.Canceled); !ok || !by.Canceller.Equal(b.ID()) {
				t.Errorf("the child's cause is %v, want the opener's cancel", cause)
			}
		default: // It did not run at all.
		}
		time.Sleep(time.Second)
		for _, n := range []*cluster.Node{a, b} {
			if s := n.Stats(); s.Contexts != 0 || s.Tasks != 0 {
				t.Errorf("%v still holds %+v", n.ID(), s)
			}
		}
	})
}

// B-21: an actor may open contexts with itself, which wait for each other and
// do not deadlock, and end with the first.
func TestHandshake_B21_withOneself(t *testing.T) {
	const deep = 50
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		bottom, ends := make(chan struct{}, 1), make(chan error, 2*deep)
		w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, n int) (ret string, err error) {
			defer func() { ends <- context.Cause(ctx) }()
			if n == 0 || n == -deep {
				if err := c.Started(ctx, n); err != nil {
					return "", err
				}
				if n == 0 {
					return "bottom", nil
				}
				bottom <- struct{}{}
				<-ctx.Done()
				return "", ctx.Err()
			}
			me, err := a.WaitFor(ctx, "actor")
			if err != nil {
				return "", err
			}
			return stream.Open(ctx, me, n-1, func(ctx context.Context, inner *parent, _ int) error {
				if err := c.Started(ctx, n); err != nil {
					return err
				}
				_, err := inner.Result(ctx)
				return err
			})
		}))
		p := w.find(b, "actor")
		if ret, err := stream.Open(w.ctx(), p, deep, func(context.Context, *parent, int) error { return nil }); ret != "bottom" || err != nil {
			t.Errorf("got %q, %v", ret, err)
		}
		for range deep + 1 {
			if cause := within(w, "the end of a task", ends); cause != nil {
				t.Errorf("a task was ended by %v", cause)
			}
		}
		if _, err := stream.Open(w.ctx(), p, -1, func(ctx context.Context, c *parent, _ int) error {
			within(w, "the bottom", bottom)
			c.Cancel(ctx, nil)
			return nil
		}); err != nil {
			t.Errorf("got %v, want my cancel absorbed", err)
		}
		for range deep {
			if cause := within(w, "the end of a task", ends); !errors.As(cause, new(*cluster.Canceled)) {
				t.Errorf("a task was ended by %v", cause)
			}
		}
	})
}

// B-22: the current context is that of the innermost endpoint or block, and
// none outside.
func TestHandshake_B22_currentContext(t *testing.T) {
	t.Parallel()
	at := func(t *testing.T, ctx context.Context, want cluster.State, self string) {
		t.Helper()
		got, ok := cluster.Current(ctx)
		me, _ := cluster.Self(ctx)
		if ok != (want.Endpoint != "") || got.Context != want.Context || got.Side != want.Side || me.Name != self {
			t.Errorf("in %+v of %q, want %+v of %q", got.About, me.Name, want.About, self)
		}
	}
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
			at(t, ctx, c.State(), "actor")
			derived, cancel := context.WithCancel(ctx)
			cancel()
			at(t, derived, c.State(), "actor")
			return "", c.Started(ctx, 1)
		}))
		p := w.find(b, "actor")
		outside := w.ctx()
		_, err := stream.Open(outside, p, 1, func(outer context.Context, c *parent, _ int) error {
			at(t, outer, c.State(), "")
			_, err := stream.Open(outer, p, 1, func(inner context.Context, d *parent, _ int) error {
				at(t, inner, d.State(), "")
				at(t, outer, c.State(), "")
				return nil
			})
			at(t, outer, c.State(), "")
			return err
		})
		at(t, outside, cluster.State{}, "")
		if err != nil {
			t.Error(err)
		}
	})
}

// B-25: an interrupt in the child is a failure of the child's; its actor then
// ends, and whoever calls it hears so.
func TestHandshake_B25_interrupted(t *testing.T) {
	t.Parallel()
	errInterrupt := errors.New("interrupt")
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", serveDouble(), stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
			if err := meets(ctx, c); err != nil {
				return "", err
			}
			me, err := a.WaitFor(ctx, "actor")
			if err != nil {
				return "", err
			}
			return "", errors.Join(me.Cancel(ctx, errInterrupt), errInterrupt)
		}))
		p := w.find(b, "actor")
		_, err := stream.Open(w.ctx(), p, 1, says)
		if r, ok := err.(*cluster.RemoteError); !ok || r.Message != "interrupt" || !r.Source.Equal(p.ID()) {
			t.Errorf("got %v, want the interrupt of the actor's", err)
		}
		if _, err := double.Call(w.ctx(), p, 1); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("a call after it: %v, want ErrNotFound", err)
		}
		w.forget(a)
		if err := a.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
		if _, err := double.Call(w.ctx(), p, 1); !errors.As(err, new(*cluster.LinkLost)) {
			t.Errorf("a call after the end of its node: %v, want LinkLost", err)
		}
	})
}

// B-26: a call whose caller vanished before it was told that it began runs to
// its end, once. B-27, I-13: a failure of its own, which nobody can be told of then, is
// logged once, as it is. The actor serves on.
func TestHandshake_B26_B27_I13_callerVanishes(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		end   func(cause error) error
		fails bool
	}{
		"result":                {func(error) error { return nil }, false},
		"loss":                  {func(cause error) error { return cause }, false},
		"failure":               {func(error) error { return errOwn }, true},
		"failure with the loss": {func(cause error) error { return errors.Join(cause, errOwn) }, true},
	} {
		t.Run(name, func(t *testing.T) { callerVanishes(t, tt.end, tt.fails) })
	}
}

func callerVanishes(t *testing.T, end func(cause error) error, fails bool) {
	t.Helper()
	eachFabric(t, func(w *world) {
		w.crashes = true
		var book testkit.Log
		a := w.with(cluster.Config{Name: "a", Logger: book.Logger()})
		b, c := w.node("b"), w.node("c")
		running, release := make(chan struct{}, 1), make(chan struct{})
		var ran atomic.Int32
		w.spawn(a, "actor", serveDouble(), stream.Serve(func(ctx context.Context, _ *child, _ int) (string, error) {
			running <- struct{}{}
			<-release
			<-ctx.Done()
			ran.Add(1)
			return "", end(context.Cause(ctx))
		}))
		p := w.find(b, "actor")
		go func() {
			within(w, "the run", running)
			w.crash(b)
			close(release)
		}()
		if _, err := stream.Open(w.ctx(), p, 1, waits); err == nil {
			t.Error("the opener on the lost node was told nothing")
		}
		w.eventually(func() error {
			if s := a.Stats(); s.Tasks != 0 || s.Contexts != 0 {
				return fmt.Errorf("left over: %+v", s)
			}
			return nil
		})
		if ran.Load() != 1 {
			t.Errorf("it ran to its end %d times", ran.Load())
		}
		untold := records(&book, "level=ERROR")
		if len(untold) != 0 != fails || fails && (len(untold) != 1 || !strings.Contains(untold[0], errOwn.Error())) {
			t.Errorf("logged %q, want the failure of its own once, if there is one", untold)
		}
		stillServes(w, w.find(c, "actor"))
	})
}

// B-28: many contexts through one portal do not mix.
func TestHandshake_B28_manyContexts(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, base int) (string, error) {
			err := c.Started(ctx, base)
			for i := range 100 {
				err = errors.Join(err, c.Send(ctx, base+i))
				for s, e := range c.All(ctx) {
					err = errors.Join(err, e)
					if s != fmt.Sprint(base+i) {
						return "", fmt.Errorf("got %q, want %d: %w", s, base+i, err)
					}
					break
				}
			}
			return fmt.Sprint(base), err
		}))
		p := w.find(b, "actor")
		var all sync.WaitGroup
		for base := 0; base < 10_000; base += 1000 {
			all.Go(func() {
				next := base
				ret, err := stream.Open(w.ctx(), p, base, func(ctx context.Context, c *parent, first int) error {
					if first != base {
						t.Errorf("context %d began with %d", base, first)
					}
					for i, err := range c.All(ctx) {
						if err != nil || i != next {
							return fmt.Errorf("got %d, want %d: %w", i, next, err)
						}
						next++
						if err := c.Send(ctx, fmt.Sprint(i)); err != nil {
							return err
						}
					}
					return nil
				})
				if ret != fmt.Sprint(base) || err != nil || next != base+100 {
					t.Errorf("context %d: %q, %v, %d messages", base, ret, err, next-base)
				}
			})
		}
		all.Wait()
	})
}

// B-30: what takes long to start has more time than a silent peer.
func TestHandshake_B30_slowStart(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		p := spawnOn(t, a, b, stream.Serve(func(ctx context.Context, c *child, seconds int) (string, error) {
			time.Sleep(time.Duration(seconds) * time.Second)
			return "up", c.Started(ctx, 0)
		}))
		for _, seconds := range []int{1, 4, 9} { // A silent peer is lost after three.
			if ret, err := stream.Open(t.Context(), p, seconds, func(context.Context, *parent, int) error { return nil }); ret != "up" || err != nil {
				t.Errorf("start of %d seconds: %q, %v", seconds, ret, err)
			}
		}
		if _, err := stream.Open(t.Context(), p, 11, waits); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("start of 11 seconds: %v, want OpenTimeout", err)
		}
	})
}
