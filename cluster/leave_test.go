package cluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

const (
	slow = cluster.Func[int, int]("slow")
	mule = cluster.Func[int, int]("mule")
)

// serveSlow ends when it is canceled, serveMule much later.
func serveSlow() cluster.Endpoint {
	return slow.Serve(func(ctx context.Context, _ int) (int, error) { <-ctx.Done(); return 0, ctx.Err() })
}

func serveMule() cluster.Endpoint {
	return mule.Serve(func(context.Context, int) (int, error) { time.Sleep(20 * time.Second); return 0, nil })
}

// Whoever ends the ctx that a context was opened in gets that end, however plain it is: it
// looks like the echo of a cancel by the opener itself, which is no error.
func TestLeave_C26_plainCancelOfTheOpenersCtx(t *testing.T) {
	t.Parallel()
	ends := map[string]func(cancel func(), ctx context.Context, p *cluster.Portal) error{
		"before it started": func(cancel func(), ctx context.Context, p *cluster.Portal) error {
			time.AfterFunc(time.Second, cancel)
			_, err := stream.Open(ctx, p, -1, func(context.Context, *parent, int) error { return nil })
			return err
		},
		"body returns nil": func(cancel func(), ctx context.Context, p *cluster.Portal) error {
			_, err := stream.Open(ctx, p, 1, func(context.Context, *parent, int) error { cancel(); return nil })
			return err
		},
		"body returns ctx.Err": func(cancel func(), ctx context.Context, p *cluster.Portal) error {
			_, err := stream.Open(ctx, p, 1, func(ctx context.Context, _ *parent, _ int) error { cancel(); return ctx.Err() })
			return err
		},
		"call": func(cancel func(), ctx context.Context, p *cluster.Portal) error {
			time.AfterFunc(time.Second, cancel)
			_, err := slow.Call(ctx, p, 1)
			return err
		},
	}
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", serveSlow(), stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
			if arg < 0 {
				<-ctx.Done()
				return "", ctx.Err()
			}
			return started(ctx, c, arg)
		}))
		for _, n := range []*cluster.Node{a, b} {
			for when, end := range ends {
				ctx, cancel := context.WithCancel(w.ctx())
				if err := end(cancel, ctx, w.find(n, "actor")); err != context.Canceled {
					t.Errorf("%s, on node %v: %v, want %v", when, n.ID(), err, context.Canceled)
				}
			}
		}
	})
}

// A deadline ends who has set it before it ends the endpoint: the opener gets the cause that
// it gave, beside a failure of the endpoint if there is one, and the endpoint hears of it.
func TestLeave_C26_deadlineWithACause(t *testing.T) {
	reasons := make(chan string, 1)
	end := func(ctx context.Context, failure int) error {
		<-ctx.Done()
		reasons <- context.Cause(ctx).Error()
		return errors.Join(ctx.Err(), []error{nil, cluster.ErrBusy}[failure])
	}
	opened := func(ctx context.Context, p *cluster.Portal, failure int, body func(ctx context.Context)) error {
		_, err := stream.Open(ctx, p, failure, func(ctx context.Context, _ *parent, _ int) error { body(ctx); return nil })
		return err
	}
	ends := map[string]func(ctx context.Context, p *cluster.Portal, failure int) error{
		"call": func(ctx context.Context, p *cluster.Portal, failure int) error {
			_, err := slow.Call(ctx, p, failure)
			return err
		},
		"leaving": func(ctx context.Context, p *cluster.Portal, failure int) error {
			return opened(ctx, p, failure, func(context.Context) {})
		},
		"in the body": func(ctx context.Context, p *cluster.Portal, failure int) error {
			return opened(ctx, p, failure, func(ctx context.Context) { <-ctx.Done() })
		},
		"the body is busy": func(ctx context.Context, p *cluster.Portal, failure int) error {
			return opened(ctx, p, failure, func(context.Context) { time.Sleep(3 * time.Second) })
		},
	}
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", slow.Serve(func(ctx context.Context, failure int) (int, error) { return 0, end(ctx, failure) }),
			stream.Serve(func(ctx context.Context, c *child, failure int) (string, error) {
				return "", errors.Join(c.Started(ctx, 1), end(ctx, failure))
			}))
		for i := range sim.Often(80) { // Who notices the deadline first is chance.
			n, failure := []*cluster.Node{a, b}[i%2], i/2%2
			for when, open := range ends {
				ctx, cancel := context.WithTimeoutCause(w.ctx(), time.Second, errOwn)
				err := open(ctx, w.find(n, "actor"), failure)
				cancel()
				reason, busy := <-reasons, when == "the body is busy"
				if !errors.Is(err, errOwn) || errors.Is(err, cluster.ErrBusy) != (failure == 1) || !busy && !strings.HasSuffix(reason, errOwn.Error()) {
					t.Fatalf("%s, on node %v: %v; the endpoint was %s", when, n.ID(), err, reason)
				}
			}
		}
	})
}

// K-08: who just ends its ctx gives no reason, so the endpoint is told none.
func TestLeave_K08_plainCancelHasNoReason(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		reason := ""
		w.spawn(a, "actor", slow.Serve(func(ctx context.Context, _ int) (int, error) {
			<-ctx.Done()
			reason = context.Cause(ctx).Error()
			return 0, ctx.Err()
		}))
		ctx, cancel := context.WithCancel(w.ctx())
		time.AfterFunc(time.Second, cancel)
		if _, err := slow.Call(ctx, w.find(b, "actor"), 1); err != context.Canceled || reason != "canceled by b" {
			t.Errorf("got %v; the endpoint was %s", err, reason)
		}
	})
}

// Only the cancel that a block asked for is no error, not any that it met elsewhere.
func TestLeave_blockThatFailsWithAnotherCancel(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", stream.Serve(started))
		for _, n := range []*cluster.Node{a, b} {
			_, err := stream.Open(w.ctx(), w.find(n, "actor"), 1, func(ctx context.Context, _ *parent, _ int) error {
				ctx, cancel := context.WithCancel(ctx)
				cancel()
				return ctx.Err()
			})
			if err != context.Canceled {
				t.Errorf("on node %v: %v, want %v", n.ID(), err, context.Canceled)
			}
		}
	})
}

// A call within a block ends when the block has canceled a child that had returned
// already. Whom it called hears of no mistake.
func TestLeave_C07_callWithinACanceledBlock(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		reason := ""
		w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
			return "done", c.Started(ctx, 1)
		}), slow.Serve(func(ctx context.Context, _ int) (int, error) {
			<-ctx.Done()
			reason = context.Cause(ctx).Error()
			return 0, ctx.Err()
		}))
		p := w.find(b, "actor")
		ret, err := stream.Open(w.ctx(), p, 0, func(ctx context.Context, c *parent, _ int) error {
			if _, err := c.Result(ctx); err != nil {
				return err
			}
			time.AfterFunc(time.Second, func() { c.Cancel(ctx, nil) })
			_, err := slow.Call(ctx, p, 1)
			return err
		})
		if ret != "done" || err != nil || reason != "canceled by b" {
			t.Errorf("got %q, %v; the call was %s", ret, err, reason)
		}
	})
}

// What has panicking methods may also be the end of the opener's ctx.
func TestLeave_hostileCause(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", stream.Serve(started), serveDouble())
		p := w.find(b, "actor")
		ctx, stop := context.WithCancelCause(w.ctx())
		_, err := stream.Open(ctx, p, 0, func(context.Context, *parent, int) error {
			stop((*cluster.RemoteError)(nil))
			return nil
		})
		if err == nil {
			t.Error("no error")
		}
		stillServes(w, p)
	})
}

// Names that no frame can carry cost nobody else's contexts.
func TestHostile_H17_longNames(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 2000)
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", stream.Serve(started), serveDouble())
		p := w.find(b, "actor")
		_, err := stream.Open(w.ctx(), p, 0, func(ctx context.Context, c *parent, _ int) error {
			_, endpoint := cluster.Func[int, int](long).Call(ctx, p, 1)
			as := b.Internal(door.Key{}).As(ctx, long, identity.New())
			_, caller := double.Call(as, p, 1)
			canceller := p.Cancel(as, nil)
			if !errors.Is(endpoint, cluster.ErrNoEndpoint) || !errors.Is(caller, cluster.ErrMisuse) || !errors.Is(canceller, cluster.ErrMisuse) {
				t.Errorf("%.99v; %.99v; %.99v", endpoint, caller, canceller)
			}
			time.Sleep(time.Second)
			if ctx.Err() != nil {
				t.Errorf("another context was ended: %v", context.Cause(ctx))
			}
			c.Cancel(ctx, nil)
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// J-22: who obeys its cancel, but waits for somebody stubborn, is not given up together
// with that one, but says who it was.
func TestStray_J22_whoWaitsForOthersCanSaySo(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", serveMule())
		p := w.find(b, "actor")
		for range 4 {
			err := b.Nursery(w.ctx(), func(_ context.Context, nursery *cluster.Nursery) error {
				nursery.Go(func(ctx context.Context) error {
					_, err := mule.Call(ctx, p, 1)
					return err
				})
				time.Sleep(time.Second)
				return errOwn
			})
			if slow, ok := errors.AsType[*cluster.TooSlow](err); !ok || slow.Actor.Name != "actor" || b.Stats().Strays > 0 {
				t.Errorf("the nursery returned %v, and has %d strays", err, b.Stats().Strays)
			}
			err = b.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				_, err := cluster.Begin(ctx, nursery, func(ctx context.Context, _ func(int)) error {
					_, err := mule.Call(ctx, p, 1)
					return err
				})
				if slow, ok := errors.AsType[*cluster.TooSlow](err); !ok || slow.Actor.Name != "actor" {
					t.Errorf("Begin: %v", err)
				}
				return nil
			})
			if err != nil {
				t.Errorf("the nursery got what was told to the caller of Begin: %v", err)
			}
		}
		time.Sleep(time.Minute)
	})
}

// F-14: an opener that leaves while the child sends has run over and cancels it, or has not.
func TestOverrun_F14_whileLeaving(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		ends := make(chan error, 1)
		w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
			defer func() { ends <- context.Cause(ctx) }()
			err := c.Started(ctx, 1)
			for i := 0; i < 50 && err == nil; i++ {
				err = c.Send(ctx, i)
			}
			for range c.All(ctx) { // Until the opener has left.
			}
			return "", err
		}))
		for _, n := range []*cluster.Node{a, b} {
			p := w.find(n, "actor").WithBuffer(cluster.Buffer{Size: 8})
			for range sim.Often(1000) {
				_, err := stream.Open(w.ctx(), p, 0, func(context.Context, *parent, int) error { return nil })
				if end := <-ends; errors.As(err, new(*cluster.Overrun)) && end == nil {
					t.Fatalf("on node %v, the opener got %v, and the child was not canceled", n.ID(), err)
				}
			}
		}
	})
}

// A nursery whose body says only that its ctx is done returns why.
func TestNursery_bodyThatReturnsItsCtxErr(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		ctx, cancel := context.WithTimeoutCause(w.ctx(), time.Second, errOwn)
		defer cancel()
		err := w.node("a").Nursery(ctx, func(ctx context.Context, _ *cluster.Nursery) error { <-ctx.Done(); return ctx.Err() })
		if err != errOwn {
			t.Errorf("got %v, want the cause", err)
		}
	})
}

// A loose is a ctx of the program's own, which does not end when it says.
type loose struct {
	context.Context
	deadline time.Time
}

func (l loose) Deadline() (time.Time, bool) { return l.deadline, true }

// Only a failure has to wait for what ends the ctx: a result that is there is returned.
func TestLeave_resultDoesNotWaitForTheDeadline(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
			return "result", c.Started(ctx, arg)
		}))
		for _, n := range []*cluster.Node{a, b} {
			p, begun := w.find(n, "actor"), time.Now()
			const late = 20 * time.Millisecond
			result, err := stream.Open(loose{w.ctx(), begun.Add(late / 2)}, p, 0, func(context.Context, *parent, int) error {
				time.Sleep(late)
				return nil
			})
			if took := time.Since(begun); result != "result" || err != nil || took != late {
				t.Errorf("on node %v: %q, %v after %v, want the result after %v", n.ID(), result, err, took, late)
			}
		}
	})
}
