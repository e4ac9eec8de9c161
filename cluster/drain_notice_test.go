package cluster_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// attend stays open. If its argument is true, it ends when its node drains. Its first value is the name of that node.
const attend = cluster.Task[bool, string, cluster.None, cluster.None, cluster.None]("attend")

func serveAttend() cluster.Endpoint {
	return attend.Serve(func(ctx context.Context, c *cluster.Child[string, cluster.None, cluster.None], obeys bool) (none cluster.None, err error) {
		me, _ := cluster.Self(ctx)
		if err := c.Started(ctx, me.Node.Name); err != nil {
			return none, err
		}
		if obeys {
			return none, untilDraining(ctx)
		}
		<-ctx.Done()
		return none, ctx.Err()
	})
}

func untilDraining(ctx context.Context) error {
	select {
	case <-cluster.Draining(ctx):
		return cluster.ErrMoved
	case <-ctx.Done():
		return ctx.Err()
	}
}

// attendOld opens attend, and reports whether that ran on the node "old". There it must end as canceled by the drain.
func (w *world) attendOld(p *cluster.Portal, obeys bool) (wasOld bool) {
	arrived := errors.New("arrived")
	_, err := attend.Open(w.ctx(), p, obeys, func(_ context.Context, _ *cluster.Parent[cluster.None, cluster.None, cluster.None], node string) error {
		if node != "old" {
			return arrived
		}
		return nil
	})
	if wasOld = errors.Is(err, cluster.ErrMoved) && errors.Is(err, context.Canceled); !wasOld && !errors.Is(err, arrived) {
		w.Errorf("the task has ended with %v", err)
	}
	return wasOld
}

// wantNoPause checks for d that p answers promptly.
func (w *world) wantNoPause(p *cluster.Portal, d time.Duration) {
	w.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); {
		began := time.Now()
		w.occupy(p, 30*time.Millisecond)
		if took := time.Since(began); took > 600*time.Millisecond {
			w.Errorf("a call took %v", took)
		}
	}
}

// wantDrain checks that n drains in about that time.
func (w *world) wantDrain(n *cluster.Node, want time.Duration) {
	w.Helper()
	began := time.Now()
	err := n.Drain(w.ctx())
	if took := time.Since(began); err != nil || took < want || took > want+1500*time.Millisecond {
		w.Errorf("the drain took %v instead of %v: %v", took, want, err)
	}
}

func TestDrain_entityWithSubscribersGoesOnServing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		obey         []bool
		maxEnding    int
		grace, drain time.Duration
	}{
		"told":       {obey: []bool{true, true}},
		"canceled":   {obey: []bool{false}, drain: 3 * time.Second},
		"both":       {obey: []bool{true, false}, drain: 3 * time.Second},
		"paced":      {obey: []bool{true, false}, maxEnding: 1, drain: 3 * time.Second},
		"long grace": {obey: []bool{true, false}, grace: 22 * time.Second, drain: 22 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(w *world) {
				kind := boothKind(func(context.Context, *cluster.Nursery, *cluster.Mailbox) error { return nil }, serveAttend())
				kind.MaxEnding = c.maxEnding
				p := w.node("web").Entity("booth", "k")
				old := w.with(cluster.Config{Name: "old", Kinds: []cluster.Kind{kind}, CancelGrace: c.grace})
				var users sync.WaitGroup
				defer users.Wait()
				for _, obeys := range c.obey {
					users.Go(func() {
						if !w.attendOld(p, obeys) || w.attendOld(p, obeys) {
							w.Error("a subscriber has not moved exactly once")
						}
					})
				}
				<-time.After(time.Second)
				w.boothHost("new", kind)
				users.Go(func() { <-time.After(time.Second); w.wantDrain(old, c.drain) })
				w.wantNoPause(p, c.drain+3*time.Second)
			})
		})
	}
}

func TestDrain_servesCallsAlthoughTasksComeLate(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		kind := boothKind(nil)
		kind.Serve = func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
			box := new(cluster.Mailbox)
			if own.Node().ID().Name == "old" {
				box.Size = 2
			}
			return append(box.Serve(serveAttend()), serveOccupy()), nil
		}
		p := w.with(cluster.Config{Name: "web", OpenTimeout: 2 * time.Second}).Entity("booth", "k")
		old := w.boothHost("old", kind)
		w.occupy(p, 0)
		w.boothHost("new", kind)
		var users sync.WaitGroup
		defer users.Wait()
		users.Go(func() { w.occupy(p, time.Second) })
		<-time.After(250 * time.Millisecond)
		users.Go(func() { w.wantDrain(old, 3750*time.Millisecond) })
		<-time.After(250 * time.Millisecond)
		users.Go(func() { w.attendOld(p, false) }) // The running call keeps the gate open for it.
		<-time.After(600 * time.Millisecond)
		for range 50 { // More than the mailbox holds, and for longer than their opener waits.
			users.Go(func() { w.attendOld(p, false) })
		}
		w.wantNoPause(p, 5*time.Second)
	})
}

func TestDraining_letsALongCallFinishWithoutABusyLoop(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		kind := boothKind(nil)
		kind.Serve = func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
			if cluster.Key(ctx) == "neighbor" || own.Node().ID().Name == "new" {
				return []cluster.Endpoint{serveAttend()}, nil
			}
			own.Go(untilDraining)
			own.Go(func(ctx context.Context) error {
				stay := func(context.Context, *cluster.Parent[cluster.None, cluster.None, cluster.None], string) error {
					return nil
				}
				_, err := attend.Open(ctx, own.Node().Entity("booth", "neighbor"), true, stay)
				return err
			})
			own.Go(func(ctx context.Context) error {
				_, err := cluster.Begin(ctx, own, func(ctx context.Context, _ func(int)) error { return untilDraining(ctx) })
				w.wantText(err, "has moved")
				return nil
			})
			new(cluster.Mailbox).After(ctx, 0, untilDraining)
			own.Go(func(ctx context.Context) error {
				return own.Node().Supervise(ctx, cluster.Supervision{}, func(_ context.Context, nu *cluster.Nursery) error {
					nu.Go(untilDraining)
					return nil
				})
			})
			_, err := cluster.Begin(ctx, own, func(ctx context.Context, started func(int)) error { started(0); return untilDraining(ctx) })
			return []cluster.Endpoint{serveOccupy(), serveAttend()}, err
		}
		p, old := w.node("web").Entity("booth", "k"), w.boothHost("old", kind)
		var users sync.WaitGroup
		var moves atomic.Int64
		users.Go(func() { w.occupy(p, 6*time.Second) })
		users.Go(func() {
			for w.attendOld(p, true) && moves.Add(1) < 100 {
			}
		})
		<-time.After(time.Second)
		w.boothHost("new", kind)
		w.wantDrain(old, 5*time.Second)
		users.Wait()
		if moves.Load() > 7 {
			w.Errorf("the task was opened %d times", moves.Load())
		}
	})
}

func TestDraining_reachesPlainActorsNurseriesAndSingletons(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		web, old := w.node("web"), w.node("old")
		w.spawn(old, "booth", serveAttend())
		var users sync.WaitGroup
		defer users.Wait()
		users.Go(func() { w.attendOld(web.Named("booth"), true) })
		users.Go(func() { w.attendOld(old.Named("booth"), true) })
		users.Go(func() {
			w.wantText(old.Nursery(w.ctx(), func(ctx context.Context, _ *cluster.Nursery) error { return untilDraining(ctx) }), "has moved")
		})
		users.Go(func() {
			w.wantText(old.Singleton(w.ctx(), "one", func(ctx context.Context) error {
				if _, err := old.Spawn(ctx, "one", serveOccupy()); err != nil {
					return err
				}
				return untilDraining(ctx)
			}), "closed")
		})
		users.Go(func() { w.occupy(web.Named("one"), 3*time.Second) })
		<-time.After(time.Second)
		w.wantDrain(old, 2*time.Second)
		if err := old.Close(); err != nil || cluster.Draining(w.ctx()) != nil {
			w.Errorf("Close returned %v, or a plain ctx has a channel", err)
		}
	})
}

func TestDraining_reachesAnActorWhoseOwnerDrains(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		kind := boothKind(func(context.Context, *cluster.Nursery, *cluster.Mailbox) error { return nil }, serveAttend())
		web, owner := w.node("web"), w.node("owner")
		w.boothHost("old", kind)
		check(owner.Nursery(w.ctx(), func(ctx context.Context, nu *cluster.Nursery) error {
			defer nu.Cancel(nil)
			_, err := nu.Start(ctx, "booth", kind, cluster.Place{Any: true})
			nu.Go(func(context.Context) error { w.attendOld(web.Named("booth"), true); return nil })
			<-time.After(time.Second)
			w.wantDrain(owner, 0)
			return err
		}))
	})
}

func TestErrMoved_matchesARebalancingButNoOtherCancel(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		var moved atomic.Int64
		kind := boothKind(func(ctx context.Context, _ *cluster.Nursery, _ *cluster.Mailbox) error {
			return cluster.OnEnd(ctx, func(_ context.Context, reason error) error {
				if errors.Is(reason, cluster.ErrMoved) {
					moved.Add(1)
				}
				return nil
			})
		})
		kind.Rebalance = true
		old := w.boothHost("old", kind)
		for key := '0'; key <= 'z'; key++ {
			w.occupy(old.Entity("booth", string(key)), 0)
		}
		check(old.Entity("booth", "a").Cancel(w.ctx(), nil))
		w.boothHost("new", kind)
		<-time.After(time.Second)
		early := moved.Load()
		<-time.After(time.Minute)
		if early != 0 || moved.Load() == 0 {
			w.Errorf("ErrMoved matched %d times before the rebalancing, and %d times in all", early, moved.Load())
		}
	})
}
