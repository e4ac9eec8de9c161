package cluster_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

const cleanUp = cluster.Func[int, int]("clean up")

// slowCleaner is an endpoint that needs a minute after its cancel, unless it is killed. It reports the
// id of its context, and then whether it was killed.
func slowCleaner(running chan<- identity.UUID, killed chan<- bool) cluster.Endpoint {
	return cleanUp.Serve(func(ctx context.Context, _ int) (int, error) {
		state, _ := cluster.Current(ctx)
		running <- state.Context
		<-ctx.Done()
		select {
		case <-cluster.Killed(ctx):
			killed <- true
		case <-time.After(time.Minute):
			killed <- false
		}
		return 0, ctx.Err()
	}).WithCancelGrace(time.Hour)
}

func TestKill_travelsDownAChainWithItsReason(t *testing.T) {
	t.Parallel()
	for _, cause := range []error{nil, errOwn} {
		simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
			a := c.Node("a")
			b := c.Node("b")
			far := c.Node("far")
			running, killed := make(chan identity.UUID, 1), make(chan bool, 1)
			leaf := spawnID(t, far, "leaf", slowCleaner(running, killed))
			told := make(chan error, 1)
			relay := spawnID(t, b, "relay", cleanUp.Serve(func(ctx context.Context, n int) (int, error) {
				defer func() { told <- context.Cause(ctx) }()
				return cleanUp.Call(ctx, b.Portal(leaf), n)
			}))
			ctx, cancel := context.WithCancelCause(t.Context())
			go func() { <-running; cancel(cluster.Kill(cause)) }()
			_, err := cleanUp.Call(ctx, a.Portal(relay), 0)
			if !<-killed {
				t.Error("the leaf was not killed")
			}
			want, text := cause, "canceled by a: own failure"
			if cause == nil {
				want, text = context.Canceled, "canceled by a"
			}
			if got := <-told; !errors.Is(err, want) || got.Error() != text {
				t.Errorf("the caller got %v, and the relay %v", err, got)
			}
		})
	}
}

func spawnID(t *testing.T, n *cluster.Node, name string, endpoints ...cluster.Endpoint) identity.ActorID {
	t.Helper()
	p, err := n.Spawn(t.Context(), name, endpoints...)
	if err != nil {
		t.Fatal(err)
	}
	return p.ID()
}

// A kill after a cancel cuts the cleanup short. The first canceller stays.
func TestStopID_waitsForTheEndOrKills(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		running := make(chan identity.UUID, 1)
		killed := make(chan bool, 1)
		ended := make(chan error, 1)
		w.spawn(a, "worker", slowCleaner(running, killed))
		go func() {
			_, err := cleanUp.Call(w.ctx(), w.find(b, "worker"), 0)
			ended <- err
		}()
		id := within(w, "the call", running).String()
		if _, err := b.CancelID(w.ctx(), id, errOwn); err != nil {
			w.Fatal(err)
		}
		brief, stop := context.WithTimeout(w.ctx(), time.Second)
		defer stop()
		if _, err := b.StopID(brief, id, nil); !errors.Is(err, context.DeadlineExceeded) {
			w.Errorf("while the work cleans up: %v", err)
		}
		if stopped, err := b.StopID(w.ctx(), id, cluster.Kill(nil)); err != nil || len(stopped) != 1 || len(killed) != 1 || !<-killed {
			w.Errorf("a kill has stopped %v: %v", stopped, err)
		}
		if err := within(w, "the end", ended); err == nil || err.Error() != "canceled by b: own failure" {
			w.Errorf("the caller got %v", err)
		}
	})
}

func TestCancelID_reachesARequestThatHasNoContext(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a := w.node("a")
		b := w.node("b")
		id := identity.New()
		w.spawn(a, "idle") // Then the registrar knows the node.
		ctx, end, err := a.Internal(door.Key{}).BeginRequest(w.ctx(), "ann", id)
		if err != nil {
			w.Fatal(err)
		}
		if _, _, err := a.Internal(door.Key{}).BeginRequest(w.ctx(), "bob", id); !errors.Is(err, cluster.ErrMisuse) {
			w.Errorf("a second request with that id: %v", err)
		}
		if canceled, err := b.CancelID(w.ctx(), id.String(), errOwn); err != nil || !canceled[0].IsRequest() {
			w.Errorf("canceled %v: %v", canceled, err)
		}
		if got := context.Cause(ctx); got == nil || got.Error() != "canceled by b: own failure" {
			w.Errorf("the request has the cause %v", got)
		}
		end()
		if _, err := b.CancelID(w.ctx(), id.String(), nil); !errors.Is(err, cluster.ErrNotFound) {
			w.Errorf("after its end: %v", err)
		}
	})
}

// A tracedError says where it happened.
type tracedError struct{ error }

func (e tracedError) Unwrap() error { return e.error }
func (tracedError) Trace() string   { return "in step 3" }

func TestLateMessages_arriveOnlyIfAskedFor(t *testing.T) {
	t.Parallel()
	const many = 500 // More than a buffer holds.
	const talk = cluster.Task[int, cluster.None, cluster.None, int, cluster.None]("talk")
	for _, tt := range []struct{ asks, local bool }{{true, true}, {true, false}, {false, true}, {false, false}} {
		t.Run(fmt.Sprintf("%+v", tt), func(t *testing.T) {
			simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
				a, b := c.Node("a"), c.Node("b")
				if tt.local {
					b = a
				}
				p := b.Portal(spawnID(t, a, "talker", talk.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, int], _ int) (none cluster.None, err error) {
					_ = c.Started(ctx, none)
					<-ctx.Done()
					time.Sleep(time.Minute) // Longer than the CancelGrace of the opener.
					for i := 0; i < many && err == nil; i++ {
						err = c.Send(context.WithoutCancel(ctx), i)
					}
					return none, tracedError{context.Cause(ctx)}
				}).WithCancelGrace(time.Hour)))
				var last cluster.State
				p = p.WithCancelGrace(time.Hour).OnEnd(func(s cluster.State) { last = s })
				if tt.asks {
					p = p.WithLateMessages()
				}
				var got []int
				_, err := talk.Open(t.Context(), p, 0, func(ctx context.Context, c *cluster.Parent[cluster.None, int, cluster.None], _ cluster.None) error {
					c.Cancel(ctx, errOwn)
					for n, err := range c.All(context.WithoutCancel(ctx)) {
						if err == nil {
							got = append(got, n)
						}
					}
					return nil
				})
				if want := map[bool]int{true: many}[tt.asks]; err != nil || len(got) != want || !slices.IsSorted(got) {
					t.Errorf("got %d messages, want %d; error %v", len(got), want, err)
				}
				if c, ok := errors.AsType[*cluster.Canceled](last.Failure); !ok || c.Stack != "in step 3" {
					t.Errorf("the context has ended with %#v", last.Failure)
				}
			})
		})
	}
}

// The opener's ctx ends while the endpoint has started, and the news of that is on its way.
func TestLateMessages_arriveIfTheCancelCrossesTheStart(t *testing.T) {
	t.Parallel()
	const talk = cluster.Task[bool, cluster.None, cluster.None, string, cluster.None]("talk")
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		p := b.Portal(spawnID(t, a, "talker", talk.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, string], starts bool) (none cluster.None, err error) {
			if starts {
				err = errors.Join(c.Started(ctx, none), c.Send(ctx, "first"))
			}
			<-ctx.Done()
			if starts && err == nil {
				err = c.Send(context.WithoutCancel(ctx), "last")
			}
			return none, cmp.Or(err, context.Cause(ctx))
		}))).WithLateMessages()
		c.Fault(a, b, simcluster.Fault{Delay: 200 * time.Millisecond})
		for starts, want := range map[bool][]string{true: {"first", "last"}, false: nil} {
			ctx, cancel := context.WithCancelCause(t.Context())
			time.AfterFunc(100*time.Millisecond, func() { cancel(errOwn) })
			var got []string
			_, err := talk.Open(ctx, p, starts, func(ctx context.Context, c *cluster.Parent[cluster.None, string, cluster.None], _ cluster.None) error {
				for text, err := range c.All(context.WithoutCancel(ctx)) {
					if err == nil {
						got = append(got, text)
					}
				}
				return nil
			})
			if !errors.Is(err, errOwn) || !slices.Equal(got, want) {
				t.Errorf("got %q and %v, want %q and %v", got, err, want, errOwn)
			}
		}
	})
}

func TestSpread_findsTheActorThatHasTheEndpoint(t *testing.T) {
	t.Parallel()
	const old, fresh = cluster.Func[int, int]("old"), cluster.Func[int, int]("new")
	same := func(_ context.Context, n int) (int, error) { return n, nil }
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		caller, late := c.Node("caller"), c.Node("late")
		call := func(p *cluster.Portal) error { _, err := fresh.Call(t.Context(), p, 1); return err }
		wants := func(when string, is error, isStarting bool) {
			t.Helper()
			time.Sleep(time.Second) // News reaches the caller.
			for range 10 {
				if err := caller.Spread(t.Context(), "worker", call); !errors.Is(err, is) || errors.Is(err, cluster.ErrStarting) != isStarting {
					t.Fatalf("%s: %v", when, err)
				}
			}
		}
		wants("without an actor", cluster.ErrNotFound, false)
		done, err := late.Internal(door.Key{}).Starting(t.Context(), "worker")
		if err != nil {
			t.Fatal(err)
		}
		wants("while the only one starts", cluster.ErrNotFound, true)
		spawnID(t, c.Node("a"), "worker", old.Serve(same))
		wants("while the one with the endpoint starts", cluster.ErrNoEndpoint, true)
		done()
		wants("after its start has failed", cluster.ErrNoEndpoint, false)
		spawnID(t, late, "worker", fresh.Serve(same))
		time.Sleep(time.Second)
		spawnID(t, c.Node("b"), "worker", old.Serve(same))
		wants("beside two without the endpoint", nil, false)
		if err := caller.Try(t.Context(), "worker", call); err != nil {
			t.Errorf("Try: %v", err)
		}
	})
}
