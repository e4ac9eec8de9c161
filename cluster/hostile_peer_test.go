package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
	"github.com/tandem-actors/tandem/transport"
)

// H-14: more nodes that nobody has heard of than a port remembers, many of them
// with a call: memory stays bounded, the rest is refused and counted, and nothing
// of them is kept.
func TestLongHostile_H14_unknownNodes(t *testing.T) {
	// Not parallel: it measures the heap.
	testkit.LongOrRace(t)
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		s := newStranger(w)
		defer s.leave()
		s.deafen() // Nobody listens for them.
		before := heap()
		undisturbed(w, a, b, func(*parent) {
			p := w.find(b, "echo")
			for i := range 10_000 { // Of 8192 at most something is remembered.
				id := strangerID()
				var frames [][]byte
				if i < sim.Often(8000) { // It is answered, again and again.
					frames = append(frames, appendMessage(nil, opening(p, id, "nothing")))
				}
				s.say(a, transport.Control, batchOf(id.UUID, 1, frames...))
			}
			w.eventually(func() error {
				if refused := a.PortStats().Refused; refused < 10_000-8192 {
					s.say(a, transport.Control, batchOf(identity.New(), 1)) // For one that was lost, should a connection have been.
					return fmt.Errorf("%d nodes were refused", refused)
				}
				return nil
			})
		})
		w.eventually(func() error {
			if n := a.Links(); n > 2 {
				return fmt.Errorf("%d links are remembered", n)
			}
			return nil
		})
		if grown := heap() - before; grown > 80<<20 {
			t.Errorf("the heap has grown by %d bytes", grown)
		}
	})
}

// H-14: a peer that opens more than MaxTasks allows gets ErrBusy for the rest;
// when it answers nothing, all that it holds is given up.
func TestLongHostile_H14_opensWithoutEnd(t *testing.T) {
	testkit.LongOrRace(t)
	inBubble(t, func(w *world) {
		a, b := w.with(cluster.Config{Name: "a", MaxTasks: 100}), w.node("b")
		s := newStranger(w)
		defer s.leave()
		undisturbed(w, a, b, func(*parent) {
			w.spawn(a, "actor", serveDouble(), stream.Serve(started))
			p := w.find(b, "actor")
			for range sim.Often(20_000) {
				s.send(a, opening(p, s.id, "stream"))
			}
			w.eventually(func() error {
				if n := a.Stats().Tasks; n != 100 {
					return fmt.Errorf("%d tasks run, want 100", n)
				}
				return nil
			})
			if _, err := double.Call(w.ctx(), p, 1); !errors.Is(err, cluster.ErrBusy) {
				t.Errorf("another caller got %v, want ErrBusy", err)
			}
			time.Sleep(lossBound)
			stillServes(w, p)
		})
	})
}

// H-14, H-20: a peer that acknowledges nothing: what its task sends it is bounded,
// and the task ends with LinkLost, when the peer does not answer, or when it
// answers and nothing else.
func TestHostile_H14_H20_peerThatNeverAcks(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		answers bool
		bound   time.Duration
	}{"mute": {false, lossBound}, "answers": {true, 11 * time.Second}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(w *world) {
				a, b := w.node("a"), w.node("b")
				s := newStranger(w)
				defer s.leave()
				ends := make(chan error, 1)
				bytes := cluster.Task[int, int, string, []byte, string]("bytes")
				w.spawn(a, "actor", serveDouble(), bytes.Serve(func(ctx context.Context, c *cluster.Child[int, string, []byte], _ int) (string, error) {
					err := c.Started(ctx, 1)
					for err == nil {
						err = c.Send(context.WithoutCancel(ctx), make([]byte, 10_000))
					}
					ends <- err
					return "", err
				}))
				p := w.find(b, "actor")
				begun := time.Now()
				s.send(a, opening(p, s.id, "bytes"))
				var end error
				for end == nil && time.Since(begun) < time.Minute {
					if tt.answers {
						s.send(a, &actorcontext.Message{Kind: actorcontext.Pong})
					}
					stillServes(w, p)
					if held := a.PortStats(); held.WaitingBytes+held.KeptBytes > 6<<20 {
						t.Errorf("the node keeps %+v", held)
					}
					select {
					case end = <-ends:
					case <-time.After(50 * time.Millisecond):
					}
				}
				if l, ok := errors.AsType[*cluster.LinkLost](end); !ok || l.Peer != s.id.Node {
					t.Errorf("the task's sending ended with %v, want LinkLost", end)
				}
				if d := time.Since(begun); d > tt.bound {
					t.Errorf("it took %v, want %v at most", d, tt.bound)
				}
			})
		})
	}
}

// A polite peer keeps to the transport's rules, says that it is there, and does
// nothing that it is asked to do.
type polite struct {
	port atomic.Pointer[transport.Port]
}

func (p *polite) Receive(from identity.UUID, _ transport.Class, frame []byte) {
	msg, err := actorcontext.ParseMessage(frame)
	if err != nil || msg.Kind != actorcontext.Ping {
		return
	}
	pong := appendMessage(nil, &actorcontext.Message{Kind: actorcontext.Pong})
	_ = p.port.Load().Send(context.Background(), from, transport.Control, pong) // Control does not wait.
}

func (*polite) Unreachable(identity.UUID) {}
func (*polite) Lost(identity.UUID, error) {}

// H-15, B-12: a peer that is there and never starts what it was asked to: the
// opening ends after OpenTimeout, its cancel after CancelGrace; one that is not
// there ends as lost. Others do not wait for it.
func TestHostile_H15_openedAndNeverStarted(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		s := newStranger(w)
		defer s.leave()
		receiver, id := &polite{}, strangerID()
		port, err := transport.Listen(s.bus, "", id.UUID, receiver)
		if err != nil {
			t.Fatal(err)
		}
		receiver.port.Store(port)
		open := func(to identity.ActorID) (time.Duration, error) {
			begun := time.Now()
			_, err := stream.Open(w.ctx(), b.Portal(to), 0, func(context.Context, *parent, int) error {
				t.Error("the block ran")
				return nil
			})
			return time.Since(begun), err
		}
		d, err := open(id)
		if !errors.Is(err, context.DeadlineExceeded) || !errors.As(err, new(*cluster.TooSlow)) || d != 13*time.Second {
			t.Errorf("the polite peer: %v after %v, want 10s for the opening and 3s for its cancel", err, d)
		}
		d, err = open(s.id) // Hears everything, but says nothing.
		if !errors.As(err, new(*cluster.LinkLost)) || d > lossBound {
			t.Errorf("the mute peer: %v after %v, want LinkLost", err, d)
		}
		w.spawn(a, "actor", serveDouble())
		stillServes(w, w.find(b, "actor"))
		if err := port.Close(); err != nil {
			t.Error(err)
		}
		time.Sleep(2 * lossBound) // What was abandoned is lost with its peer.
	})
}

// H-21: all that was ever said is said again: while the contexts run, when they
// have ended, after their link was lost, minutes later and when the actor's node
// has left. No task starts, no context ends, and no name comes back.
func TestHostile_H21_replay(t *testing.T) {
	inBubble(t, func(w *world) {
		registrar := w.node("first")
		a := w.node("a")
		b := w.node("b")
		s := newStranger(w)
		defer s.leave()
		var runs atomic.Int64
		w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
			runs.Add(1)
			return echoLengths(ctx, c, arg)
		}), double.Serve(func(_ context.Context, n int) (int, error) {
			runs.Add(1)
			return 2 * n, nil
		}))
		p := w.find(b, "actor")
		replay := func(when string) {
			t.Helper()
			before := runs.Load()
			for _, h := range s.all() {
				if strings.Contains(h.subject, ".n.") || strings.Contains(h.subject, a.ID().UUID.String()) {
					s.publish(h.subject, h.data)
				}
			}
			synctest.Wait()
			if got := runs.Load(); got != before {
				t.Errorf("%s: %d more tasks ran", when, got-before)
			}
		}
		for range 3 {
			_, err := stream.Open(w.ctx(), p, 0, func(ctx context.Context, c *parent, _ int) error {
				err := echoOnce(ctx, c, 5)
				replay("while it runs")
				return errors.Join(err, echoOnce(ctx, c, 6))
			})
			if err != nil {
				t.Errorf("the context: %v", err)
			}
			stillServes(w, p)
		}
		replay("afterwards")
		a.LoseLink(b)
		b.LoseLink(a)
		time.Sleep(time.Second)
		replay("after the link was lost")
		stillServes(w, p)
		time.Sleep(10 * time.Minute)
		replay("minutes later")
		if got := a.PortStats().Duplicates + b.PortStats().Duplicates; got == 0 {
			t.Error("nothing was counted")
		}
		if err := a.Close(); err != nil {
			t.Error(err)
		}
		w.forget(a)
		replay("when the node has left")
		if _, err := registrar.Find(w.ctx(), "actor"); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("find: %v, want ErrNotFound", err)
		}
	})
}

// H-21: a context is opened once, whatever its peer says; what comes for one that
// has ended is counted and does nothing.
func TestHostile_H21_openedTwice(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		undisturbed(w, a, b, func(c *parent) {
			p := w.find(b, "echo")
			again := opening(p, b.ID(), "stream")
			again.Context = c.ContextID()
			late, tasks := a.Stats().Late, a.Stats().Tasks
			for range 3 {
				b.Raw(a, again)
			}
			w.eventually(func() error {
				if now := a.Stats(); now.Late != late+3 || now.Tasks != tasks {
					return fmt.Errorf("%d more are late, and %d tasks run, want 3 and %d", now.Late-late, now.Tasks, tasks)
				}
				return nil
			})
			var ended identity.UUID
			open := a.Stats().Contexts
			if _, err := stream.Open(w.ctx(), p, 0, func(_ context.Context, c *parent, _ int) error { ended = c.ContextID(); return nil }); err != nil {
				t.Error(err)
			}
			w.eventually(func() error { // The child's side goes after the parent has its result.
				if now := a.Stats().Contexts; now != open {
					return fmt.Errorf("%d contexts, want %d", now, open)
				}
				return nil
			})
			late = a.Stats().Late
			kinds := []actorcontext.Kind{actorcontext.Yield, actorcontext.Stop, actorcontext.Cancel, actorcontext.Grant}
			for kind := range slices.Values(kinds) {
				msg := &actorcontext.Message{Kind: kind, Context: ended, Seq: 1}
				if kind.Data() {
					if err := b.RawData(a, msg); err != nil {
						t.Error(err)
					}
				} else {
					b.Raw(a, msg)
				}
			}
			w.eventually(func() error {
				if now := a.Stats(); now.Late < late+4 || now.Tasks != tasks || now.LostLinks != 0 {
					return fmt.Errorf("of 4 late messages: %+v", now)
				}
				return nil
			})
		})
	})
}
