package cluster_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
)

// occupy keeps its turn for as long as its argument says.
const occupy = cluster.Func[time.Duration, cluster.None]("occupy")

func serveOccupy() cluster.Endpoint {
	return occupy.Serve(func(ctx context.Context, d time.Duration) (cluster.None, error) {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return cluster.None{}, ctx.Err()
	})
}

func (w *world) occupy(p *cluster.Portal, d time.Duration) {
	w.Helper()
	if _, err := occupy.Call(w.ctx(), p, d); err != nil {
		w.Error(err)
	}
}

// A stepList records in which order things have run.
type stepList struct {
	mu    sync.Mutex
	steps []string
}

func (l *stepList) add(step string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.steps = append(l.steps, step)
}

func (l *stepList) turn(step string) func(context.Context) error {
	return func(context.Context) error { l.add(step); return nil }
}

func (l *stepList) hook(step string) func(context.Context, error) error {
	return func(context.Context, error) error { l.add(step); return nil }
}

func (l *stepList) want(w *world, steps ...string) {
	w.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Equal(l.steps, steps) {
		w.Errorf("got the steps %q, want %q", l.steps, steps)
	}
}

// An actorSetup sets the timers and hooks of an actor.
type actorSetup func(ctx context.Context, box *cluster.Mailbox) error

// boothKind returns a kind whose actors serve occupy and more in a mailbox.
func boothKind(setup func(context.Context, *cluster.Nursery, *cluster.Mailbox) error, more ...cluster.Endpoint) cluster.Kind {
	return cluster.Kind{
		Name: "booth", Allow: func(identity.ActorID) bool { return true },
		Serve: func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
			box := new(cluster.Mailbox)
			return append(box.Serve(more...), box.Serve(serveOccupy())...), setup(ctx, own, box)
		},
	}
}

func (w *world) boothHost(name string, kind cluster.Kind) *cluster.Node {
	return w.with(cluster.Config{Name: name, Kinds: []cluster.Kind{kind}})
}

// A booth is an actor under test.
type booth struct {
	*cluster.Portal
	node  *cluster.Node
	owner chan error // Gets the result of its nursery. It is nil for an entity.
}

// eachSortOfActor runs test with an entity, a started actor and a spawned one.
func eachSortOfActor(t *testing.T, test func(w *world, start func(actorSetup) booth)) {
	t.Helper()
	for _, sort := range []string{"entity", "started", "spawned"} {
		t.Run(sort, func(t *testing.T) {
			inBubble(t, func(w *world) { test(w, func(setup actorSetup) booth { return w.booth(sort, setup) }) })
		})
	}
}

func (w *world) booth(sort string, setup actorSetup) booth {
	kind := boothKind(func(ctx context.Context, _ *cluster.Nursery, box *cluster.Mailbox) error { return setup(ctx, box) })
	n := w.boothHost("a", kind)
	if sort == "entity" {
		w.occupy(n.Entity("booth", "k"), 0)
		return booth{w.find(n, "entity:booth:k"), n, nil}
	}
	start := func(ctx context.Context, nu *cluster.Nursery) (*cluster.Portal, error) {
		if sort == "started" {
			return nu.Start(ctx, "booth", kind, cluster.Place{})
		}
		const prepare = cluster.Func[int, int]("prepare")
		box := new(cluster.Mailbox)
		p, err := nu.Spawn(ctx, "booth", box.Serve(serveOccupy(), prepare.Serve(func(ctx context.Context, _ int) (int, error) {
			return 0, setup(ctx, box)
		}))...)
		if err == nil {
			_, err = prepare.Call(ctx, p, 0)
		}
		return p, err
	}
	up, owner := make(chan *cluster.Portal), make(chan error, 1)
	var owning sync.WaitGroup
	w.Cleanup(owning.Wait)
	owning.Go(func() {
		owner <- n.Nursery(w.Context(), func(ctx context.Context, nu *cluster.Nursery) error {
			p, err := start(ctx, nu)
			up <- p
			return err
		})
	})
	return booth{<-up, n, owner}
}

func TestOnEnd_runsNewestFirstInALastTurn(t *testing.T) {
	t.Parallel()
	eachSortOfActor(t, func(w *world, start func(actorSetup) booth) {
		var l stepList
		d := start(func(ctx context.Context, box *cluster.Mailbox) error {
			box.After(ctx, time.Second, func(ctx context.Context) error {
				<-ctx.Done()
				<-time.After(2 * time.Second)
				l.add("timer")
				return context.Cause(ctx)
			})
			return errors.Join(cluster.OnEnd(ctx, l.hook("older")), cluster.OnEnd(ctx, func(ctx context.Context, reason error) error {
				<-time.After(2 * time.Second)
				l.add("newer")
				if !errors.Is(reason, cluster.ErrClosed) || errors.Is(reason, cluster.ErrMoved) {
					w.Errorf("the reason is %v", reason)
				}
				w.wantText(box.Do(ctx, l.turn("another turn")), "would wait for itself")
				w.wantText(cluster.OnEnd(ctx, l.hook("late")), "too late")
				return ctx.Err()
			}))
		})
		<-time.After(2 * time.Second)
		if err := d.node.Close(); err != nil {
			w.Error(err)
		}
		l.want(w, "timer", "newer", "older")
	})
}

func TestOnEnd_reportsEachFailure(t *testing.T) {
	t.Parallel()
	for text, hook := range map[string]func(context.Context, error) error{
		"OnEnd: no store":         func(context.Context, error) error { return errors.New("no store") },
		"OnEnd: context canceled": func(context.Context, error) error { return context.Canceled },
		"OnEnd: canceled by":      func(_ context.Context, reason error) error { return reason },
		"half saved":              func(context.Context, error) error { panic("half saved") },
		"deadline exceeded":       func(ctx context.Context, _ error) error { <-ctx.Done(); return ctx.Err() },
		"abandoned":               func(context.Context, error) error { <-time.After(time.Minute); return nil },
	} {
		eachSortOfActor(t, func(w *world, start func(actorSetup) booth) {
			d := start(func(ctx context.Context, _ *cluster.Mailbox) error { return cluster.OnEnd(ctx, hook) })
			w.forget(d.node)
			w.wantText(d.node.Close(), text)
			if d.owner != nil {
				w.wantText(<-d.owner, text)
			}
			<-time.After(time.Minute)
		})
	}
}

func TestOnEnd_isSkippedAfterAPanicInATurn(t *testing.T) {
	t.Parallel()
	eachSortOfActor(t, func(w *world, start func(actorSetup) booth) {
		var l stepList
		d := start(func(ctx context.Context, box *cluster.Mailbox) error {
			box.After(ctx, time.Second, func(context.Context) error { panic("half done") })
			return cluster.OnEnd(ctx, l.hook("saved"))
		})
		w.wantText(d.Wait(w.ctx()), "half done")
		if d.owner != nil {
			w.wantText(<-d.owner, "half done", "a hook has not run")
		}
		<-time.After(time.Second)
		l.want(w)
	})
}

func TestOnEnd_needsAnActorThatHasStarted(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		var l stepList
		n := w.boothHost("a", boothKind(func(ctx context.Context, _ *cluster.Nursery, box *cluster.Mailbox) (err error) {
			box.After(ctx, 0, l.turn("timer"))
			for err == nil {
				err = cluster.OnEnd(ctx, l.hook("hook"))
			}
			return errors.New(err.Error())
		}))
		_, err := occupy.Call(w.ctx(), n.Entity("booth", "k"), 0)
		w.wantText(err, "10000 hooks, which is the limit")
		w.wantText(cluster.OnEnd(w.ctx(), l.hook("hook")), "misuse", "needs an actor")
		if err := n.Drain(w.ctx()); err != nil { // The name is free.
			w.Error(err)
		}
		l.want(w)
	})
}

func TestOnEnd_runsBeforeTheNameMoves(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		var l stepList
		full := errors.New("the store is full")
		kind := boothKind(func(ctx context.Context, own *cluster.Nursery, _ *cluster.Mailbox) error {
			l.add("load")
			own.Go(func(ctx context.Context) error { <-ctx.Done(); <-time.After(time.Second); l.add("task"); return nil })
			return cluster.OnEnd(ctx, func(ctx context.Context, reason error) error {
				<-time.After(2 * time.Second)
				if _, isHeld := cluster.Fence(ctx); !isHeld || !errors.Is(reason, cluster.ErrMoved) {
					return nil
				}
				l.add("save " + cluster.Key(ctx))
				return full
			})
		})
		p, old := w.node("web").Entity("booth", "k"), w.boothHost("old", kind)
		w.occupy(p, 0)
		w.boothHost("new", kind)
		var calls sync.WaitGroup
		calls.Go(func() { <-time.After(time.Millisecond); w.occupy(p, 0) })
		if err := old.Drain(w.ctx()); !errors.Is(err, full) || !errors.As(err, new(*cluster.EndError)) {
			w.Errorf("Drain returned %v", err)
		}
		calls.Wait()
		l.want(w, "load", "task", "save k", "load")
	})
}

func TestOnEnd_runsWhenAnActorWithTasksCancelsItself(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		var l stepList
		kind := boothKind(func(ctx context.Context, own *cluster.Nursery, _ *cluster.Mailbox) error {
			own.Go(func(ctx context.Context) error {
				<-time.After(time.Second)
				me, _ := cluster.Self(ctx)
				err := own.Node().Portal(me).Cancel(ctx, nil)
				<-ctx.Done()
				return err
			})
			return cluster.OnEnd(ctx, l.hook("saved"))
		})
		err := w.node("a").Nursery(w.ctx(), func(ctx context.Context, nu *cluster.Nursery) error {
			_, err := nu.Start(ctx, "booth", kind, cluster.Place{})
			return err
		})
		if err != nil {
			w.Error(err)
		}
		l.want(w, "saved")
	})
}
