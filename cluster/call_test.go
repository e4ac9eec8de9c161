package cluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
)

const (
	double = cluster.Func[int, int]("double")
	echo   = cluster.Func[[]byte, []byte]("echo")
	block  = cluster.Func[cluster.None, cluster.None]("block")
)

func serveDouble() cluster.Endpoint {
	return double.Serve(func(_ context.Context, n int) (int, error) { return 2 * n, nil })
}

// stillServes checks that nothing else broke.
func stillServes(w *world, p *cluster.Portal) {
	w.Helper()
	if got, err := double.Call(w.ctx(), p, 21); got != 42 || err != nil {
		w.Errorf("afterwards double(21) = %d, %v, want 42", got, err)
	}
}

func TestCall_returnsTheResult(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		local := w.spawn(a, "math", serveDouble())
		stillServes(w, local)
		stillServes(w, w.find(b, "math"))
	})
}

// Each mistake gives a typed error that names what was wrong, and breaks
// nothing else: B-13 to B-17, B-19, H-22.
func TestCall_B14_B15_B17_B19_H22_mistakesHaveTypedErrors(t *testing.T) {
	t.Parallel()
	type point struct{ X, Y int }
	big := make([]byte, 2<<20)
	eachFabric(t, func(w *world) {
		a, b := w.with(cluster.Config{Name: "a", MaxMessage: 1 << 20}), w.with(cluster.Config{Name: "b", MaxMessage: 1 << 20})
		w.spawn(a, "math", serveDouble(),
			echo.Serve(func(_ context.Context, b []byte) ([]byte, error) { return b, nil }),
			cluster.Func[int, []byte]("make").Serve(func(_ context.Context, n int) ([]byte, error) { return make([]byte, n), nil }),
			cluster.Func[point, int]("sum").Serve(func(_ context.Context, p point) (int, error) { return p.X + p.Y, nil }),
			cluster.Func[int, func()]("unsendable").Serve(func(context.Context, int) (func(), error) { return func() {}, nil }),
			stream.Serve(func(context.Context, *cluster.Child[int, string, int], int) (string, error) { return "", nil }))
		p := w.find(b, "math")
		for _, tt := range []struct {
			name string
			call func(ctx context.Context) error
			want error
			text string
		}{
			{"undeclared endpoint B-14", func(ctx context.Context) error {
				_, err := cluster.Func[int, int]("triple").Call(ctx, p, 1)
				return err
			}, cluster.ErrNoEndpoint, `declares "double", "echo", "make", "stream", "sum", "unsendable", not "triple"`},
			{"call of a task B-15", func(ctx context.Context) error {
				_, err := cluster.Func[int, int]("stream").Call(ctx, p, 1)
				return err
			}, cluster.ErrWrongKind, `"stream" is opened, not called`},
			{"open of a func B-15", func(ctx context.Context) error {
				_, err := cluster.Task[int, int, int, int, int]("double").Open(ctx, p, 1, nil)
				return err
			}, cluster.ErrWrongKind, `"double" is called, not opened`},
			{"wrong type B-17", func(ctx context.Context) error {
				_, err := cluster.Func[string, int]("double").Call(ctx, p, "one")
				return err
			}, &cluster.BadMessage{}, `bad argument for endpoint "double", declared int`},
			{"unknown field B-17", func(ctx context.Context) error {
				_, err := cluster.Func[map[string]int, int]("sum").Call(ctx, p, map[string]int{"X": 1, "Z": 2})
				return err
			}, &cluster.BadMessage{}, `bad argument for endpoint "sum", declared cluster_test.point`},
			{"wrong type of result", func(ctx context.Context) error {
				_, err := cluster.Func[int, string]("double").Call(ctx, p, 1)
				return err
			}, &cluster.BadMessage{}, `bad result for endpoint "double", declared string`},
			{"unencodable argument", func(ctx context.Context) error {
				_, err := cluster.Func[func(), int]("double").Call(ctx, p, func() {})
				return err
			}, &cluster.BadMessage{}, `bad argument for endpoint "double", declared func()`},
			{"unencodable result B-19", func(ctx context.Context) error {
				_, err := cluster.Func[int, int]("unsendable").Call(ctx, p, 1)
				return err
			}, &cluster.BadMessage{}, `bad result for endpoint "unsendable", declared func()`},
			{"oversize argument H-22", func(ctx context.Context) error {
				_, err := echo.Call(ctx, p, big)
				return err
			}, &cluster.TooLarge{}, `call "echo" on math@a: message of`},
			{"oversize argument of a program", func(ctx context.Context) error {
				_, err := cluster.Func[[]byte, int]("run:exec").Call(ctx, p, big)
				return err
			}, &cluster.TooLarge{}, `call "run" on math@a`},
			{"oversize result", func(ctx context.Context) error {
				_, err := cluster.Func[int, []byte]("make").Call(ctx, p, len(big))
				return err
			}, &cluster.TooLarge{}, `result of "make"`},
		} {
			err := tt.call(w.ctx())
			ok := errors.Is(err, tt.want)
			switch tt.want.(type) {
			case *cluster.BadMessage:
				ok = errors.As(err, new(*cluster.BadMessage))
			case *cluster.TooLarge:
				ok = errors.As(err, new(*cluster.TooLarge))
			}
			if !ok || !strings.Contains(err.Error(), tt.text) {
				w.Errorf("%s: error %v, want a %T with %q", tt.name, err, tt.want, tt.text)
			}
			stillServes(w, p)
		}
	})
}
