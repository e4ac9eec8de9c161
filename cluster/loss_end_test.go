package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// H-00: with the default limits, every context of a link that is lost ends with
// LinkLost, on both sides, whoever opened it: within a second if the peer is
// gone, within five if it is frozen or cut off. Those of other links go on.
func TestLoss_H00_everyContextInTime(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		lose  func(c *simcluster.Cluster, a, b *cluster.Node)
		bound time.Duration
		gone  bool // b, and so its sides tell nothing.
	}{
		"killed": {func(c *simcluster.Cluster, _, b *cluster.Node) { c.Kill(b) }, 900 * time.Millisecond, true},
		"frozen": {func(c *simcluster.Cluster, a, b *cluster.Node) { c.Stall(b); c.Cut(b, a) }, 5 * time.Second, false},
		"cut":    {func(c *simcluster.Cluster, a, b *cluster.Node) { c.Cut(a, b); c.Cut(b, a) }, 5 * time.Second, false},
		"deaf":   {func(c *simcluster.Cluster, a, b *cluster.Node) { c.Cut(a, b) }, 5 * time.Second, false},
		"mute":   {func(c *simcluster.Cluster, a, b *cluster.Node) { c.Cut(b, a) }, 5 * time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
				a := c.Node("a")
				b := c.Node("b")
				other := c.Node("other")
				ends := make(chan lostEnd, 20)
				for _, n := range []*cluster.Node{a, b} {
					spawnReporter(t, n, ends)
				}
				var wg sync.WaitGroup
				for range 2 {
					openReporter(t, &wg, a, b, ends)
					openReporter(t, &wg, b, a, ends)
				}
				wg.Go(func() { calm(t, other, "a") })
				time.Sleep(time.Second) // All are up.

				at := time.Now()
				tt.lose(c, a, b)
				want := 8 // Contexts are four, each has two sides.
				for want -= 4 * bit(tt.gone); want > 0; {
					e := <-ends
					if e.node == b && tt.gone {
						continue // It has been closed.
					}
					want--
					if l, ok := errors.AsType[*cluster.LinkLost](e.err); !ok || l.Peer.UUID == e.node.ID().UUID {
						t.Errorf("a side on %v ended with %v, want LinkLost", e.node.ID(), e.err)
					}
					if d := e.at.Sub(at); d > tt.bound {
						t.Errorf("a side on %v ended after %v, want %v at most", e.node.ID(), d, tt.bound)
					}
				}
				c.Heal()
				c.Release(b)
				wg.Wait()
			})
		})
	}
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// A lostEnd is how one side of a context ended.
type lostEnd struct {
	node *cluster.Node
	err  error
	at   time.Time
}

// spawnReporter spawns an actor on n, named as n is, that tells how its tasks end.
func spawnReporter(t *testing.T, n *cluster.Node, ends chan<- lostEnd) {
	t.Helper()
	_, err := n.Spawn(t.Context(), n.ID().Name, stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
		_, err := started(ctx, c, arg)
		if arg != 0 {
			ends <- lostEnd{n, context.Cause(ctx), time.Now()}
		}
		return "", err
	}))
	if err != nil {
		t.Error(err)
	}
}

// openReporter opens a context between two nodes until it is lost.
func openReporter(t *testing.T, wg *sync.WaitGroup, from, to *cluster.Node, ends chan<- lostEnd) {
	t.Helper()
	p, err := from.Find(t.Context(), to.ID().Name)
	if err != nil {
		t.Error(err)
		return
	}
	wg.Go(func() {
		_, err := stream.Open(t.Context(), p, 1, func(ctx context.Context, _ *parent, _ int) error {
			<-ctx.Done()
			return ctx.Err()
		})
		ends <- lostEnd{from, err, time.Now()}
	})
}

// calm holds a context open for a minute, to which nothing happens.
func calm(t *testing.T, n *cluster.Node, actor string) {
	p, err := n.Find(t.Context(), actor)
	if err != nil {
		t.Error(err)
		return
	}
	_, err = stream.Open(t.Context(), p, 0, func(ctx context.Context, c *parent, _ int) error {
		select {
		case <-time.After(time.Minute):
			c.Cancel(ctx, nil)
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
	if err != nil {
		t.Errorf("the link that nothing befell: %v", err)
	}
}

// H-01: an echo of a thousand, whose nodes' connections break for good in the
// middle, before or after the opener has ended its stream. Whichever side breaks,
// and whichever first: no value is lost or repeated before the break, both sides
// end with LinkLost, and nobody needs to interrupt them.
func TestLoss_H01_breakMatrix(t *testing.T) {
	testkit.SkipIfShort(t)
	breaks := map[string]func(x *pair){
		"none":                 func(*pair) {},
		"parent":               func(x *pair) { x.crash(x.b) },
		"child":                func(x *pair) { x.crash(x.a) },
		"both, parent's first": func(x *pair) { x.crash(x.b); x.crash(x.a) },
		"both, child's first":  func(x *pair) { x.crash(x.a); x.crash(x.b) },
	}
	texts := sim.Often(1000)
	for name, tear := range breaks {
		for _, stopped := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, stopped %v", name, stopped), func(t *testing.T) {
				eachFabric(t, func(w *world) {
					w.crashes = true
					x := &pair{world: w, a: w.node("a"), b: w.node("b"), ends: make(chan taskEnd, 1)}
					p := x.serve(func(ctx context.Context, c *child) error {
						for v, err := range c.All(ctx) {
							if err == nil {
								err = c.Send(ctx, len(v))
							}
							if err != nil {
								return err
							}
						}
						<-ctx.Done()
						return context.Cause(ctx)
					})
					got, err := echoMany(x, p, texts, stopped, func() { tear(x) })
					if name == "none" {
						if err != nil || got != texts && !stopped {
							t.Errorf("got %d answers, %v", got, err)
						}
						within(w, "the end of the task", x.ends)
						return
					}
					x.isLost("the opener", err, x.a)
					if got < texts/2 {
						t.Errorf("got %d answers in order, want the %d before the break", got, texts/2)
					}
					x.taskIsLost()
				})
			})
		}
	}
}

// echoMany has texts echoed, one by one, and tears after half of them; if
// stopped, it ends its stream there. Then it waits for the end, if there is one.
// It returns how many answers came, in order.
func echoMany(x *pair, p *cluster.Portal, texts int, stopped bool, tear func()) (got int, err error) {
	_, err = stream.Open(x.ctx(), p, 0, func(ctx context.Context, c *parent, _ int) error {
		for ; got < texts/2; got++ {
			if err := echoOnce(ctx, c, got); err != nil {
				return err
			}
		}
		if stopped {
			if err := c.CloseSend(ctx); err != nil {
				return err
			}
		}
		tear()
		for ; got < texts && !stopped; got++ {
			if err := echoOnce(ctx, c, got); err != nil {
				return err
			}
		}
		if len(x.gone) > 0 {
			_, err := c.Result(context.WithoutCancel(ctx))
			return err
		}
		c.Cancel(ctx, nil)
		return nil
	})
	return got, err
}

// H-10: the link breaks right after the stream has begun, and the opener is
// interrupted: Open returns within CancelGrace, with why it was interrupted, and
// the task, which the cancel cannot reach, is ended by its own node.
func TestLoss_H10_interruptedOverADeadLink(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		x := &pair{world: w, a: w.node("a"), b: w.node("b"), ends: make(chan taskEnd, 1)}
		p := x.serve(idleTask)
		ctx, interrupt := context.WithCancelCause(w.ctx())
		_, err := stream.Open(ctx, p, 0, func(ctx context.Context, c *parent, _ int) error {
			err := c.Send(ctx, "x")
			cut(x.a, x.b)
			cut(x.b, x.a)
			x.at = time.Now()
			interrupt(errOwn)
			return errors.Join(err, c.Send(ctx, "x"))
		})
		if !errors.Is(err, errOwn) {
			t.Errorf("the opener got %v, want its own interrupt", err)
		}
		x.taskIsLost()
		if d := time.Since(x.at); d > lossBound {
			t.Errorf("it took %v, want %v at most", d, lossBound)
		}
		heal(w, x.a, x.b)
	})
}

// H-11: a cancel of a context over a dead link returns at once; that of an actor
// says that it was not done. Neither does anything else.
func TestLoss_H11_cancelOverADeadLink(t *testing.T) {
	t.Parallel()
	eachLoss(t, "a", func(x *pair) {
		p := x.serve(idleTask)
		_, err := stream.Open(x.ctx(), p, 0, func(ctx context.Context, c *parent, _ int) error {
			x.lose()
			c.Cancel(ctx, nil)
			if s := c.State(); !s.CancelCalled && s.Failure == nil || s.CancelAcked { // The loss may have come first.
				x.Errorf("after the cancel: %+v", s)
			}
			if err := p.Cancel(ctx, nil); err == nil {
				x.Error("the cancel of the actor succeeded")
			}
			return nil
		})
		x.isLost("the opener", err, x.a)
		e := within(x.world, "the end of the task", x.ends) // By a cancel, if those arrive.
		if !errors.As(e.cause, new(*cluster.LinkLost)) && !errors.As(e.cause, new(*cluster.Canceled)) {
			x.Errorf("the task ended with %v", e.cause)
		}
	})
}

// H-12: a node that closes cancels what it had open, and what it runs, in its
// own name: neither side takes it for a loss, or for a clean end.
func TestLoss_H12_peerCloses(t *testing.T) {
	t.Parallel()
	for _, who := range []string{"opener", "actor"} {
		t.Run(who, func(t *testing.T) {
			eachFabric(t, func(w *world) {
				x := &pair{world: w, a: w.node("a"), b: w.node("b"), ends: make(chan taskEnd, 1)}
				closing := x.b
				if who == "actor" {
					closing = x.a
				}
				var wg sync.WaitGroup
				_, err := stream.Open(w.ctx(), x.serve(idleTask), 0, func(ctx context.Context, c *parent, _ int) error {
					wg.Go(func() {
						if err := closing.Close(); err != nil {
							t.Errorf("close: %v", err)
						}
					})
					for _, err := range c.All(context.WithoutCancel(ctx)) {
						return err
					}
					return errors.New("a clean end")
				})
				wg.Wait()
				w.forget(closing)
				e := within(w, "the end of the task", x.ends)
				if c, ok := errors.AsType[*cluster.Canceled](e.cause); !ok || !c.Canceller.Equal(closing.ID()) || !errors.Is(c, cluster.ErrClosed) || c.Reason() != "the node is stopping" {
					t.Errorf("the task ended with %v, want a cancel by %v, since it stops", e.cause, closing.ID())
				}
				if !errors.Is(err, cluster.ErrClosed) || errors.As(err, new(*cluster.LinkLost)) || !strings.HasSuffix(err.Error(), "the node is stopping") || strings.Contains(err.Error(), "\n") {
					t.Errorf("the opener got %v, want that the node is stopping, once", err)
				}
				if c, ok := errors.AsType[*cluster.Canceled](err); who == "actor" && (!ok || !c.Canceller.Equal(closing.ID())) {
					t.Errorf("the opener got %v, want a cancel by %v", err, closing.ID())
				}
			})
		})
	}
}

// A slowError takes its time to say what it is.
type slowError struct{}

func (slowError) Error() string { time.Sleep(100 * time.Millisecond); return "slow" }

// H-12: so it is when the block that is open has just begun to cancel by itself.
func TestLoss_H12_closesDuringACancel(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		x := &pair{world: w, a: w.node("a"), b: w.node("b"), ends: make(chan taskEnd, 1)}
		var wg sync.WaitGroup
		_, _ = stream.Open(w.ctx(), x.serve(idleTask), 0, func(ctx context.Context, c *parent, _ int) error {
			wg.Go(func() {
				w.eventually(func() error {
					if !c.State().CancelCalled {
						return errors.New("the block has not canceled")
					}
					return nil
				})
				if err := x.b.Close(); err != nil {
					t.Errorf("close: %v", err)
				}
			})
			c.Cancel(ctx, slowError{})
			return nil
		})
		wg.Wait()
		w.forget(x.b)
		e := within(w, "the end of the task", x.ends)
		if c, ok := errors.AsType[*cluster.Canceled](e.cause); !ok || !c.Canceller.Equal(x.b.ID()) {
			t.Errorf("the task ended with %v, want a cancel by %v", e.cause, x.b.ID())
		}
	})
}

// H-13: what an actor has sent before its cancel still arrives, and then the
// cancel; who canceled has the acknowledgment.
func TestLoss_H13_whatWasUnderWayArrives(t *testing.T) {
	t.Parallel()
	const sent = 50
	eachFabric(t, func(w *world) {
		x := &pair{world: w, a: w.node("a"), b: w.node("b"), ends: make(chan taskEnd, 1)}
		third := w.node("third")
		ready := make(chan struct{})
		p := x.serve(func(ctx context.Context, c *child) error {
			var err error
			for i := range sent {
				err = errors.Join(err, c.Send(ctx, i))
			}
			close(ready)
			return err
		})
		got := 0
		_, err := stream.Open(w.ctx(), p, 0, func(ctx context.Context, c *parent, _ int) error {
			within(w, "the sending", ready)
			if err := w.find(third, "actor").Cancel(w.ctx(), errOwn); err != nil {
				t.Errorf("the cancel: %v", err)
			}
			for v, err := range c.All(context.WithoutCancel(ctx)) {
				if err != nil {
					return err
				}
				if v != got {
					return fmt.Errorf("got %d, want %d", v, got)
				}
				got++
			}
			return errors.New("a clean end")
		})
		if c, ok := errors.AsType[*cluster.Canceled](err); got != sent || !ok || !c.Canceller.Equal(third.ID()) {
			t.Errorf("got %d of %d messages, then %v, want all of them, then the cancel", got, sent, err)
		}
		if e := within(w, "the end of the task", x.ends); e.err != nil {
			t.Errorf("sending: %v", e.err)
		}
	})
}

// H-16: that a peer is gone does not hide another failure that came with it,
// neither here nor behind a relay.
func TestLoss_H16_aLossHidesNoFailure(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		w.crashes = true
		x := &pair{world: w, a: w.node("a"), b: w.node("b"), ends: make(chan taskEnd, 1)}
		root := w.node("root")
		p := x.serve(idleTask)
		w.spawn(x.b, "relay", block.Serve(func(ctx context.Context, none cluster.None) (cluster.None, error) {
			_, err := stream.Open(ctx, p, 0, func(ctx context.Context, c *parent, _ int) error {
				w.crash(x.a)
				_, err := c.Result(context.WithoutCancel(ctx))
				return errors.Join(err, cluster.ErrBusy)
			})
			x.isLost("the relay", err, x.a)
			if !errors.Is(err, cluster.ErrBusy) {
				t.Errorf("the relay got %v, want its own failure, too", err)
			}
			return none, err
		}))
		_, err := block.Call(w.ctx(), w.find(root, "relay"), cluster.None{})
		if !errors.Is(err, cluster.ErrBusy) || !errors.As(err, new(*cluster.LinkLost)) || !errors.As(err, new(*cluster.RemoteError)) {
			t.Errorf("root got %v, want both failures of the relay", err)
		}
		within(w, "the end of the task", x.ends)
	})
}
