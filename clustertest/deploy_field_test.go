package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/codec/value"
)

// These are the versions of an argument and a result. The last is that of docs/new-code.md.
type (
	plainOrder struct {
		ID string `json:"id"`
	}
	untaggedOrder struct {
		ID     string `json:"id"`
		Coupon string `json:"coupon"`
		Paid   time.Time
	}
	taggedOrder struct {
		ID     string `json:"id"`
		Coupon string `json:"coupon,omitzero"`
	}
)

// A version is a program that serves and sends one type of order.
type version interface {
	// start starts a node with the actor "orders" and the kind "order".
	start(t *testing.T, c *clustertest.Cluster, name string) *cluster.Node
	// store leaves runs and a schedule, and returns a function that has the code that is up by then do them.
	store(t *testing.T, web *cluster.Node, name string) (finish func())
	// call calls the code that is up.
	call(t *testing.T, web *cluster.Node) error
}

type versionOf[T comparable] struct{ order T }

const orderDelay = 20 * time.Second

func (versionOf[T]) endpoint() cluster.Func[T, T] { return "close" }

func (v versionOf[T]) start(t *testing.T, c *clustertest.Cluster, name string) *cluster.Node {
	echo := v.endpoint().Serve(func(_ context.Context, order T) (T, error) { return order, nil })
	n := c.Start(cluster.Config{Name: name, Kinds: []cluster.Kind{{
		Name:  "order",
		Allow: func(identity.ActorID) bool { return true },
		Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
			return []cluster.Endpoint{echo}, nil
		},
	}}})
	must.Get(n.Spawn(t.Context(), "orders", echo))
	return n
}

func (v versionOf[T]) store(t *testing.T, web *cluster.Node, name string) func() {
	ctx := t.Context()
	f, orders := v.endpoint(), web.Named("orders")
	later := cluster.RunOptions{Delay: orderDelay}
	run := must.Get(f.Queue(ctx, orders, v.order, later))
	reminder := must.Get(f.Queue(ctx, web.Entity("order", name), v.order, later))
	if err := f.Schedule(ctx, orders, name, v.order, cluster.Schedule{Cron: "@yearly"}); err != nil {
		t.Fatal(err)
	}
	return func() {
		tick := must.Get(f.RunSchedule(ctx, orders, name))
		for what, run := range map[string]*cluster.Run[T]{"run": run, "reminder": reminder, "tick": tick} {
			if got, err := run.Wait(ctx); got != v.order || err != nil {
				t.Errorf("the %s of %s returns %+v, %v", what, name, got, err)
			}
		}
	}
}

func (v versionOf[T]) call(t *testing.T, web *cluster.Node) error {
	_, err := v.endpoint().Call(t.Context(), web.Named("orders"), v.order)
	return err
}

func TestDeploy_addsAndRemovesAField(t *testing.T) {
	t.Parallel()
	without := versionOf[plainOrder]{plainOrder{"7"}}
	unset := versionOf[taggedOrder]{taggedOrder{ID: "7"}}
	set := versionOf[taggedOrder]{taggedOrder{"7", "spring"}}
	untagged := versionOf[untaggedOrder]{untaggedOrder{ID: "7"}}
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		web := c.Node("web")
		var before version = without
		node := before.start(t, c, "v")
		// The way back removes the field, and is also a rollback of each step. At the end, a field lacks the tag.
		for i, next := range []version{unset, set, unset, without, untagged, without} {
			name := fmt.Sprint("v", i)
			finish := before.store(t, web, name)
			if err := next.call(t, web); err != nil {
				t.Errorf("%s calls the code before it: %v", name, err)
			}
			if err := node.Close(); err != nil {
				t.Fatal(err)
			}
			node = next.start(t, c, name)
			finish()
			if err := before.call(t, web); err != nil {
				t.Errorf("%s is called by the code before it: %v", name, err)
			}
			before = next
		}
		if err := set.call(t, web); !errors.As(err, new(*cluster.BadMessage)) || !strings.Contains(err.Error(), "coupon") {
			t.Errorf("a field that is set gets %v, want an error that names it", err)
		}
	})
}

// Release 0.6.0 refuses each unknown field, so the tag of the manual must leave it out of calls and of stored runs.
func TestDeploy_omitzeroHidesAFieldInBothFormats(t *testing.T) {
	t.Parallel()
	for _, encode := range []func(any) ([]byte, error){value.Encode, value.EncodeJSON} {
		if got, want := must.Get(encode(taggedOrder{ID: "7"})), must.Get(encode(plainOrder{"7"})); string(got) != string(want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
