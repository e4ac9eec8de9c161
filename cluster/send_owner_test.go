package cluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// runInEntity starts an entity that runs task in its own nursery, and returns its node and its actor.
func runInEntity(w *world, task func(context.Context, *cluster.Node) error) (*cluster.Node, *cluster.Portal) {
	w.Helper()
	n := w.with(cluster.Config{Kinds: []cluster.Kind{{Name: "relay", Serve: func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
		own.Go(func(ctx context.Context) error { return task(ctx, own.Node()) })
		return []cluster.Endpoint{new(numberLog).serve(nil)}, nil
	}}}})
	_, err := sendNumber.Call(w.Context(), n.Entity("relay", "x"), 0)
	w.wantNil(err)
	<-time.After(time.Second)
	return n, w.find(n, "entity:relay:x")
}

func TestSend_nurseryThatADrainCancelsDoesNotSucceed(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		causes, result := make(chan error, 1), make(chan error, 1)
		w.spawn(w.node("a"), "log", new(numberLog).serve(stopAt(7, causes)))
		n, _ := runInEntity(w, func(ctx context.Context, n *cluster.Node) error {
			result <- n.Nursery(ctx, func(ctx context.Context, _ *cluster.Nursery) error { return sendNumbers(ctx, n.Named("log"), 20) })
			return nil
		})
		w.wantNil(n.Drain(w.ctx()))
		w.wantText(<-result, "drained")
		w.wantText(<-causes, "drained")
	})
}

func TestSend_failureDoesNotEndTheSendingActor(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		var log numberLog
		w.spawn(w.node("a"), "log", log.serve(func(ctx context.Context, n int) error {
			return errors.Join(takeAMillisecond(ctx, n), map[int]error{7: errors.New("unlucky")}[n])
		}))
		n, relay := runInEntity(w, func(ctx context.Context, n *cluster.Node) error { return sendNumbers(ctx, n.Named("log"), 4000) })
		_, err := sendNumber.Call(w.ctx(), relay, 0)
		w.wantNil(err)
		w.wantText(n.Drain(w.ctx()), "a message failed", "unlucky")
		log.want(w, 4000)
	})
}

func TestSend_endsWithASingletonThatFails(t *testing.T) {
	t.Parallel()
	for want, result := range map[int]error{2: errors.New("enough"), 5: nil} {
		inBubble(t, func(w *world) {
			var log numberLog
			n := w.node("a")
			p := w.spawn(n, "log", log.serve(func(context.Context, int) error { <-time.After(time.Second); return nil }))
			_ = n.Singleton(w.Context(), "one", func(ctx context.Context) error {
				w.wantNil(sendNumbers(ctx, p, 5))
				<-time.After(1500 * time.Millisecond)
				return result
			})
			w.wantNil(n.Drain(w.ctx()))
			log.want(w, want)
		})
	}
}

func TestSend_drainKeepsASingletonForItsMessages(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		var log numberLog
		n := w.node("a")
		ended := inBackground(func() error {
			return n.Singleton(w.Context(), "log", func(ctx context.Context) error {
				_, err := n.Spawn(ctx, "log", log.serve(takeAMillisecond))
				<-ctx.Done()
				return errors.Join(err, context.Cause(ctx))
			})
		})
		_, err := n.WaitFor(w.Context(), "log")
		w.wantNil(errors.Join(err, sendNumbers(w.ctx(), n.Named("log"), 1000), n.Drain(w.ctx()), n.Close()))
		<-ended
		log.want(w, 1000)
	})
}

func TestSend_turnThatWaitsForItsOwnMessageFails(t *testing.T) {
	t.Parallel()
	withCallers(t, func(w *world, host, caller *cluster.Node) {
		var box cluster.Mailbox
		p := caller.Portal(w.spawn(host, "log", box.Serve(new(numberLog).serve(nil))...).ID())
		w.wantText(box.Do(w.ctx(), func(ctx context.Context) error {
			return caller.Nursery(ctx, func(ctx context.Context, _ *cluster.Nursery) error { return sendNumbers(ctx, p, 5) })
		}), "deadlock")
	})
}

func TestSend_givesUpOnAMissingActor(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		n := w.node("a")
		w.wantNil(turnNote.Send(w.ctx(), n.Named("typo"), 0))
		w.wantText(new(cluster.Mailbox).Do(w.Context(), func(ctx context.Context) error { return sendNumbers(ctx, n.Named("typo"), 5000) }), "stuck")
		<-time.After(5 * time.Minute)
		w.wantText(n.Drain(w.ctx()), "4096 messages failed", "no such actor")
	})
}

func TestSend_stopReportsOnlyRecentFailures(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		n := w.node("a")
		p := w.spawn(n, "log", new(numberLog).serve(func(context.Context, int) error { <-time.After(30 * time.Second); return nil }))
		for _, missing := range []cluster.Func[int, int]{"old", "recent"} {
			w.wantNil(missing.Send(w.ctx(), p, 0))
			<-time.After(45 * time.Second)
		}
		w.wantNil(sendNumber.Send(w.ctx(), p, 0)) // The time of the drain does not count.
		w.wantText(n.Drain(w.Context()), "a message failed", "recent")
	})
}
