//go:build unix

package client_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/client"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/server"
	"github.com/tandem-actors/tandem/worker"
)

const (
	echo    = cluster.Func[any, any]("echo")
	raw     = cluster.Func[[]byte, []byte]("raw")
	double  = cluster.Func[int, int]("double")
	attempt = cluster.Func[int, int]("attempt")           // Fails until the attempt of that number.
	hang    = cluster.Func[string, cluster.None]("hang")  // See [world.hanging].
	fan     = cluster.Func[string, cluster.None]("fan")   // Queues hang, or a failing run for "".
	gather  = cluster.Func[cluster.None, []int]("gather") // Returns the sizes of the results that it has waited for.
	keyOf   = cluster.Func[cluster.None, string]("key")
	stream  = cluster.Task[cluster.None, int, int, int, int]("stream")
)

// A world is a server with the actor "jobs", the entities "room", and the pool "sh".
type world struct {
	*server.Server
	dir   string
	hangs sync.Map
}

// must returns a function that gives v, or fails a test because of err.
func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		wantIs(t, err, nil)
		return v
	}
}

func errOf[T any](_ T, err error) error { return err }

func wantIs(t *testing.T, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Fatalf("got %v, want %v", err, target)
	}
}

func wantAs[E error](t *testing.T, err error, text string) E {
	t.Helper()
	e, ok := errors.AsType[E](err)
	if !ok || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want a %T with %q", err, e, text)
	}
	return e
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{dir: t.TempDir()}
	allow := func(identity.ActorID) bool { return true }
	room := cluster.Kind{Name: "room", Allow: allow, Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
		key := keyOf.Serve(func(ctx context.Context, _ cluster.None) (string, error) { return cluster.Key(ctx), nil })
		return append(w.endpoints(), key), nil
	}}
	shell := must(pool.Start(t.Context(), pool.Config{Command: []string{"sh", "-c"}, Protocol: pool.Lines, Workers: 4}, nil))(t)
	t.Cleanup(func() { wantIs(t, shell.Close(context.Background()), nil) })
	cfg := server.Config{Dir: w.dir, Listen: "127.0.0.1:0", Node: cluster.Config{Kinds: []cluster.Kind{room}, MaxMessage: 2 << 20}}
	w.Server = must(server.Start(testkit.Soon(t), cfg))(t)
	t.Cleanup(func() { wantIs(t, w.Close(), nil) })
	must(w.Node().Spawn(t.Context(), "jobs", w.endpoints()...))(t)
	must(w.Node().Spawn(t.Context(), "sh", shell.Endpoints()...))(t)
	return w
}

func (w *world) endpoints() []cluster.Endpoint {
	return []cluster.Endpoint{
		echo.Serve(func(_ context.Context, v any) (any, error) { return v, nil }),
		raw.Serve(func(_ context.Context, data []byte) ([]byte, error) { return data, nil }),
		double.Serve(func(_ context.Context, n int) (int, error) { return 2 * n, nil }),
		attempt.Serve(func(ctx context.Context, good int) (int, error) {
			if worker.JobOf(ctx).Attempt < good {
				return 0, errors.New("not yet")
			}
			return good, nil
		}),
		gather.Serve(func(ctx context.Context, _ cluster.None) (sizes []int, _ error) {
			results, err := worker.Results[[]byte](ctx)
			for _, data := range results {
				sizes = append(sizes, len(data))
			}
			return sizes, err
		}),
		hang.Serve(func(ctx context.Context, key string) (none cluster.None, _ error) {
			worker.Report(ctx, worker.Progress{Done: 1, Total: 2})
			w.hanging(key) <- ctx
			<-ctx.Done()
			return none, context.Cause(ctx)
		}),
		fan.Serve(func(ctx context.Context, key string) (none cluster.None, _ error) {
			if key == "" {
				return none, errOf(attempt.Queue(ctx, w.Node().Named("jobs"), 2, cluster.RunOptions{}))
			}
			return none, errOf(hang.Queue(ctx, w.Node().Named("jobs"), key, cluster.RunOptions{}))
		}),
		stream.Serve(func(ctx context.Context, c *cluster.Child[int, int, int], _ cluster.None) (int, error) {
			return 0, c.Started(ctx, 1)
		}),
	}
}

// hanging gets the ctx of the handler of hang with that argument.
func (w *world) hanging(key string) chan context.Context {
	c, _ := w.hangs.LoadOrStore(key, make(chan context.Context, 1))
	return c.(chan context.Context)
}

func (w *world) client(t *testing.T, owner string) *client.Client {
	t.Helper()
	return connect(t, client.Config{URL: w.URL(), Token: must(w.LoginToken(t.Context(), owner))(t)})
}

func connect(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	c := must(client.New(cfg))(t)
	t.Cleanup(func() { wantIs(t, c.Close(), nil) })
	return c
}

// machine returns a node without a backend of its own.
func (w *world) machine(t *testing.T, owner string) *cluster.Node {
	t.Helper()
	n := must(cluster.Start(testkit.Soon(t), cluster.Config{Join: w.URL(), Token: must(w.JoinToken(t.Context()))(t), Owner: owner}))(t)
	t.Cleanup(func() { wantIs(t, n.Close(), nil) })
	return n
}
