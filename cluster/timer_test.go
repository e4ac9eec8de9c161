package cluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

func TestAfter_runsOnceInOrderAndEndsWithItsActor(t *testing.T) {
	t.Parallel()
	eachSortOfActor(t, func(w *world, start func(actorSetup) booth) {
		var l stepList
		var first *cluster.Timer
		d := start(func(ctx context.Context, box *cluster.Mailbox) error {
			ctx, stop := context.WithCancel(ctx)
			defer stop()
			box.After(ctx, time.Minute, l.turn("after the end"))
			box.After(ctx, 2*time.Second, l.turn("second"))
			box.After(ctx, 2*time.Second, l.turn("third"))
			first = box.After(ctx, -time.Hour, l.turn("first"))
			<-time.After(time.Second)
			l.add("set up")
			return nil
		})
		<-time.After(5 * time.Second)
		if first.Stop() || first.Reset(time.Hour) || !first.Reset(time.Second) {
			w.Error("Stop or Reset is wrong about a pending run")
		}
		<-time.After(5 * time.Second)
		check(d.Cancel(w.ctx(), nil))
		first.Reset(0)
		<-time.After(time.Minute)
		l.want(w, "set up", "first", "second", "third", "first")
	})
}

func TestAfter_waitsForItsTurnAndCanBeStoppedMeanwhile(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		var l stepList
		box := &cluster.Mailbox{Size: 1, Timeout: 700 * time.Millisecond}
		w.spawn(w.node("a"), "booth", box.Serve(serveOccupy())...)
		fired := 0
		check(box.Do(w.ctx(), func(ctx context.Context) error {
			stopped, reset := box.After(ctx, 0, l.turn("stopped")), box.After(ctx, 0, l.turn("reset"))
			for range 20_000 {
				box.After(ctx, time.Second, func(context.Context) error { fired++; return nil })
			}
			box.After(ctx, time.Second, l.turn("kept"))
			<-time.After(5 * time.Second)
			if !stopped.Stop() || !reset.Reset(time.Second) {
				w.Error("a timer that waits for its turn is not pending")
			}
			return nil
		}))
		<-time.After(5 * time.Second)
		l.want(w, "kept", "reset")
		if fired != 20_000 {
			w.Errorf("%d timers have fired", fired)
		}
	})
}

func TestAfter_failureEndsTheActor(t *testing.T) {
	t.Parallel()
	eachSortOfActor(t, func(w *world, start func(actorSetup) booth) {
		reasons := make(chan error, 1)
		d := start(func(ctx context.Context, box *cluster.Mailbox) error {
			box.After(ctx, time.Second, func(context.Context) error { return cluster.ErrBusy }) // It is no refusal here.
			return cluster.OnEnd(ctx, func(_ context.Context, reason error) error { reasons <- reason; return nil })
		})
		w.wantText(within(w, "the hook", reasons), "too busy")
		if d.owner != nil {
			w.wantText(<-d.owner, "too busy")
		}
	})
}

func TestAfter_keepsNoEntityAlive(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		d := w.booth("entity", func(ctx context.Context, box *cluster.Mailbox) error {
			var timer *cluster.Timer
			timer = box.After(ctx, 0, func(context.Context) error { timer.Reset(time.Second); return nil })
			return nil
		})
		<-time.After(time.Minute)
		w.wantText(d.Wait(w.ctx()), "it was idle")
	})
}

func TestAfter_hasALimit(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		var box cluster.Mailbox
		p := w.spawn(w.node("a"), "booth", box.Serve(serveOccupy())...)
		ctx, nothing := w.ctx(), func(context.Context) error { return nil }
		for range 1_000_000 {
			box.After(ctx, time.Hour, nothing)
		}
		w.occupy(p, 0)
		box.After(ctx, time.Hour, nothing)
		w.wantText(p.Wait(ctx), "1000000 timers are pending")
	})
}

func TestAfter_needsAnActor(t *testing.T) {
	t.Parallel()
	defer func() {
		if err, _ := recover().(error); !errors.Is(err, cluster.ErrMisuse) {
			t.Errorf("After has panicked with %v", err)
		}
	}()
	new(cluster.Mailbox).After(t.Context(), 0, func(context.Context) error { return nil })
}

func TestAfter_belongsToTheActorOfItsMailbox(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		var l stepList
		n := w.boothHost("a", boothKind(func(ctx context.Context, own *cluster.Nursery, _ *cluster.Mailbox) error {
			var box cluster.Mailbox
			session, err := own.Spawn(ctx, "session", box.Serve(serveOccupy())...)
			if err != nil {
				return err
			}
			box.After(ctx, time.Second, l.turn("after the session"))
			return session.Cancel(ctx, nil)
		}))
		w.occupy(n.Entity("booth", "k"), 2*time.Second)
		l.want(w)
	})
}

func TestAfter_isCanceledAfterATimerOfAnotherMailboxHasReturned(t *testing.T) {
	t.Parallel()
	eachSortOfActor(t, func(w *world, start func(actorSetup) booth) {
		var l stepList
		d := start(func(ctx context.Context, box *cluster.Mailbox) error {
			box.After(ctx, time.Second, l.turn("before"))
			box.After(ctx, 3*time.Second, l.turn("meanwhile"))
			new(cluster.Mailbox).After(ctx, 2*time.Second, func(ctx context.Context) error {
				<-ctx.Done()
				l.add("canceled")
				return nil
			})
			return nil
		})
		<-time.After(5 * time.Second)
		check(d.Cancel(w.ctx(), nil))
		<-time.After(time.Second)
		l.want(w, "before", "meanwhile", "canceled")
	})
}

func TestAfter_runsAtThePostponedTime(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		var l stepList
		var timer *cluster.Timer
		w.booth("entity", func(ctx context.Context, box *cluster.Mailbox) error {
			timer = box.After(ctx, 5*time.Second, l.turn("timer"))
			return nil
		})
		timer.Reset(10 * time.Second)
		<-time.After(9 * time.Second)
		l.add("before")
		<-time.After(2 * time.Second)
		l.want(w, "before", "timer")
	})
}
