package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// H-00, H-20: a block that stays in its lost context keeps nothing from working
// that is opened later, when the peer can be heard again; and its loss is
// counted once.
func TestLinks_H20_lostContextThatLingers(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		p := w.spawn(a, "actor", serveDouble(), stream.Serve(echoLengths))
		p = b.Portal(p.ID())
		_, err := stream.Open(w.ctx(), p, 0, func(ctx context.Context, _ *parent, _ int) error {
			cut(a, b)
			cut(b, a)
			<-ctx.Done()
			time.Sleep(3 * time.Second)
			heal(w, a, b)
			time.Sleep(3 * time.Second) // Each tells the other of the loss.
			_, err := stream.Open(w.ctx(), p, 0, func(ctx context.Context, c *parent, _ int) (err error) {
				for i := range 10 {
					time.Sleep(time.Second)
					err = errors.Join(err, echoOnce(ctx, c, i))
				}
				return err
			})
			if err != nil {
				t.Errorf("the second context: %v", err)
			}
			return nil
		})
		if !errors.As(err, new(*cluster.LinkLost)) {
			t.Errorf("the lost context: %v", err)
		}
		for _, n := range []*cluster.Node{a, b} {
			if s := n.Stats(); s.LostLinks != 1 || s.Late > 1 { // What was under way when it was lost.
				t.Errorf("node %v counts %+v, want one lost link", n.ID(), s)
			}
		}
	})
}

// H-18: the first call to a node that is moving to another broker just then waits for it.
func TestLinks_H18_firstCallDuringAMove(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		if _, err := b.Spawn(t.Context(), "actor", serveDouble()); err != nil {
			t.Fatal(err)
		}
		p, err := a.Find(t.Context(), "actor")
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(4 * time.Second) // It is nothing new.
		c.Reset(b)
		if got, err := double.Call(t.Context(), p, 21); got != 42 || err != nil {
			t.Errorf("the first call: %d, %v", got, err)
		}
	})
}

// H-20: after a cut that was longer than the news of the loss is repeated, the first call works.
// Both nodes have ended everything that they shared, so neither has to learn of the other's loss.
func TestLinks_H20_firstCallAfterALongCut(t *testing.T) {
	t.Parallel()
	for _, oneWay := range []bool{false, true} {
		inBubble(t, func(w *world) {
			a, b := w.node("a"), w.node("b")
			p := b.Portal(w.spawn(a, "actor", serveDouble(), stream.Serve(echoLengths)).ID())
			_, err := stream.Open(w.ctx(), p, 0, func(ctx context.Context, _ *parent, _ int) error {
				cut(a, b)
				if !oneWay {
					cut(b, a)
				}
				<-ctx.Done()
				return nil
			})
			if !errors.As(err, new(*cluster.LinkLost)) {
				t.Errorf("the lost context: %v", err)
			}
			time.Sleep(20 * time.Second)
			heal(w, a, b)
			time.Sleep(4 * time.Second)
			for _, when := range []string{"first", "second"} {
				if got, err := double.Call(w.ctx(), p, 21); got != 42 || err != nil {
					t.Errorf("one way: %t: the %s call after the cut: %d, %v", oneWay, when, got, err)
				}
			}
		})
	}
}

// H-19: when a message of the stream is missing, the reader gets LinkLost at
// once, though later ones came, and the sender is told; no other context is
// concerned.
func TestLinks_H19_gap(t *testing.T) {
	t.Parallel()
	for _, who := range []string{"parent", "child"} {
		t.Run(who, func(t *testing.T) {
			inBubble(t, func(w *world) {
				a, b := w.node("a"), w.node("b")
				w.spawn(a, "others", serveDouble(), stream.Serve(echoLengths))
				_, err := stream.Open(w.ctx(), w.find(b, "others"), 0, func(ctx context.Context, other *parent, _ int) error {
					begun := time.Now()
					parentErr, childErr := linkedBy(w, a, b, func(c *parent) {
						from := b
						to := a
						side := actorcontext.Parent
						if who == "child" {
							from = a
							to = b
							side = actorcontext.Child
						}
						for seq := range uint64(3) { // The first is missing.
							err := from.RawData(to, &actorcontext.Message{
								Kind: actorcontext.Yield, From: side, Context: c.ContextID(), Seq: seq + 10, Payload: []byte{0x60},
							})
							if err != nil {
								t.Error(err)
							}
						}
					})
					if d := time.Since(begun); d > 100*time.Millisecond {
						t.Errorf("it took %v", d)
					}
					reader, sender := parentErr, childErr
					if who == "parent" {
						reader, sender = sender, reader
					}
					if !errors.As(reader, new(*cluster.LinkLost)) {
						t.Errorf("the reader got %v, want LinkLost", reader)
					}
					if sender == nil || !strings.Contains(sender.Error(), "yield") {
						t.Errorf("the sender got %v, want what it did wrong", sender)
					}
					return echoOnce(ctx, other, 3)
				})
				if err != nil {
					t.Errorf("another context: %v", err)
				}
			})
		})
	}
}

// H-22: a message that is larger than MaxMessage is refused before it is
// sent; the context, both ways, and its result stay usable.
func TestLinks_H22_tooLargeInAStream(t *testing.T) {
	t.Parallel()
	big := strings.Repeat("x", 3<<20)
	texts := cluster.Task[int, int, string, string, string]("texts")
	eachFabric(t, func(w *world) {
		a, b := w.with(cluster.Config{Name: "a", MaxMessage: 1 << 20}), w.with(cluster.Config{Name: "b", MaxMessage: 1 << 20})
		isTooLarge := func(err error) error {
			if large, ok := errors.AsType[*cluster.TooLarge](err); !ok || large.Size < 3<<20 || large.Limit != 1<<20 {
				return fmt.Errorf("got %w, want TooLarge", err)
			}
			return nil
		}
		w.spawn(a, "actor", texts.Serve(func(ctx context.Context, c *cluster.Child[int, string, string], _ int) (string, error) {
			err := errors.Join(c.Started(ctx, 1), isTooLarge(c.Send(ctx, big)), c.Send(ctx, "small"))
			for v, e := range c.All(ctx) {
				err = errors.Join(err, e)
				if v != "small" {
					err = errors.Join(err, errors.New("what was refused came"))
				}
			}
			return "done", err
		}))
		for _, n := range []*cluster.Node{a, b} {
			ret, err := texts.Open(w.ctx(), w.find(n, "actor"), 0, func(ctx context.Context, c *cluster.Parent[string, string, string], _ int) error {
				err := errors.Join(isTooLarge(c.Send(ctx, big)), c.Send(ctx, "small"))
				for v, e := range c.All(ctx) {
					if v != "small" {
						err = errors.New("what was refused came")
					}
					return errors.Join(err, e)
				}
				return errors.Join(err, errors.New("nothing came"))
			})
			if err != nil || ret != "done" {
				t.Errorf("from node %v: %q, %v", n.ID(), ret, err)
			}
		}
	})
}

// H-23: what is opened where nobody listens fails in one round trip, which takes
// no time in memory, and so does the cancel of an actor there.
func TestLinks_H23_nobodyListens(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		w.crashes = true
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", serveDouble(), stream.Serve(started))
		p := w.find(b, "actor")
		w.crash(a)
		begun := time.Now()
		_, opened := stream.Open(w.ctx(), p, 0, func(context.Context, *parent, int) error {
			t.Error("the block ran")
			return nil
		})
		_, called := double.Call(w.ctx(), p, 1)
		for what, err := range map[string]error{"open": opened, "call": called} {
			if l, ok := errors.AsType[*cluster.LinkLost](err); !ok || l.Peer != a.ID().Node {
				t.Errorf("%s: %v, want LinkLost", what, err)
			}
		}
		if err := p.Cancel(w.ctx(), nil); !errors.Is(err, cluster.ErrUnreachable) {
			t.Errorf("cancel: %v, want ErrUnreachable", err)
		}
		if d := time.Since(begun); w.isBubble && d > 2*time.Second {
			t.Errorf("it took %v, want what a move to another broker may take", d)
		}
		w.wantEvicted(b, "actor")
		begun = time.Now()
		if _, err := double.Call(w.ctx(), p, 1); !errors.As(err, new(*cluster.LinkLost)) {
			t.Errorf("a call to a node that is known to be gone: %v, want LinkLost", err)
		}
		if d := time.Since(begun); w.isBubble && d != 0 {
			t.Errorf("it took %v, want no time", d)
		}
	})
}

// H-24: a thousand contexts, a hundred nodes that crash under some of them:
// afterwards no table holds anything, and descriptors, subscriptions and
// goroutines are as before, which eachFabric checks.
func TestLongLinks_H24_nothingLeaks(t *testing.T) {
	testkit.LongOrRace(t)
	t.Parallel()
	eachFabric(t, func(w *world) {
		w.crashes = true
		hub := w.node("hub")
		w.spawn(hub, "actor", serveDouble(), stream.Serve(echoLengths))
		for round := range sim.Often(10) {
			var wg sync.WaitGroup
			for i := range 10 {
				n := w.node(fmt.Sprintf("n%d-%d", round, i))
				w.spawn(n, n.ID().Name, stream.Serve(started))
				out, back := w.find(n, "actor"), w.find(hub, n.ID().Name)
				wg.Go(func() {
					for range 8 {
						_, err := stream.Open(w.ctx(), out, 0, func(ctx context.Context, c *parent, _ int) error { return echoOnce(ctx, c, 1) })
						if err != nil {
							t.Error(err)
						}
					}
				})
				wg.Go(func() {
					_, err := stream.Open(w.ctx(), back, 0, func(ctx context.Context, c *parent, _ int) error { c.Cancel(ctx, nil); return nil })
					if err != nil {
						t.Error(err)
					}
				})
			}
			wg.Wait()
			for _, n := range slices.Clone(w.nodes[1:]) {
				wg.Go(func() { crashUnder(w, hub, n) })
			}
			wg.Wait()
			for _, n := range slices.Clone(w.nodes[1:]) {
				w.crash(n)
				_ = n.Close() // Of a node that has crashed.
				w.forget(n)
			}
		}
		w.eventually(func() error {
			if s, n := hub.Stats(), hub.Links(); s.Contexts != 0 || s.Tasks != 0 || n != 1 {
				return fmt.Errorf("afterwards the hub remembers %d nodes, and %+v", n, s)
			}
			return nil
		})
	})
}

// crashUnder has n crash while the hub has a context open on it.
func crashUnder(w *world, hub, n *cluster.Node) {
	w.Helper()
	_, err := stream.Open(w.ctx(), w.find(hub, n.ID().Name), 0, func(ctx context.Context, _ *parent, _ int) error {
		n.Crash()
		<-ctx.Done()
		return ctx.Err()
	})
	if !errors.As(err, new(*cluster.LinkLost)) {
		w.Errorf("the context with %v ended with %v, want LinkLost", n.ID(), err)
	}
}
