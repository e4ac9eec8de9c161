package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
)

// common is the setup X of group D: root opens sleeper, just_caller and
// canceller; just_caller streams from sleeper; canceller cancels sleeper.
type common struct {
	*world
	root                           *cluster.Node
	sleeper, justCaller, canceller *cluster.Portal
	ctx1, ctx2, ctx3               *parent            // Root's.
	slept                          chan cluster.State // Of sleeper's two tasks, at their end.
	caught                         chan caught        // What just_caller got.
	killed                         chan caught        // What canceller got.
}

// A caught is an error, and what the task that got it knew then.
type caught struct {
	err      error
	down, up cluster.State
}

func newCommon(w *world) *common {
	x := &common{world: w, root: w.node("root"), slept: make(chan cluster.State, 2), caught: make(chan caught, 1), killed: make(chan caught, 1)}
	n1 := w.node("n1")
	n2 := w.node("n2")
	n3 := w.node("n3")
	w.spawn(n1, "sleeper", stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
		defer func() { x.slept <- c.State() }()
		return started(ctx, c, arg)
	}), count.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
		defer func() { x.slept <- c.State() }()
		err := c.Started(ctx, 0)
		for range c.All(ctx) {
			err = errors.Join(err, c.Send(ctx, 1))
		}
		return "", errors.Join(err, ctx.Err())
	}))
	w.spawn(n2, "just_caller", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
		return "", x.streamFrom(ctx, n2, c)
	}))
	w.spawn(n3, "canceller", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
		if err := c.Started(ctx, 0); err != nil {
			return "", err
		}
		for _, err := range c.All(ctx) { // Root says when.
			if err != nil {
				return "", err
			}
			err = w.find(n3, "sleeper").Cancel(ctx, cluster.ErrBusy)
			x.killed <- caught{err: err, up: c.State()}
		}
		<-ctx.Done()
		return "", ctx.Err()
	}))
	x.sleeper = w.find(x.root, "sleeper")
	x.justCaller = w.find(x.root, "just_caller")
	x.canceller = w.find(x.root, "canceller")
	return x
}

// count is sleeper's other endpoint: a number for each message.
const count = cluster.Task[int, int, string, int, string]("count")

// streamFrom is just_caller's task: it talks with sleeper until that ends, and
// returns when root has canceled it, too.
func (x *common) streamFrom(ctx context.Context, n2 *cluster.Node, c *child) error {
	var handle *parent
	_, err := count.Open(ctx, x.find(n2, "sleeper"), 0, func(ctx context.Context, down *parent, _ int) error {
		handle = down
		if err := errors.Join(down.Send(ctx, "x"), c.Started(ctx, 0)); err != nil {
			return err
		}
		for _, err := range down.All(ctx) {
			if err == nil {
				err = down.Send(ctx, "x")
			}
			if err != nil {
				return err
			}
		}
		return errors.New("the stream ended without an error")
	})
	x.caught <- caught{err, handle.State(), c.State()}
	<-ctx.Done()
	return err
}

// run opens the three contexts from root, and calls handle with the error of
// the wait for the first.
func (x *common) run(handle func(error) error) error {
	_, err := stream.Open(x.ctx(), x.sleeper, 0, func(ctx context.Context, c *parent, _ int) error {
		x.ctx1 = c
		_, err := stream.Open(ctx, x.justCaller, 0, func(ctx context.Context, c *parent, _ int) error {
			x.ctx2 = c
			_, err := stream.Open(ctx, x.canceller, 0, func(ctx context.Context, c *parent, _ int) error {
				x.ctx3 = c
				if err := c.Send(ctx, "now"); err != nil {
					return err
				}
				_, err := x.ctx1.Result(x.ctx()) // Of ctx1, whichever of them ends first.
				return handle(err)
			})
			return err
		})
		return err
	})
	return err
}

// wantView checks one side.
func (w *world) wantView(what string, s cluster.State, want view) {
	w.Helper()
	if got := viewOf(s); got != want {
		w.Errorf("%s:\n%+v, want\n%+v", what, got, want)
	}
}

// wantRootsViews checks what root's contexts ended with: with sleeper, by the
// canceller; the others because root left, but just_caller was told before.
func (x *common) wantRootsViews() {
	x.Helper()
	const why = "sleeper canceled by canceller"
	x.wantView("root's context with sleeper", x.ctx1.State(), view{state: "ended", canceller: "canceller", endedBy: "sleeper", cause: why, by: why})
	x.wantView("root's context with just_caller", x.ctx2.State(), view{state: "ended", asked: true, canceller: "canceller", endedBy: "just_caller", cause: why, by: why})
	const mine = "canceller canceled by root"
	x.wantView("root's context with canceller", x.ctx3.State(), view{state: "ended", asked: true, acked: true, canceller: "root", endedBy: "root", cause: mine, by: mine})
}

// D-01, D-03, D-04, D-05, K-08: a third party cancels an actor, and each who is
// linked to it knows by whom and why; root leaves its other contexts as C-34
// wants it.
func TestPeers_D01_D03_D04_D05_C34_horizontalCancel(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		x := newCommon(w)
		var waited error
		var caller, kill caught
		err := x.run(func(err error) error {
			waited = err
			caller = within(w, "the end of just_caller's dialog", x.caught)
			kill = within(w, "the cancel", x.killed)
			x.wantView("D-01: just_caller, before root leaves", x.ctx2.State(), untouched)
			x.wantView("D-01: canceller, before root leaves", x.ctx3.State(), untouched)
			return err
		})
		e, ok := waited.(*cluster.Canceled)
		if !ok || e.Canceller.Name != "canceller" || e.Source.Name != "sleeper" || !errors.Is(e, cluster.ErrBusy) || err != error(e) {
			w.Errorf("D-01: root's wait raised %v, root ended with %v", waited, err)
		}
		if s := x.ctx1.State(); s.Failure != error(e) || s.Cause != error(e) {
			w.Errorf("D-01: context with sleeper: %+v, want one error everywhere", s)
		}
		x.wantRootsViews()

		e, ok = caller.err.(*cluster.Canceled)
		if !ok || e.Canceller.Name != "canceller" || e.Source.Name != "sleeper" || !errors.Is(e, cluster.ErrBusy) {
			w.Errorf("D-03: just_caller got %v", caller.err)
		}
		const why = "sleeper canceled by canceller"
		x.wantView("D-03: just_caller's context", caller.down, view{state: "ended", canceller: "canceller", endedBy: "sleeper", cause: why, by: why})
		if caller.down.Failure != error(e) || caller.down.Cause != error(e) {
			w.Errorf("D-03: just_caller's context: %+v, want one error everywhere", caller.down)
		}
		x.wantView("D-03: just_caller's link up", caller.up, untouched)
		for range 2 {
			s := within(w, "the end of sleeper", x.slept)
			x.wantView("D-04: a task of sleeper's", s, view{state: "running", canceller: "canceller", endedBy: "canceller", cause: why})
		}
		x.wantView("D-05: canceller's link up", kill.up, untouched)
		if kill.err != nil {
			w.Errorf("D-05: the canceller's cancel: %v", kill.err)
		}
	})
}

// D-02: root fails while it handles that.
func TestPeers_D02_rootFails(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		x := newCommon(w)
		err := x.run(func(error) error {
			within(w, "the end of just_caller's dialog", x.caught)
			return errOwn
		})
		if !errors.Is(err, errOwn) || errors.As(err, new(*cluster.Canceled)) {
			w.Errorf("root ended with %v, want only its own failure", err)
		}
		x.wantRootsViews()
	})
}

// A chained is root → mid → leaf, and how each of them ended.
type chained struct {
	*world
	rootErr, midErr    error
	rootDown, midDown  *parent
	midUp, leaf        cluster.State
	midPortal, theLeaf *cluster.Portal // Root's.
}

// chain opens it, and calls act when all are up.
func chain(w *world, act func(ctx context.Context, x *chained) error) *chained {
	x := &chained{world: w}
	root := w.node("root")
	n1 := w.node("n1")
	n2 := w.node("n2")
	midEnd, leafEnd := make(chan cluster.State, 1), make(chan cluster.State, 1)
	w.spawn(n2, "leaf", stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
		defer func() { leafEnd <- c.State() }()
		return started(ctx, c, arg)
	}))
	w.spawn(n1, "mid", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
		_, err := stream.Open(ctx, w.find(n1, "leaf"), 0, func(ctx context.Context, down *parent, _ int) error {
			x.midDown = down
			if err := c.Started(ctx, 0); err != nil {
				return err
			}
			_, err := down.Result(ctx)
			return err
		})
		x.midErr = err
		midEnd <- c.State()
		return "", err
	}))
	x.midPortal, x.theLeaf = w.find(root, "mid"), w.find(root, "leaf")
	_, x.rootErr = stream.Open(w.ctx(), x.midPortal, 0, func(ctx context.Context, c *parent, _ int) error {
		x.rootDown = c
		return act(ctx, x)
	})
	x.midUp, x.leaf = within(w, "the end of mid", midEnd), within(w, "the end of leaf", leafEnd)
	return x
}

// D-06: attribution through a relay, with the source kept. K-10: who asked, and whose end
// it was that ended a context, are two things.
func TestPeers_D06_K10_attributionThroughARelay(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		killer := w.node("killer")
		x := chain(w, func(ctx context.Context, x *chained) error {
			if err := w.find(killer, "leaf").Cancel(ctx, nil); err != nil {
				w.Errorf("cancel: %v", err)
			}
			return idle(ctx, x.rootDown)
		})
		for name, tt := range map[string]struct {
			err  error
			path string
		}{"root": {x.rootErr, "[leaf@n2 mid@n1]"}, "mid": {x.midErr, "[leaf@n2]"}, "leaf": {x.leaf.Cause, "[]"}} {
			c, ok := tt.err.(*cluster.Canceled)
			if !ok || !c.Canceller.Equal(killer.ID()) || c.Source.Name != "leaf" || fmt.Sprint(c.Path) != tt.path {
				w.Errorf("%s: %v (%+v), want killer as the canceller and path %s", name, tt.err, c, tt.path)
			}
		}
		if by, asked := x.rootDown.Canceller(); !asked || !by.Equal(killer.ID()) {
			w.Errorf("root's context with mid was canceled by %v, %v", by, asked)
		}
		const why = "leaf canceled by killer"
		w.wantView("leaf", x.leaf, view{state: "running", canceller: "killer", endedBy: "killer", cause: why})
		w.wantView("mid's context with leaf", x.midDown.State(), view{state: "ended", canceller: "killer", endedBy: "leaf", cause: why, by: why})
		w.wantView("root's context with mid", x.rootDown.State(), view{state: "ended", canceller: "killer", endedBy: "mid", cause: why, by: why})
	})
}

// wantDown checks that a cancel of mid by root went on to leaf, in mid's name
// and with root's as its cause.
func (x *chained) wantDown(reason error) {
	x.Helper()
	up, ok := x.midUp.Cause.(*cluster.Canceled)
	if !ok || up.Canceller.Name != "root" || up.Hop != 1 || x.midUp.CancelCalled {
		x.Errorf("mid's cause: %+v", x.midUp)
	}
	const why = "leaf canceled by mid"
	x.wantView("mid's context with leaf", x.midDown.State(), view{state: "ended", asked: true, acked: true, canceller: "mid", endedBy: "mid", cause: why, by: why})
	x.wantView("leaf", x.leaf, view{state: "ending", canceller: "mid", endedBy: "mid", cause: why})
	c, ok := x.leaf.Cause.(*cluster.Canceled)
	if !ok || c.Hop != 2 || c.Wave != up.Wave {
		x.Errorf("leaf's cause: %+v, want the next hop of %+v", c, up)
		return
	}
	if first, ok := c.Cause.(*cluster.Canceled); !ok || first.Canceller.Name != "root" || reason != nil && first.Reason() != reason.Error() {
		x.Errorf("leaf's root cause is %v, want root's", c.Cause)
	}
}

// D-07: a cancel flows down a chain, one canceller for each hop.
func TestPeers_D07_cancelFlowsDown(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		x := chain(w, func(ctx context.Context, x *chained) error {
			x.rootDown.Cancel(ctx, errOwn)
			return nil
		})
		if x.rootErr != nil {
			w.Errorf("root: %v, want its own cancel absorbed", x.rootErr)
		}
		const why = "mid canceled by root"
		w.wantView("root's context with mid", x.rootDown.State(), view{state: "ended", asked: true, acked: true, canceller: "root", endedBy: "root", cause: why, by: why})
		x.wantDown(errOwn)
	})
}

// D-08: the same by canceling the whole actor in the middle; root did not ask
// for that on its context, so it is raised.
func TestPeers_D08_actorCancelFlowsDown(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		x := chain(w, func(ctx context.Context, x *chained) error {
			if err := x.midPortal.Cancel(ctx, nil); err != nil {
				return err
			}
			return idle(ctx, x.rootDown)
		})
		const why = "mid canceled by root"
		if told(x.rootErr) != why {
			w.Errorf("root: %v, want %s", x.rootErr, why)
		}
		w.wantView("root's context with mid", x.rootDown.State(), view{state: "ended", canceller: "root", endedBy: "root", cause: why, by: why})
		x.wantDown(nil)
	})
}
