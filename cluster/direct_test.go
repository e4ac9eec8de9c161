package cluster_test

import (
	"context"
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
)

// An endpoint that has often returned at once, and then stays, must neither hold up others nor miss its cancel.
func TestDirect_briefEndpointMayStay(t *testing.T) {
	const (
		call = cluster.Func[int, int]("call")
		task = cluster.Task[int, int, int, int, int]("task")
		stay = -1
	)
	eachFabric(t, func(w *world) {
		a := w.node("a")
		b := w.node("b")
		stays := make(chan struct{}, 1)
		serve := func(ctx context.Context, n int) (int, error) {
			if n == stay {
				stays <- struct{}{}
				<-ctx.Done()
			}
			return n, ctx.Err()
		}
		w.spawn(b, "actor", call.Serve(serve), task.Serve(func(ctx context.Context, c *cluster.Child[int, int, int], n int) (int, error) {
			if err := c.Started(ctx, n); err != nil {
				return 0, err
			}
			return serve(ctx, n)
		}))
		p, enough := w.find(a, "actor"), errors.New("enough")
		open := func(ctx context.Context, p *cluster.Portal, n int) (int, error) {
			return task.Open(ctx, p, n, func(context.Context, *cluster.Parent[int, int, int], int) error { return nil })
		}
		for _, run := range []func(context.Context, *cluster.Portal, int) (int, error){call.Call, open, call.Call, open} {
			ctx, cancel := context.WithCancelCause(w.ctx())
			ended := make(chan error, 1)
			for n := range 700 {
				if got, err := run(ctx, p, n); got != n || err != nil {
					w.Fatalf("got %d and %v, want %d", got, err, n)
				}
				if n == 690 {
					go func() { _, err := run(ctx, p, stay); ended <- err }()
					within(w, "the start", stays)
				}
			}
			cancel(enough)
			if err := within(w, "the end", ended); !errors.Is(err, enough) {
				w.Errorf("got %v, want the cause of the cancel", err)
			}
		}
	})
}
