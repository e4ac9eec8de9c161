package cluster_test

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// cleansFor starts, and takes so long to clean up after its cancel.
func cleansFor(d time.Duration) serveFunc {
	return func(ctx context.Context, c *child, arg int) (string, error) {
		_, err := started(ctx, c, arg)
		time.Sleep(d)
		return "", err
	}
}

// wantTook checks that what began at before has taken so long, in virtual time.
func (d *duet) wantTook(what string, before time.Time, want time.Duration) {
	d.Helper()
	if took := time.Since(before); took != want {
		d.Errorf("%s took %v, want %v", what, took, want)
	}
}

// wantTooSlow checks that err says that the actor was given up, and so does
// the record, which is kept until the child has ended.
func (d *duet) wantTooSlow(err error, ends time.Duration) {
	d.Helper()
	if slow, ok := errors.AsType[*cluster.TooSlow](err); !ok || slow.Actor.Name != "actor" {
		d.Errorf("Open: %v, want TooSlow", err)
	}
	if b, a := d.b.Stats(), d.a.Stats(); b.Contexts != 1 || b.Abandoned != 1 || a.Tasks != 1 {
		d.Errorf("on record: %+v and %+v, want the child's", b, a)
	}
	time.Sleep(ends)
	if b, a := d.b.Stats(), d.a.Stats(); b.Contexts != 0 || a.Tasks != 0 {
		d.Errorf("after the child's end: %+v and %+v", b, a)
	}
}

// C-17: the cancel does not wait for a child that takes its time, the end of the
// block does.
func TestCancel_C17_slowCleanup(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		d := newDuet(w, cleansFor(2*time.Second))
		before := time.Now()
		d.open(func(ctx context.Context, c *parent) error {
			c.Cancel(ctx, nil)
			d.wantTook("the cancel", before, 0)
			return nil
		})
		d.wantTook("the block", before, 2*time.Second)
		d.wantNothing()
		d.wantViews(absorbed, unwinding)
	})
}

// C-18: a scope that ends does not leave a slow child behind: Open waits for it,
// and if it gives it up after CancelGrace, it says so and keeps the record.
func TestCancel_C18_slowCleanupUnderAnEndedScope(t *testing.T) {
	for cleanup, grace := range map[time.Duration]time.Duration{2 * time.Second: 2 * time.Second, time.Minute: 3 * time.Second} {
		for _, body := range []bool{true, false} { // C-37: in the drain it is the same.
			inBubble(t, func(w *world) {
				d := newDuet(w, cleansFor(cleanup))
				ctx, cancel := context.WithTimeoutCause(d.ctx(), time.Second, errOwn)
				defer cancel()
				before := time.Now()
				d.openIn(ctx, func(ctx context.Context, c *parent) error {
					if body {
						return idle(ctx, c)
					}
					return nil
				})
				d.wantTook("Open", before, time.Second+grace)
				if !errors.Is(d.err, errOwn) {
					w.Errorf("Open: %v, want the cause of its ctx in it", d.err)
				}
				if cleanup > grace {
					d.wantTooSlow(d.err, cleanup)
				}
				if end := d.child(); end.cause == nil {
					w.Error("the child was not canceled")
				}
			})
		}
	}
}

// C-36: a cancel while the parent is parked, waiting for the result or in the
// drain at the end of its block, ends a child that streams at once. The wait
// returns the cancel as a value, the drain absorbs it. A cancel of the actor is
// raised from both, and so is a failure of the child's.
func TestCancel_C36_whileDraining(t *testing.T) {
	t.Parallel()
	const after = 350 * time.Millisecond
	tests := map[string]struct {
		act  func(d *duet, ctx context.Context)
		fail error
		want view
		by   string // Empty: absorbed.
	}{
		"cancel":          {act: func(d *duet, ctx context.Context) { d.handle.Cancel(ctx, nil) }, want: absorbed},
		"of the actor":    {act: func(d *duet, ctx context.Context) { _ = d.actor.Cancel(ctx, nil) }, want: raisedMine, by: "actor canceled by b"},
		"child's failure": {fail: cluster.ErrBusy, want: view{state: "ended", endedBy: "actor", cause: "actor: too busy", by: "actor: too busy"}, by: "actor: too busy"},
	}
	for name, tt := range tests {
		for _, waits := range []bool{true, false} {
			inBubble(t, func(w *world) {
				d := newDuet(w, func(ctx context.Context, c *child, arg int) (string, error) {
					err := c.Started(ctx, arg)
					for i := 0; err == nil && i < 20; i++ {
						err = c.Send(ctx, i)
						select {
						case <-ctx.Done():
						case <-time.After(50 * time.Millisecond):
						}
						if tt.fail != nil && i == 6 {
							return "", tt.fail
						}
					}
					return "yo", err
				})
				before := time.Now()
				d.open(func(ctx context.Context, c *parent) (err error) {
					if tt.act != nil {
						time.AfterFunc(after, func() { tt.act(d, d.shielded(ctx)) })
					}
					if waits {
						_, err = c.Result(d.shielded(ctx))
						if want := cmp.Or(tt.by, "actor canceled by b"); told(err) != want {
							w.Errorf("%s: the wait returned %v, want %s", name, err, want)
						}
						err = nil
					}
					return err
				})
				d.wantTook(name, before, after)
				if told(d.err) != tt.by || d.ret != "" {
					w.Errorf("%s: Open: %q, %v, want %q", name, d.ret, d.err, tt.by)
				}
				if got := viewOf(d.handle.State()); got != tt.want {
					w.Errorf("%s: parent's view\n%+v, want\n%+v", name, got, tt.want)
				}
				if end := d.child(); tt.act != nil && end.state.Canceller.Name != "b" {
					w.Errorf("%s: child's view: %+v", name, viewOf(end.state))
				}
			})
		}
	}
}

// C-26, C-37: when my own scope ends, within the block or in the drain, what escapes is its
// cause and no cancel; the child has been canceled and has ended before.
func TestCancel_C26_C37_scopeEnds(t *testing.T) {
	for _, within := range []bool{true, false} {
		eachFabric(t, func(w *world) {
			d := newDuet(w, started)
			ctx, stop := context.WithCancelCause(d.ctx())
			d.openIn(ctx, func(ctx context.Context, c *parent) error {
				stop(errOwn)
				if within {
					return idle(ctx, c)
				}
				return nil
			})
			if d.err != errOwn {
				w.Errorf("Open: %v, want only the cause of its ctx", d.err)
			}
			d.wantViews(absorbed, unwinding)
		})
	}
}

// C-32: a cancel of an actor returns nil when it has been acknowledged, by a
// live actor; ErrNotFound at once if that has ended; TooSlow if nobody
// acknowledges in time.
func TestCancel_C32_whatTheActorCancelReturns(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, cl *simcluster.Cluster) {
		a, b := cl.Node("a"), cl.Start(cluster.Config{Name: "b", CancelGrace: time.Second})
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		var portals []*cluster.Portal
		for _, name := range []string{"one", "two"} {
			p, err := a.Spawn(ctx, name, stream.Serve(started))
			if err == nil {
				p, err = b.Find(ctx, p.ID().Name)
			}
			if err != nil {
				t.Fatal(err)
			}
			portals = append(portals, p)
		}
		if err := portals[0].Cancel(ctx, nil); err != nil {
			t.Errorf("of a live actor: %v", err)
		}
		before := time.Now()
		if err := portals[0].Cancel(ctx, nil); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("of an ended actor: %v, want ErrNotFound", err)
		}
		if took := time.Since(before); took != 0 {
			t.Errorf("of an ended actor: after %v, want at once", took)
		}
		cl.Stall(a)
		err := portals[1].Cancel(ctx, nil)
		if slow, ok := errors.AsType[*cluster.TooSlow](err); !ok || !slow.Actor.Equal(portals[1].ID()) || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("of a frozen actor: %v, want TooSlow", err)
		}
		if took := time.Since(before); took != time.Second {
			t.Errorf("of a frozen actor: after %v, want CancelGrace", took)
		}
		cl.Release(a)
	})
}

// K-09: an endpoint whose opener's deadline has passed is told who that was, whether the
// opener's own request comes first or not; and so is the log, once.
func TestCancel_K09_deadlineHasACanceller(t *testing.T) {
	slow := cluster.Func[int, int]("slow")
	eachFabric(t, func(w *world) {
		var log testkit.Log
		a, b := w.with(cluster.Config{Name: "a", Logger: log.Logger()}), w.node("b")
		causes, ran := make(chan error, 1), 0
		w.spawn(a, "actor", slow.Serve(func(ctx context.Context, _ int) (int, error) {
			<-ctx.Done()
			causes <- context.Cause(ctx)
			return 0, ctx.Err()
		}))
		for _, n := range []*cluster.Node{a, b} {
			p := w.find(n, "actor")
			for i := range 20 {
				ctx, stop := context.WithTimeout(w.ctx(), time.Duration(1+i%3)*time.Millisecond)
				if _, err := slow.Call(ctx, p, 0); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("the opener got %v", err)
				}
				stop()
				select {
				case err := <-causes:
					ran++
					c, ok := errors.AsType[*cluster.Canceled](err)
					if !ok || !c.Canceller.Equal(n.ID()) || !errors.Is(err, context.DeadlineExceeded) {
						t.Errorf("the endpoint was ended by %v, want its opener's deadline", err)
					}
				default: // Its deadline was over before it was sent.
				}
			}
		}
		w.close()
		if told := strings.Count(log.String(), `msg="context canceled"`); told != ran || ran == 0 {
			t.Errorf("%d of %d cancels are in the log", told, ran)
		}
	})
}

// The deadline that an endpoint sees is never later than its opener's, after any number of
// hops.
func TestCancel_C26_deadlinesDoNotGrow(t *testing.T) {
	t.Parallel()
	left := cluster.Func[int, time.Duration]("left")
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", left.Serve(func(ctx context.Context, hops int) (time.Duration, error) {
			if hops > 0 {
				return left.Call(ctx, w.find(b, "actor"), hops-1)
			}
			deadline, ok := ctx.Deadline()
			if !ok {
				return 0, errOwn
			}
			return time.Until(deadline), nil
		}))
		for hops := range 4 {
			ctx, stop := context.WithTimeout(w.ctx(), time.Minute)
			if got, err := left.Call(ctx, w.find(a, "actor"), hops); err != nil || got > time.Minute || got <= 0 {
				t.Errorf("after %d hops %v are left of a minute; %v", hops, got, err)
			}
			stop()
		}
	})
}
