package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
)

// sentinels are the errors that Refused may be asked about.
var sentinels = []error{
	cluster.ErrBusy, cluster.ErrDraining, cluster.ErrNotFound, cluster.ErrNoEndpoint, cluster.ErrWrongKind, cluster.ErrUnreachable,
	cluster.ErrClosed, cluster.ErrNotStarted, cluster.ErrRestarts, cluster.ErrMisuse, context.DeadlineExceeded, context.Canceled, errOwn,
}

// refusedFor fails the test unless err is a refusal of p because of want, and of nothing else. want may be nil.
func refusedFor(w *world, what string, p *cluster.Portal, err, want error) {
	w.Helper()
	for _, why := range sentinels {
		if got := p.Refused(err, why); err == nil || got != (why == want) {
			w.Errorf("%s: Refused(%q, %q) = %v", what, err, why, got)
		}
	}
}

// nearAndFar runs test with a caller on the actor's node, and with one on another.
func nearAndFar(t *testing.T, test func(w *world, caller, host *cluster.Node)) {
	t.Helper()
	inBubble(t, func(w *world) { n := w.node("a"); test(w, n, n) })
	inBubble(t, func(w *world) { test(w, w.node("a"), w.node("b")) })
}

func doesNothing(context.Context, *parent, int) error { return nil }

func TestRefused_byTheNode(t *testing.T) {
	t.Parallel()
	nearAndFar(t, func(w *world, caller, host *cluster.Node) {
		p := caller.Portal(w.spawn(host, `an "actor"`, serveDouble(), stream.Serve(started)).ID())
		bare := caller.Portal(w.spawn(host, "bare").ID())
		gone := caller.Portal(identity.ActorID{Name: "gone", UUID: identity.New(), Node: host.ID().Node})
		for _, c := range []struct {
			p          *cluster.Portal
			call, open string
			want       error
		}{{p, "x", "x", cluster.ErrNoEndpoint}, {bare, "x", "x", cluster.ErrNoEndpoint}, {p, "stream", "double", cluster.ErrWrongKind}, {gone, "x", "x", cluster.ErrNotFound}} {
			_, err := cluster.Func[int, int](c.call).Call(w.ctx(), c.p, 1)
			refusedFor(w, "call", c.p, fmt.Errorf("wrapped: %w", err), c.want)
			refusedFor(w, "another actor", caller.Portal(caller.ID()), err, nil)
			_, err = cluster.Task[int, int, string, int, string](c.open).Open(w.ctx(), c.p, 1, doesNothing)
			refusedFor(w, "open", c.p, err, c.want)
		}
		if caller != host {
			_ = caller.Close()
			_, err := double.Call(w.ctx(), p, 1)
			refusedFor(w, "closed", p, err, cluster.ErrClosed)
		}
	})
}

// An endpoint refuses only with ErrBusy or ErrDraining of its own, before it has started.
func TestRefused_byTheEndpoint(t *testing.T) {
	t.Parallel()
	const (
		fail  = cluster.Func[int, int]("fail")
		early = cluster.Task[int, int, string, int, string]("early")
	)
	nearAndFar(t, func(w *world, caller, host *cluster.Node) {
		p := caller.Portal(w.spawn(host, "actor",
			fail.Serve(func(_ context.Context, i int) (int, error) { return 0, fmt.Errorf("%w: mailer", sentinels[i]) }),
			early.Serve(func(_ context.Context, _ *child, i int) (string, error) { return "", sentinels[i] }),
			stream.Serve(func(ctx context.Context, c *child, i int) (string, error) {
				_ = c.Started(ctx, 0)
				return "", sentinels[i]
			})).ID())
		for i, why := range sentinels {
			want := why
			if why != cluster.ErrBusy && why != cluster.ErrDraining {
				want = nil
			}
			_, err := fail.Call(w.ctx(), p, i)
			refusedFor(w, "call", p, err, want)
			_, err = early.Open(w.ctx(), p, i, doesNothing)
			refusedFor(w, "before Started", p, err, want)
			_, err = stream.Open(w.ctx(), p, i, doesNothing)
			refusedFor(w, "after Started", p, err, nil)
		}
	})
}

// The refusal of another call is a failure, on whatever way it comes back, also if the same actor has refused.
func TestRefused_ofAnotherCall(t *testing.T) {
	const relay = cluster.Func[string, int]("relay")
	nearAndFar(t, func(w *world, caller, host *cluster.Node) {
		var p, other *cluster.Portal
		waits := make(chan struct{})
		p = w.spawn(host, "actor", stream.Serve(started),
			double.Serve(func(context.Context, int) (int, error) { return 0, cluster.ErrBusy }),
			relay.Serve(func(ctx context.Context, how string) (n int, err error) {
				switch how {
				case "itself":
					return double.Call(ctx, p, 1)
				case "by another":
					return relay.Call(ctx, other, "")
				case "joined":
					_, err = double.Call(ctx, p, 1)
					return 0, errors.Join(errOwn, err)
				case "find":
					_, err = host.Find(ctx, "nobody")
					return 0, err
				}
				waits <- struct{}{}
				<-ctx.Done()
				return 0, ctx.Err()
			}))
		there := caller.Portal(p.ID())
		other = host.Portal(w.spawn(caller, "other", relay.Serve(func(ctx context.Context, _ string) (int, error) {
			return cluster.Func[int, int]("x").Call(ctx, there, 1)
		})).ID())
		for _, how := range []string{"itself", "by another", "joined", "find"} {
			_, err := relay.Call(w.ctx(), there, how)
			refusedFor(w, how, there, err, nil)
		}

		_, busy := double.Call(w.ctx(), there, 1)
		_, unsent := double.Call(w.ctx(), there.WithBuffer(cluster.Buffer{Size: -1}), 1)
		for _, cause := range append([]error{busy, unsent}, sentinels...) {
			_, err := stream.Open(w.ctx(), there, 0, func(context.Context, *parent, int) error { return cause })
			refusedFor(w, "from the body", there, err, nil)
			ctx, cancel := context.WithCancelCause(w.ctx())
			go func() { <-waits; cancel(cause) }()
			_, err = relay.Call(ctx, there, "wait")
			refusedFor(w, "as the cause of ctx", there, err, nil)
			if !errors.Is(err, cause) {
				w.Errorf("got %v, want %v", err, cause)
			}
		}
		go func() { <-waits; _ = p.Cancel(w.ctx(), cluster.ErrBusy) }()
		_, err := relay.Call(w.ctx(), there, "wait")
		refusedFor(w, "as the cause of a cancel", there, err, nil)
	})
}
