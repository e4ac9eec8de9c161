package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	values "github.com/tandem-actors/tandem/internal/codec/value"
)

type nextFunc = func(context.Context) error

const wrappedFunc = cluster.Func[int, int]("f")

func wrappedEcho(_ context.Context, n int) (int, error) { return n, nil }

func TestMiddleware_surroundsTheEndpointsOfUsersOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		const task = cluster.Task[int, int, int, int, int]("task")
		calls := make(chan string, 100)
		record := func(ctx context.Context, c cluster.CallInfo, next nextFunc) error {
			calls <- fmt.Sprint(c.Caller.Name, ">", c.Actor.Name, "/", c.Endpoint, " ", cluster.Key(ctx))
			return next(ctx)
		}
		expect := func(want string, err error) {
			w.Helper()
			if got := within(w, want, calls); got != want || err != nil || len(calls) > 0 {
				w.Errorf("got %q, %v and %d more, want %q", got, err, len(calls), want)
			}
		}
		endpoints := []cluster.Endpoint{
			wrappedFunc.Serve(wrappedEcho).Inline(),
			task.Serve(func(ctx context.Context, c *cluster.Child[int, int, int], _ int) (int, error) {
				return 0, c.Started(ctx, 0)
			}),
			cluster.Func[values.JSON, int]("json").Serve(func(context.Context, values.JSON) (int, error) { return 0, nil }),
		}
		kind := cluster.Kind{Name: "k", Allow: func(identity.ActorID) bool { return true }}
		kind.Serve = func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) { return endpoints, nil }
		a, b := w.with(cluster.Config{Name: "a", Kinds: []cluster.Kind{kind}, Middleware: []cluster.Middleware{record}}), w.node("b")
		use := func(from string, p *cluster.Portal, key string) {
			prefix := from + ">" + p.ID().Name
			_, err := wrappedFunc.Call(w.ctx(), p, 0)
			expect(prefix+"/f "+key, err)
			_, err = task.Open(w.ctx(), p, 0, func(context.Context, *cluster.Parent[int, int, int], int) error { return nil })
			expect(prefix+"/task "+key, err)
			_, err = cluster.Func[time.Time, int]("json").Call(w.ctx(), p, time.Time{})
			expect(prefix+"/json "+key, err)
		}
		use("a", w.spawn(a, "kind:mine", endpoints...), "")
		use("b", w.find(b, "kind:mine"), "")
		use("b", b.Entity("k", "x"), "x")
		err := a.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
			defer nursery.Cancel(nil)
			_, spawnErr := nursery.Spawn(ctx, "spawned", endpoints...)
			_, startErr := nursery.Start(ctx, "started", kind, cluster.Place{})
			use("b", b.Named("spawned"), "")
			use("b", b.Named("started"), "")
			return errors.Join(spawnErr, startErr)
		})
		if err != nil {
			w.Error(err)
		}
	})
}

func TestMiddleware_theFirstIsOutermostAndPassesItsContextOn(t *testing.T) {
	inBubble(t, func(w *world) {
		type key struct{}
		var got []any
		layer := func(name string) cluster.Middleware {
			return func(ctx context.Context, _ cluster.CallInfo, next nextFunc) error {
				defer func() { got = append(got, "end of "+name) }()
				return next(context.WithValue(ctx, key{}, name))
			}
		}
		n := w.with(cluster.Config{Middleware: []cluster.Middleware{layer("first"), layer("second")}})
		p := w.spawn(n, "a", wrappedFunc.Serve(func(ctx context.Context, n int) (int, error) {
			got = append(got, ctx.Value(key{}))
			return n, nil
		}))
		if n, err := wrappedFunc.Call(w.ctx(), p, 7); n != 7 || !slices.Equal(got, []any{"second", "end of second", "end of first"}) {
			w.Errorf("got %d, %v after %q", n, err, got)
		}
	})
}

func TestMiddleware_cannotRepeatOrHideWork(t *testing.T) {
	busy, misuse := cluster.ErrBusy, cluster.ErrMisuse
	for name, c := range map[string]struct {
		around        func(next func() error) error
		failure, want error
		runs          int32
		isRefusal     bool
	}{
		"refuses":         {func(func() error) error { return busy }, nil, busy, 0, true},
		"wraps a refusal": {func(next func() error) error { return fmt.Errorf("f: %w", next()) }, busy, busy, 1, true},
		"refuses late":    {func(next func() error) error { return errors.Join(next(), busy) }, nil, busy, 1, false},
		"skips next":      {func(func() error) error { return nil }, nil, misuse, 0, false},
		"hides a failure": {func(next func() error) error { _ = next(); return nil }, busy, misuse, 1, false},
		"repeats next":    {func(next func() error) error { _ = next(); return next() }, nil, misuse, 1, false},
		"leaves early": {func(next func() error) error {
			time.AfterFunc(0, func() { _ = next() })
			<-time.After(time.Millisecond)
			return busy
		}, nil, busy, 1, false},
	} {
		inBubble(t, func(w *world) {
			around := func(ctx context.Context, _ cluster.CallInfo, next nextFunc) error {
				return c.around(func() error { return next(ctx) })
			}
			var runs atomic.Int32
			local := w.spawn(w.with(cluster.Config{Middleware: []cluster.Middleware{around}}), "a", wrappedFunc.Serve(func(context.Context, int) (int, error) {
				<-time.After(time.Second)
				runs.Add(1)
				return 0, c.failure
			}))
			for _, p := range []*cluster.Portal{local, w.find(w.node("far"), "a")} {
				_, err := wrappedFunc.Call(w.ctx(), p, 0)
				if got := runs.Swap(0); got != c.runs || !errors.Is(err, c.want) || p.Refused(err, busy) != c.isRefusal {
					w.Errorf("%s: got %v after %d runs; is a refusal: %t", name, err, got, p.Refused(err, busy))
				}
			}
		})
	}
}

func TestMiddleware_mustNotBeNil(t *testing.T) {
	if _, err := cluster.Start(t.Context(), cluster.Config{Middleware: []cluster.Middleware{nil}}); !errors.Is(err, cluster.ErrMisuse) {
		t.Errorf("got %v, want ErrMisuse", err)
	}
}
