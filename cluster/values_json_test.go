package cluster_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	encoded "github.com/tandem-actors/tandem/internal/codec/value"
)

type route struct {
	To   netip.Addr
	Load *big.Rat
}

const routeJSON = `{"To":"192.0.2.1","Load":"1/3"}`

func newRoute() route { return route{netip.MustParseAddr("192.0.2.1"), big.NewRat(1, 3)} }

// echoTask returns a task that sends everything back, and passes it to see first.
func echoTask[T any](see func(T)) cluster.Endpoint {
	return cluster.Task[T, T, T, T, T]("task").Serve(func(ctx context.Context, c *cluster.Child[T, T, T], arg T) (T, error) {
		see(arg)
		err := c.Started(ctx, arg)
		for v, bad := range c.All(ctx) {
			see(v)
			err = errors.Join(err, bad, c.Send(ctx, v))
		}
		return arg, err
	})
}

// echoBoth sends v to the endpoints "func" and "task" of p, and returns the four values that come back.
func echoBoth[T any](ctx context.Context, p *cluster.Portal, v T) (back []T, err error) {
	ret, err := cluster.Func[T, T]("func").Call(ctx, p, v)
	if err != nil {
		return nil, err
	}
	last, err := cluster.Task[T, T, T, T, T]("task").Open(ctx, p, v, func(ctx context.Context, c *cluster.Parent[T, T, T], first T) error {
		back = append(back, first)
		err := errors.Join(c.Send(ctx, v), c.CloseSend(ctx))
		for v, bad := range c.All(ctx) {
			back, err = append(back, v), errors.Join(err, bad)
		}
		return err
	})
	return append(back, ret, last), err
}

// A side that reads JSON, as the gateway and pools do, gets what encoding/json writes. That holds
// for the caller and for the endpoint, which runs once.
func TestValues_readersOfJSON(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		near, far := w.with(cluster.Config{Name: "near"}), w.with(cluster.Config{Name: "far"})
		for _, n := range []*cluster.Node{near, far} {
			var seen atomic.Int32
			see := func(v encoded.JSON) {
				seen.Add(1)
				if string(v) != routeJSON {
					w.Errorf("an endpoint that reads JSON got %s", v)
				}
			}
			w.spawn(n, "json-"+n.ID().Name, echoTask(see), cluster.Func[encoded.JSON, encoded.JSON]("func").Serve(func(_ context.Context, v encoded.JSON) (encoded.JSON, error) {
				see(v)
				return v, nil
			}))
			w.spawn(n, "go-"+n.ID().Name, echoTask(func(route) {}), cluster.Func[route, route]("func").Serve(func(_ context.Context, v route) (route, error) { return v, nil }))

			routes, err := echoBoth(w.ctx(), w.find(near, "json-"+n.ID().Name), newRoute())
			want := "[" + strings.Repeat(routeJSON+",", 3) + routeJSON + "]"
			if got, _ := json.Marshal(routes); string(got) != want || err != nil || seen.Load() != 3 {
				w.Errorf("a caller in Go got %s, %v, and the endpoints saw %d values", got, err, seen.Load())
			}
			texts, err := echoBoth(w.ctx(), w.find(near, "go-"+n.ID().Name), encoded.JSON(routeJSON))
			if got := fmt.Sprintf("%s", texts); got != strings.ReplaceAll(want, "},{", "} {") || err != nil {
				w.Errorf("a caller that reads JSON got %s, %v", got, err)
			}
		}
	})
}

// A value that the reader could not decode is refused, and the stream goes on.
func TestValues_interfaceWithMethods(t *testing.T) {
	t.Parallel()
	type item struct {
		N   int
		Err error
	}
	eachFabric(t, func(w *world) {
		p := w.spawn(w.with(cluster.Config{}), "echo", echoTask(func(item) {}))
		task := cluster.Task[item, item, item, item, item]("task")
		isNamed := func(err error) bool {
			bad, ok := errors.AsType[*cluster.BadMessage](err)
			return ok && strings.Contains(bad.Why, "Err has the type error, an interface with methods")
		}
		var read []int
		_, err := task.Open(w.ctx(), p, item{}, func(ctx context.Context, c *cluster.Parent[item, item, item], _ item) error {
			if err := c.Send(ctx, item{1, errors.New("no such file")}); !isNamed(err) {
				w.Errorf("Send = %v", err)
			}
			err := errors.Join(c.Send(ctx, item{N: 2}), c.CloseSend(ctx))
			for v, bad := range c.All(ctx) {
				read, err = append(read, v.N), errors.Join(err, bad)
			}
			return err
		})
		if err != nil || fmt.Sprint(read) != "[2]" {
			w.Errorf("the reader got %v, %v", read, err)
		}
		for _, bad := range []error{errors.New("no such file"), &sampleError{}} {
			if _, err := task.Open(w.ctx(), p, item{1, bad}, nil); !isNamed(err) {
				w.Errorf("Open with a %T = %v", bad, err)
			}
		}
	})
}

type secretError struct{ name string }

func (e *secretError) Error() string { return e.name + " is missing" }

// A registered error without exported fields keeps its type and its text.
func TestValues_errorWithUnexportedFields(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		cfg := cluster.Config{Errors: []fault.Registration{fault.Type[*secretError]("test.secret")}}
		fail := cluster.Func[cluster.None, cluster.None]("fail")
		w.spawn(w.with(cfg), "far", fail.Serve(func(context.Context, cluster.None) (cluster.None, error) { return cluster.None{}, &secretError{"key"} }))
		_, err := fail.Call(w.ctx(), w.find(w.with(cfg), "far"), cluster.None{})
		if _, ok := errors.AsType[*secretError](err); !ok || !strings.Contains(err.Error(), "key is missing") {
			w.Errorf("got %v", err)
		}
	})
}
