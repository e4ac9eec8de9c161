package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/cluster"
	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// K-06: messages that arrive while both sides close, cancel and read never
// panic, never hang, and never come out of order.
func TestOpenList_K06_closeAndDeliver(t *testing.T) {
	const workers, each = 4, 200
	contexts := sim.Often(125) // Of each worker; in all 10⁵ messages.
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		var sent atomic.Int64
		w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, n int) (string, error) {
			if err := c.Started(ctx, 0); err != nil {
				return "", err
			}
			var both sync.WaitGroup
			for range 2 {
				both.Go(func() {
					for i := range each {
						_ = c.Send(ctx, i) // Until it is closed or canceled.
						sent.Add(1)
					}
				})
			}
			if n%5 == 0 {
				_ = c.CloseSend(ctx)
			}
			both.Wait()
			return "", nil
		}))
		var all sync.WaitGroup
		for worker, n := range []*cluster.Node{a, b, b, b} {
			p := w.find(n, "actor").WithBuffer(cluster.Buffer{Size: 8, Overrun: cluster.OverrunPolicy(worker % 3)})
			all.Go(func() {
				for i := range contexts {
					_, err := stream.Open(w.ctx(), p, i, func(ctx context.Context, c *parent, _ int) error { return leaves(ctx, c, i) })
					if err != nil && !errors.As(err, new(*cluster.Overrun)) {
						t.Errorf("context %d: %v", i, err)
					}
				}
			})
		}
		all.Wait()
		if want := int64(2 * workers * contexts * each); sent.Load() != want {
			t.Errorf("%d messages were sent, want %d", sent.Load(), want)
		}
	})
}

// leaves reads some of the stream and ends it in the i-th way.
func leaves(ctx context.Context, c *parent, i int) error {
	var reader sync.WaitGroup
	reader.Go(func() {
		read := 0
		for _, err := range c.All(ctx) {
			if read++; read > 10*i%100 && (err == nil || !errors.As(err, new(*cluster.Lagged))) {
				break
			}
		}
	})
	switch i % 4 {
	case 0:
		c.Cancel(ctx, nil)
	case 1:
		_ = c.CloseSend(ctx)
	case 2:
		reader.Wait()
		c.Cancel(ctx, nil)
	default: // Just leave.
	}
	reader.Wait()
	return nil
}

// K-07: handles have no fields to change; what they tell of their state is a copy.
func TestOpenList_K07_snapshots(t *testing.T) {
	t.Parallel()
	for _, handle := range []reflect.Type{
		reflect.TypeFor[parent](), reflect.TypeFor[child](), reflect.TypeFor[cluster.Portal](), reflect.TypeFor[cluster.Node](),
		reflect.TypeFor[cluster.Nursery](), reflect.TypeFor[cluster.Endpoint](), reflect.TypeFor[cluster.Subscription[int]](),
	} {
		for field := range handle.Fields() {
			if field.IsExported() {
				t.Errorf("%v has the field %s", handle, field.Name)
			}
		}
	}
}

// K-08: who watches an actor that is canceled because another failed is told who
// canceled it, and what failed.
func TestOpenList_K08_bystandersLearnWhy(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a := w.with(cluster.Config{Name: "a", Errors: ownErrors()})
		known, unknown := w.with(cluster.Config{Name: "known", Errors: ownErrors()}), w.node("unknown")
		var up, all sync.WaitGroup
		up.Add(2)
		err := a.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
			if _, err := nursery.Spawn(ctx, "x", stream.Serve(started)); err != nil {
				return err
			}
			for _, n := range []*cluster.Node{known, unknown} {
				p := w.find(n, "x")
				all.Go(func() {
					_, err := stream.Open(w.ctx(), p, 1, func(ctx context.Context, c *parent, _ int) error {
						up.Done()
						return waits(ctx, c, 0)
					})
					c, ok := err.(*cluster.Canceled)
					if !ok || !c.Canceller.Equal(a.ID()) || c.Source.Name != "x" {
						t.Errorf("%v: got %v, want x canceled by a", n.ID(), err)
						return
					}
					disk, is := errors.AsType[*diskError](err)
					if is != (n == known) || is && disk.Code != 28 {
						t.Errorf("%v: got %v, want its cause if it is known there", n.ID(), err)
					}
					if r, ok := c.Cause.(*cluster.RemoteError); !ok || r.Type != "test.disk" || r.Message != "disk: /y: code 28" {
						t.Errorf("%v: the cause is %+v", n.ID(), c.Cause)
					}
				})
			}
			w.await("the openings", &up)
			nursery.Go(func(context.Context) error { return &diskError{"/y", 28} })
			return nil
		})
		all.Wait()
		if disk, ok := err.(*diskError); !ok || disk.Code != 28 {
			t.Errorf("the nursery: %v, want the failure itself", err)
		}
	})
}

// K-09: a cancel has a canceller, whatever caused it: the task itself, the end
// of a scope, of a link, of a node.
func TestOpenList_K09_everyCancelHasACanceller(t *testing.T) {
	for name, tt := range map[string]struct {
		end func(w *world, mid *cluster.Node, cancel context.CancelCauseFunc)
		why func(err error) bool
	}{
		"scope": {func(_ *world, _ *cluster.Node, cancel context.CancelCauseFunc) { cancel(errOwn) }, nil},
		"link":  {func(w *world, mid *cluster.Node, _ context.CancelCauseFunc) { mid.LoseLink(w.first) }, isLinkLost},
		"actor": {func(w *world, mid *cluster.Node, _ context.CancelCauseFunc) {
			_ = w.find(mid, "mid").Cancel(w.ctx(), nil)
		}, nil},
		"process": {func(w *world, mid *cluster.Node, _ context.CancelCauseFunc) { w.forget(mid); _ = mid.Close() }, isClosed},
	} {
		t.Run(name, func(t *testing.T) {
			eachFabric(t, func(w *world) {
				root := w.node("root")
				n1 := w.node("n1")
				n2 := w.node("n2")
				causes := make(chan error, 1)
				w.spawn(n2, "leaf", stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
					defer func() { causes <- context.Cause(ctx) }()
					return started(ctx, c, arg)
				}))
				w.spawn(n1, "mid", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
					return stream.Open(ctx, w.find(n1, "leaf"), 0, func(ctx context.Context, d *parent, _ int) error {
						if err := c.Started(ctx, 0); err != nil {
							return err
						}
						return waits(ctx, d, 0)
					})
				}))
				ctx, cancel := context.WithCancelCause(w.ctx())
				_, _ = stream.Open(ctx, w.find(root, "mid"), 0, func(ctx context.Context, c *parent, _ int) error {
					tt.end(w, n1, cancel)
					return waits(ctx, c, 0)
				})
				cause := within(w, "the end of leaf", causes)
				c, ok := cause.(*cluster.Canceled)
				if !ok || c.Canceller.Name != "mid" || (tt.why != nil && !tt.why(cause)) {
					t.Errorf("leaf's cause is %v (%T)", cause, cause)
				}
				for ; ok; c, ok = errors.AsType[*cluster.Canceled](c.Cause) {
					if c.Canceller.IsZero() {
						t.Errorf("%v has no canceller", c)
					}
				}
			})
		})
	}
}

func isLinkLost(err error) bool { return errors.As(err, new(*cluster.LinkLost)) }
func isClosed(err error) bool   { return errors.Is(err, cluster.ErrClosed) }

// K-09: a cancel that names nobody, or somebody else, is taken as that of who
// sent it.
func TestOpenList_K09_nobodysCancel(t *testing.T) {
	t.Parallel()
	nobodys, err := cbor.Marshal(map[int]any{9: identity.New(), 10: 1})
	if err != nil {
		t.Fatal(err)
	}
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		_, childErr := linkedBy(w, a, b, func(c *parent) {
			b.Raw(a, &actorcontext.Message{Kind: actorcontext.Cancel, Context: c.ContextID(), Payload: nobodys})
		})
		if c, ok := childErr.(*cluster.Canceled); !ok || !c.Canceller.Equal(b.ID()) {
			t.Errorf("the child was canceled by %v, want by its opener", childErr)
		}
		w.spawn(a, "other", stream.Serve(started))
		p := w.find(b, "other")
		_, err := stream.Open(w.ctx(), p, 1, func(ctx context.Context, c *parent, _ int) error {
			a.Raw(b, &actorcontext.Message{Kind: actorcontext.Error, From: actorcontext.Child, Context: c.ContextID(), Seq: 1, Payload: nobodys})
			return waits(ctx, c, 0)
		})
		if c, ok := err.(*cluster.Canceled); !ok || !c.Canceller.Equal(p.ID()) || c.Flaw == "" {
			t.Errorf("the parent got %v, want it canceled by the child", err)
		}
		_, err = stream.Open(w.ctx(), p, 1, func(ctx context.Context, c *parent, _ int) error {
			b.Raw(a, &actorcontext.Message{
				Kind: actorcontext.Kill, Context: identity.New(), Target: p.ID().UUID, Caller: b.ID(),
				Payload: fault.Marshal(&cluster.Canceled{Canceller: identity.ActorID{Name: "victim", UUID: identity.New()}}, b.ID()),
			})
			return waits(ctx, c, 0)
		})
		if c, ok := err.(*cluster.Canceled); !ok || !c.Canceller.Equal(b.ID()) {
			t.Errorf("the parent got %v, want the actor canceled by who sent it", err)
		}
	})
}

// K-11: three contexts whose readers may fall behind; the one that begins a
// second late has missed nothing. F-06: each gets all of it, in order.
func TestOpenList_F06_K11_slowStart(t *testing.T) {
	t.Parallel()
	const items = 200
	for _, buffer := range []cluster.Buffer{{Size: items}, {Size: 8, Overrun: cluster.OverrunBlocks}, {Size: items, Overrun: cluster.OverrunDrops}} {
		inBubble(t, func(w *world) {
			a, b := w.node("a"), w.node("b")
			w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
				err := c.Started(ctx, 1)
				for i := range items {
					err = errors.Join(err, c.Send(ctx, i))
				}
				return "", err
			}))
			p := w.find(b, "actor").WithBuffer(buffer)
			var all sync.WaitGroup
			for n := range 3 {
				all.Go(func() {
					next := 0
					_, err := stream.Open(w.ctx(), p, 1, func(ctx context.Context, c *parent, _ int) error {
						time.Sleep(time.Duration(n/2) * time.Second)
						for i, err := range c.All(ctx) {
							if err != nil || i != next {
								return fmt.Errorf("got %d, want %d: %w", i, next, err)
							}
							next++
						}
						return nil
					})
					if err != nil || next != items {
						t.Errorf("%+v, context %d: %d of %d, %v", buffer, n, next, items, err)
					}
				})
			}
			all.Wait()
		})
	}
}

// K-12: a reader who does not read holds up nothing but his own context, under
// every policy: others on the same link flow, and cancels arrive.
func TestOpenList_K12_stuckReaderHoldsUpNothing(t *testing.T) {
	for policy := range cluster.OverrunPolicy(3) {
		t.Run(policy.String(), func(t *testing.T) {
			eachFabric(t, func(w *world) {
				a, b := w.node("a"), w.node("b")
				w.spawn(a, "actor", serveDouble(), stream.Serve(func(ctx context.Context, c *child, n int) (string, error) {
					err := c.Started(ctx, 1)
					for i := 0; err == nil && i < n; i++ {
						err = c.Send(ctx, i)
					}
					return "", err
				}))
				p := w.find(b, "actor")
				_, err := stream.Open(w.ctx(), p.WithBuffer(cluster.Buffer{Size: 4, Overrun: policy}), 10_000, func(ctx context.Context, c *parent, _ int) error {
					w.eventually(func() error { // It is full.
						if s := c.State(); s.Unread < 4 && s.Cause == nil && s.Failure == nil {
							return fmt.Errorf("%+v", s)
						}
						return nil
					})
					stillServes(w, p)
					read := 0
					_, err := stream.Open(context.WithoutCancel(ctx), p.WithBuffer(cluster.Buffer{Size: 8, Overrun: cluster.OverrunBlocks}), 500, func(ctx context.Context, c *parent, _ int) error {
						for _, err := range c.All(ctx) {
							if err != nil {
								return err
							}
							read++
						}
						return nil
					})
					if err != nil || read != 500 {
						t.Errorf("beside it: %d messages, %v", read, err)
					}
					c.Cancel(ctx, nil)
					return nil
				})
				if overrun := errors.As(err, new(*cluster.Overrun)); overrun != (policy == cluster.OverrunFails) || !overrun && err != nil {
					t.Errorf("%v: %v", policy, err)
				}
			})
		})
	}
}
