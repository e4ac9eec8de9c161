package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// B-01: the first value enters the block, the result is the outcome, and
// neither side knows of an error. B-03: the result stays, before and after the
// end of the block.
func TestHandshake_B01_B03_happyPath(t *testing.T) {
	t.Parallel()
	handshake{
		serve: func(ctx context.Context, c *child, arg int) (string, error) { return "yo", c.Started(ctx, arg+1) },
		body: func(ctx context.Context, c *parent, first int) error {
			if first != 11 {
				return fmt.Errorf("first value %d, want 11", first)
			}
			for range 2 {
				if ret, err := c.Result(ctx); ret != "yo" || err != nil {
					return fmt.Errorf("Result() = %q, %w", ret, err)
				}
			}
			return nil
		},
	}.each(t, func(t *testing.T, got handshaken) {
		if got.ret != "yo" || got.err != nil {
			t.Errorf("got %q, %v, want yo", got.ret, got.err)
		}
		if ret, err := got.parent.Result(t.Context()); ret != "yo" || err != nil {
			t.Errorf("after the block Result() = %q, %v", ret, err)
		}
		up := got.up
		if up.State != actorcontext.Done || !up.Returned || up.Failure != nil || up.Cause != nil || up.CancelCalled || !up.Canceller.IsZero() || !up.EndedBy.IsZero() {
			t.Errorf("parent: %+v, want only a result", up)
		}
		if got.down.Failure != nil || got.down.Cause != nil || got.cause != nil {
			t.Errorf("child: %+v, cause %v, want no error", got.down, got.cause)
		}
	})
}

// nothing is an endpoint whose first value and result may be null.
const nothing = cluster.Task[int, *int, int, int, *int]("nothing")

// B-02: the block is not entered before the child has started, with a first
// value that may be null. B-03: null is a result, and not the same as none.
func TestHandshake_B02_B03_nullsAreValues(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		var up atomic.Bool
		w.spawn(a, "actor", nothing.Serve(func(ctx context.Context, c *cluster.Child[*int, int, int], _ int) (*int, error) {
			w.eventually(func() error { // The opener waits.
				if b.Stats().Contexts == 0 {
					return errors.New("no context is open")
				}
				return nil
			})
			up.Store(true)
			return nil, c.Started(ctx, nil)
		}))
		var handle *cluster.Parent[int, int, *int]
		ret, err := nothing.Open(w.ctx(), w.find(b, "actor"), 0, func(ctx context.Context, c *cluster.Parent[int, int, *int], first *int) error {
			handle = c
			if !up.Load() || first != nil {
				t.Errorf("entered with %v, started: %v", first, up.Load())
			}
			ret, err := c.Result(ctx)
			if ret != nil || err != nil || !c.State().Returned {
				t.Errorf("Result() = %v, %v, %+v", ret, err, c.State())
			}
			return nil
		})
		if ret != nil || err != nil || !handle.State().Returned {
			t.Errorf("got %v, %v, %+v, want a null result", ret, err, handle.State())
		}
	})
}

// B-06: whoever has started has a block, also if it failed at once and the
// failure came first: the block finds ctx done with it.
func TestHandshake_B06_startedIsEnteredBehindAFailure(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{Seed: 7}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		p := spawnOn(t, a, b, stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
			return "", errors.Join(c.Started(ctx, arg), errOwn)
		}))
		c.FaultAll(simcluster.Fault{Delay: time.Millisecond, Reorder: 0.5}) // Jitter alone would keep the order.
		behind := 0
		for i := range 50 {
			entered := false
			_, err := stream.Open(t.Context(), p, i, func(ctx context.Context, c *parent, first int) error {
				entered = first == i
				if ctx.Err() != nil {
					behind++
				}
				_, err := c.Result(ctx)
				return err
			})
			if !entered || !strings.Contains(fmt.Sprint(err), errOwn.Error()) {
				t.Errorf("%d: entered %v, %v, want it entered, and the child's failure", i, entered, err)
			}
		}
		if behind == 0 {
			t.Error("no failure overtook its Started")
		}
	})
}

// B-07: using the stream before Started is a misuse, and fails the entry.
func TestHandshake_B07_streamBeforeStarted(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]func(ctx context.Context, c *child) error{
		"send":      func(ctx context.Context, c *child) error { return c.Send(ctx, 1) },
		"close":     func(ctx context.Context, c *child) error { return c.CloseSend(ctx) },
		"subscribe": func(_ context.Context, c *child) error { _, err := c.Subscribe(); return err },
		"read": func(ctx context.Context, c *child) error {
			for _, err := range c.All(ctx) {
				return err
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			handshake{
				serve: func(ctx context.Context, c *child, _ int) (string, error) { return "", use(ctx, c) },
			}.each(t, func(t *testing.T, got handshaken) {
				got.failed(t)
				if got.parent != nil || !errors.Is(got.err, cluster.ErrMisuse) {
					t.Errorf("got %v, want ErrMisuse at the entry", got.err)
				}
			})
		})
	}
}

// B-08: a failure before Started is raised at the entry, and nothing else
// breaks.
func TestHandshake_B08_failsBeforeStarted(t *testing.T) {
	t.Parallel()
	handshake{
		serve: func(context.Context, *child, int) (string, error) { return "", errOwn },
	}.each(t, func(t *testing.T, got handshaken) {
		if r := got.failed(t); got.parent != nil || r.Message != errOwn.Error() || r.Type != "*errors.errorString" {
			t.Errorf("got %+v, want the child's failure at the entry", r)
		}
	})
}

// B-09: a return before Started fails the entry at once, with the value that
// was returned.
func TestHandshake_B09_returnsBeforeStarted(t *testing.T) {
	for _, long := range []bool{false, true} {
		value := "early"
		if long {
			value += strings.Repeat("é", 100<<10)
		}
		handshake{
			serve: func(context.Context, *child, int) (string, error) { return value, nil },
		}.each(t, func(t *testing.T, got handshaken) {
			r := got.failed(t)
			if got.parent != nil || !errors.Is(got.err, cluster.ErrNotStarted) || !strings.Contains(r.Message, `"early`) || len(r.Message) > 1000 {
				t.Errorf("got %.200v, want ErrNotStarted with the value", got.err)
			}
		})
	}
}

// B-10: a child that cancels itself before Started is its own canceller,
// whether it then fails or returns.
func TestHandshake_B10_cancelsItselfBeforeStarted(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(ctx context.Context, me *cluster.Portal) (string, error){
		"bare":                  func(context.Context, *cluster.Portal) (string, error) { return "", context.Canceled },
		"its actor":             func(ctx context.Context, me *cluster.Portal) (string, error) { return "", me.Cancel(ctx, nil) },
		"its actor and returns": func(ctx context.Context, me *cluster.Portal) (string, error) { return "early", me.Cancel(ctx, nil) },
		"its actor and passes it on": func(ctx context.Context, me *cluster.Portal) (string, error) {
			return "", errors.Join(me.Cancel(ctx, nil), context.Cause(ctx))
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachFabric(t, func(w *world) {
				a, b := w.node("a"), w.node("b")
				got := handshake{
					serve: func(ctx context.Context, _ *child, _ int) (string, error) {
						me, err := a.WaitFor(ctx, "actor")
						if err != nil {
							return "", err
						}
						return end(ctx, me)
					},
					kills: true,
				}.run(w, a, b)
				c, ok := got.err.(*cluster.Canceled)
				if !ok || got.parent != nil || !c.Canceller.Equal(got.actor.ID()) || !c.Source.Equal(got.actor.ID()) {
					t.Errorf("got %v (%+v), want it canceled by itself at the entry", got.err, c)
				}
			})
		})
	}
}

// B-13: an endpoint that is not exported fails the entry and leaves nothing
// behind. B-14: nor does one that does not exist beside others.
func TestHandshake_B13_B14_noEndpoint(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "bare")
		w.spawn(a, "actor", serveDouble())
		for actor, text := range map[string]string{"bare": "none", "actor": `"double"`} {
			for _, n := range []*cluster.Node{a, b} {
				p := w.find(n, actor)
				_, err := stream.Open(w.ctx(), p, 1, func(context.Context, *parent, int) error {
					t.Error("the block was entered")
					return nil
				})
				if r, ok := err.(*cluster.RemoteError); !ok || !errors.Is(err, cluster.ErrNoEndpoint) || !r.Source.Equal(p.ID()) || !strings.Contains(r.Message, text) {
					t.Errorf("%s: got %v, want ErrNoEndpoint that lists %s", actor, err, text)
				}
				if s := n.Stats(); s.Contexts != 0 || s.Requests != 0 {
					t.Errorf("%s: left over: %+v", actor, s)
				}
			}
		}
		stillServes(w, w.find(b, "actor"))
	})
}

// B-15: the wrong kind of endpoint is a typed error, and the endpoint does not
// run. One that is declared twice cannot be spawned.
func TestHandshake_B15_wrongKind(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		var runs atomic.Int32
		call := cluster.Func[int, string]("call").Serve(func(context.Context, int) (string, error) { runs.Add(1); return "", nil })
		w.spawn(a, "actor", serveDouble(), call,
			stream.Serve(func(context.Context, *child, int) (string, error) { runs.Add(1); return "", nil }))
		for _, n := range []*cluster.Node{a, b} {
			p := w.find(n, "actor")
			_, opened := cluster.Task[int, int, string, int, string]("call").Open(w.ctx(), p, 1, waits)
			_, called := cluster.Func[int, string](stream).Call(w.ctx(), p, 1)
			for what, err := range map[string]error{"open": opened, "call": called} {
				if _, ok := err.(*cluster.RemoteError); !ok || !errors.Is(err, cluster.ErrWrongKind) {
					t.Errorf("%s: got %v, want ErrWrongKind", what, err)
				}
			}
			stillServes(w, p)
		}
		if runs.Load() != 0 {
			t.Errorf("the endpoints ran %d times", runs.Load())
		}
		if _, err := a.Spawn(w.ctx(), "twice", call, call); !errors.Is(err, cluster.ErrMisuse) {
			t.Errorf("declared twice: %v, want ErrMisuse", err)
		}
	})
}

// B-16: what cannot be called fails the call, not the node.
func TestHandshake_B16_noFunction(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", serveDouble(), stream.Serve(nil), cluster.Func[int, int]("none").Serve(nil))
		p := w.find(b, "actor")
		_, opened := stream.Open(w.ctx(), p, 1, waits)
		_, called := cluster.Func[int, int]("none").Call(w.ctx(), p, 1)
		for what, err := range map[string]error{"open": opened, "call": called} {
			if r, ok := err.(*cluster.RemoteError); !ok || r.Type != "panic" {
				t.Errorf("%s: got %v, want a RemoteError", what, err)
			}
		}
		stillServes(w, p)
	})
}

// B-24: an endpoint that panics or exits, before Started or after, is a failure
// of its actor's, and the actor lives on.
func TestHandshake_B24_panicsAndExits(t *testing.T) {
	for name, die := range map[string]func(){
		"ouch":                    func() { panic("ouch") },
		"called with nil":         func() { panic(nil) }, //nolint:govet // On purpose.
		"runtime.Goexit":          runtime.Goexit,
		"index out of range":      func() { _ = make([]int, 1)[len(t.Name())] },
		"nil pointer dereference": func() { _ = *(*int)(nil) }, //nolint:govet // On purpose.
	} {
		for _, late := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				handshake{
					serve: func(ctx context.Context, c *child, _ int) (string, error) {
						if late {
							if err := meets(ctx, c); err != nil {
								return "", err
							}
						}
						die()
						return "", nil
					},
					body: says,
				}.each(t, func(t *testing.T, got handshaken) {
					r := got.failed(t)
					if r.Type != "panic" || !strings.Contains(r.Message, name) || !strings.Contains(r.Stack, "handshake_test.go") || (got.parent != nil) != late {
						t.Errorf("got %+v, want the panic", r)
					}
				})
			})
		}
	}
}
