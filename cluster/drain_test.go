package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// drains waits until n drains, and others know.
func drains(w *world, n *cluster.Node) {
	w.Helper()
	w.eventually(func() error {
		if n.Err() == nil {
			return errors.New("it does not drain")
		}
		return nil
	})
}

// While a node drains, what runs goes on, and still finds who is on that node; all
// others find other actors, who is refused knows that nothing has run, and by name
// nobody notices.
func TestDrain_worksOnAndTakesNothingNew(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		client, stays := w.node("client"), w.node("stays")
		other := w.spawn(stays, "actor", serveDouble())
		leaves := w.node("leaves")
		w.spawn(leaves, "sibling", serveDouble())
		w.spawn(leaves, "actor", serveDouble(), stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
			err := c.Started(ctx, 0)
			for text, more := range c.All(ctx) {
				if err = errors.Join(err, more); err != nil {
					break
				}
				p, err := leaves.Find(ctx, "sibling")
				if err != nil {
					return "", err
				}
				i, err := strconv.Atoi(text)
				if err == nil {
					i, err = double.Call(ctx, p, i)
				}
				if err == nil {
					err = c.Send(ctx, i)
				}
				if err != nil {
					return "", err
				}
			}
			return "done", err
		}))
		p := w.find(client, "actor")
		if p.ID().Node.Name != "leaves" {
			w.Fatalf("found %v, want the newest", p)
		}
		drained := make(chan error, 1)
		ret, err := stream.Open(w.ctx(), p, 0, func(ctx context.Context, c *parent, _ int) error {
			go func() { drained <- leaves.Drain(w.ctx()) }()
			drains(w, leaves)
			w.eventually(func() error { // The news has to arrive; until then, who asks is refused.
				if q, err := client.Find(w.ctx(), "actor"); err != nil || !q.ID().Equal(other.ID()) {
					return errors.New("the actor that drains is found")
				}
				return nil
			})
			if all, err := client.FindAll(w.ctx(), "actor"); err != nil || len(all) != 1 {
				w.Errorf("found %v, %v, want one", all, err)
			}
			w.eventually(func() error { // Who had found it just before is served yet.
				if _, err := double.Call(w.ctx(), p, 1); !errors.Is(err, cluster.ErrDraining) {
					return fmt.Errorf("a new call: %w, want ErrDraining", err)
				}
				return nil
			})
			for i := range 10 {
				if got, err := ping1(ctx, c, i); err != nil || got != 2*i {
					w.Errorf("the stream answers %d to %d: %v", got, i, err)
				}
			}
			select {
			case err := <-drained:
				w.Errorf("drained while a context runs: %v", err)
			default:
			}
			return nil
		})
		if ret != "done" || err != nil {
			w.Errorf("what ran ends with %q, %v", ret, err)
		}
		if err := within(w, "the end of the drain", drained); err != nil {
			w.Errorf("Drain: %v", err)
		}
	})
}

// ping1 sends a number and returns the answer.
func ping1(ctx context.Context, c *parent, i int) (int, error) {
	if err := c.Send(ctx, strconv.Itoa(i)); err != nil {
		return 0, err
	}
	for v, err := range c.All(ctx) {
		return v, err
	}
	return 0, errEnd
}

// findAndCall is what Try is for, done by hand: it is as good only while nothing takes
// longer than a drain lingers.
func findAndCall(ctx context.Context, n *cluster.Node, name string, do func(p *cluster.Portal) error) error {
	p, err := n.Find(ctx, name)
	if err != nil {
		return err
	}
	return do(p)
}

// Callers by name do not notice that a node drains and closes: no call fails, though
// all the time there are some.
func TestLongDrain_callersByNameDoNotNotice(t *testing.T) {
	testkit.LongOrRace(t)
	eachFabric(t, func(w *world) {
		client := w.node("client")
		w.spawn(w.node("stays"), "actor", serveDouble())
		for range 3 {
			leaves := w.node("leaves")
			w.spawn(leaves, "actor", serveDouble())
			w.find(client, "actor")
			ctx, stop := context.WithCancel(w.ctx())
			var callers sync.WaitGroup
			for i := range 4 {
				try := client.Try
				if w.isBubble && i%2 == 0 {
					try = func(ctx context.Context, name string, do func(p *cluster.Portal) error) error {
						return findAndCall(ctx, client, name, do)
					}
				}
				callers.Go(func() {
					for ctx.Err() == nil {
						err := try(w.ctx(), "actor", func(p *cluster.Portal) error {
							got, err := double.Call(w.ctx(), p, 21)
							if err == nil && got != 42 {
								err = errors.New("a wrong answer")
							}
							return err
						})
						if isLate := !w.isBubble && errors.Is(err, cluster.ErrNotFound); err != nil && !isLate { // Nobody has answered in time.
							w.Errorf("a call by name: %v", err)
							return
						}
						<-time.After(time.Millisecond)
					}
				})
			}
			if err := leaves.Drain(w.ctx()); err != nil {
				w.Errorf("Drain: %v", err)
			}
			if err := leaves.Close(); err != nil {
				w.Errorf("Close: %v", err)
			}
			w.forget(leaves)
			stop()
			w.await("the end of the callers", &callers)
		}
	})
}

// What takes longer than the drain gives it is canceled by the node, with a cause that
// says so, and explain names both. So is what the node has opened elsewhere.
func TestDrain_canceledByTheNode(t *testing.T) {
	eachFabric(t, func(w *world) {
		client, leaves := w.node("client"), w.node("leaves")
		w.spawn(leaves, "actor", stream.Serve(started))
		w.spawn(client, "far", stream.Serve(started))
		w.reporting(func(r *reporter) {
			var up, down sync.WaitGroup
			up.Add(2)
			down.Go(func() {
				_, err := stream.Open(w.ctx(), w.find(leaves, "far"), 0, func(ctx context.Context, c *parent, _ int) error {
					up.Done()
					return idle(ctx, c)
				})
				if !errors.Is(err, cluster.ErrClosed) || !strings.Contains(err.Error(), "drained") {
					w.Errorf("what the drained node had opened ends with %v", err)
				}
			})
			down.Go(func() {
				var here *parent
				_, err := stream.Open(w.ctx(), w.find(client, "actor"), 0, func(ctx context.Context, c *parent, _ int) error {
					here = c
					up.Done()
					return idle(ctx, c)
				})
				c, ok := errors.AsType[*cluster.Canceled](err)
				if !ok || !c.Canceller.Equal(leaves.ID()) || !strings.Contains(c.Reason(), "drained") || errors.Is(err, cluster.ErrDraining) {
					w.Errorf("ended with %v, want a cancel by the node that drains", err)
				}
				r.explains(here.ContextID(), func(x *journal.Explanation) error {
					if !x.Canceller.Equal(leaves.ID()) || !strings.Contains(x.Reason, "drained") {
						return errors.New("it does not say that the node was drained")
					}
					return nil
				})
			})
			w.await("the start", &up)
			ctx, cancel := context.WithTimeout(w.ctx(), 100*time.Millisecond)
			defer cancel()
			if err := leaves.Drain(ctx); !errors.Is(err, context.DeadlineExceeded) {
				w.Errorf("Drain = %v, want that contexts still run", err)
			}
			w.eventually(func() error {
				if !slices.ContainsFunc(r.events(), func(e journal.Event) bool {
					return e.Kind == journal.NodeDraining && e.Actor.Equal(leaves.ID()) && e.Count == 2
				}) {
					return errors.New("the journal does not say that the node drains, and with how much")
				}
				return nil
			})
			if err := leaves.Close(); err != nil {
				w.Errorf("Close: %v", err)
			}
			w.forget(leaves)
			w.await("the end", &down)
		})
	})
}

// An actor that a nursery has started on some node starts again on another as soon as
// nobody uses it there, when that one drains, however long the rest takes: not the actor
// was unwanted, but its place.
func TestDrain_supervisedActorMoves(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		n, one := w.node("a"), w.with(cluster.Config{Name: "b", Kinds: []cluster.Kind{doubler}})
		w.spawn(one, "busy", stream.Serve(started))
		err := n.Supervise(w.ctx(), cluster.Supervision{}, func(ctx context.Context, nursery *cluster.Nursery) error {
			defer nursery.Cancel(nil)
			p, err := nursery.Start(ctx, "actor", doubler, cluster.Place{Any: true})
			if err != nil {
				return err
			}
			two := w.with(cluster.Config{Name: "c", Kinds: []cluster.Kind{doubler}})
			drained := make(chan error, 1)
			_, err = stream.Open(ctx, w.find(n, "busy"), 0, func(ctx context.Context, c *parent, _ int) error {
				go func() { drained <- one.Drain(w.ctx()) }()
				drains(w, one)
				q, err := n.WaitFor(ctx, "actor")
				if err != nil {
					return err
				}
				if q.ID().Equal(p.ID()) || q.ID().Node != two.ID().Node {
					w.Errorf("the actor is %v, want a new one on c", q.ID())
				}
				stillServes(w, q)
				c.Cancel(ctx, nil)
				return nil
			})
			return errors.Join(err, within(w, "the end of the drain", drained))
		})
		if err != nil {
			w.Error(err)
		}
	})
}

// However many drain a node at once, its journal says so once.
func TestDrain_isOneEvent(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		n := w.with(cluster.Config{Name: "a", Logger: slog.New(onLog{slog.DiscardHandler, "node draining", func() { time.Sleep(time.Millisecond) }})})
		var drains sync.WaitGroup
		for range 3 {
			drains.Go(func() {
				if err := n.Drain(w.ctx()); err != nil {
					w.Errorf("Drain: %v", err)
				}
			})
		}
		w.await("the end of the drains", &drains)
		events := slices.DeleteFunc(n.Internal(door.Key{}).Journal().Events(), func(e journal.Event) bool { return e.Kind != journal.NodeDraining })
		if len(events) != 1 {
			w.Errorf("the journal says %d times that the node drains: %+v", len(events), events)
		}
	})
}

// Who reads that a node drains can rely on it: its readiness says the same by then.
func TestDrain_beginsBeforeItIsTold(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		var n *cluster.Node
		var told error
		n = w.with(cluster.Config{Name: "a", Logger: slog.New(onLog{slog.DiscardHandler, "node draining", func() { told = n.Err() }})})
		if err := n.Drain(w.ctx()); err != nil {
			w.Errorf("Drain: %v", err)
		}
		if !errors.Is(told, cluster.ErrClosed) {
			w.Errorf("when it was told that the node drains, Err was %v", told)
		}
	})
}

// An actor that the node has started elsewhere does not hold up its drain: the two go on
// to make sure of each other, so at any moment something may be under way between them.
func TestDrain_heartbeatsGoOn(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		n := w.node("a")
		time.Sleep(10 * time.Millisecond) // The two do not beat as one.
		w.with(cluster.Config{Name: "b", Kinds: []cluster.Kind{doubler}})
		err := n.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
			defer nursery.Cancel(nil)
			if _, err := nursery.Start(ctx, "actor", doubler, cluster.Place{Node: "b"}); err != nil {
				return err
			}
			for phase := range 10 {
				time.Sleep(5 * time.Millisecond) // So each finds another moment between two beats.
				begun := time.Now()
				if err := n.Drain(ctx); err != nil {
					return err
				}
				if took := time.Since(begun); took > 2*time.Second {
					w.Errorf("drain %d took %v", phase, took)
				}
			}
			return nil
		})
		if err != nil {
			w.Error(err)
		}
	})
}

// Who has left in order acknowledges nothing more, and so is not waited for: neither when
// it had just been asked for a sign of life.
func TestDrain_peerHasLeft(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		n := w.node("a")
		for phase := range 10 { // Each ends its block at another moment between two beats.
			peer := w.node("b")
			w.spawn(peer, "actor", stream.Serve(started))
			_, err := stream.Open(w.ctx(), w.find(n, "actor"), 0, func(ctx context.Context, _ *parent, _ int) error {
				w.forget(peer)
				if err := peer.Close(); err != nil {
					return err
				}
				time.Sleep(time.Duration(100+5*phase) * time.Millisecond)
				return nil
			})
			if !errors.Is(err, cluster.ErrClosed) {
				w.Errorf("the context ended with %v", err)
			}
			begun := time.Now()
			if err := n.Drain(w.ctx()); err != nil {
				w.Error(err)
			}
			if took := time.Since(begun); took > 2*time.Second {
				w.Errorf("drain %d took %v", phase, took)
			}
		}
	})
}
