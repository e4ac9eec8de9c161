package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// A device that raises an alarm when its reports stop.
func ExampleMailbox_After() {
	const Report = cluster.Func[float64, cluster.None]("report")
	const timeout = 50 * time.Millisecond
	alarms := make(chan string, 2)
	alarm := func(ctx context.Context) error {
		alarms <- cluster.Key(ctx) + " is silent"
		return nil
	}
	serve := func(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
		var box cluster.Mailbox
		silence := box.After(ctx, timeout, alarm)
		return box.Serve(Report.Serve(func(context.Context, float64) (cluster.None, error) {
			silence.Reset(timeout) // Or silence.Stop().
			return cluster.None{}, nil
		})), nil
	}
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Kinds: []cluster.Kind{{Name: "device", Serve: serve}}})
	check(err)
	defer node.Close()
	_, err = Report.Call(ctx, node.Entity("device", "boiler"), 21.5)
	check(err)
	fmt.Println(<-alarms)
	// Output: boiler is silent
}

// A counter that saves its sum before it moves.
func ExampleOnEnd() {
	const Add = cluster.Func[int, int]("add")
	var store memoryStore
	serve := func(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
		fence, _ := cluster.Fence(ctx)
		sum, err := store.Load(ctx, fence)
		if err != nil {
			return nil, err
		}
		err = cluster.OnEnd(ctx, func(ctx context.Context, reason error) error {
			fmt.Println("moves:", errors.Is(reason, cluster.ErrMoved))
			return store.Save(ctx, fence, sum)
		})
		return new(cluster.Mailbox).Serve(Add.Serve(func(_ context.Context, n int) (int, error) {
			sum += n
			return sum, nil
		})), err
	}
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Kinds: []cluster.Kind{{Name: "counter", Serve: serve}}})
	check(err)
	defer node.Close()
	_, err = Add.Call(ctx, node.Entity("counter", "visits"), 7)
	check(err)
	check(node.Drain(ctx))
	fmt.Println("saved", store.value)
	// Output:
	// moves: true
	// saved 7
}

// An endless task that does not hold up a drain.
func ExampleDraining() {
	type none = cluster.None
	const Follow = cluster.Task[none, none, none, none, none]("follow")
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{})
	check(err)
	defer node.Close()
	feed, err := node.Spawn(ctx, "feed", Follow.Serve(func(ctx context.Context, c *cluster.Child[none, none, none], _ none) (none, error) {
		if err := c.Started(ctx, none{}); err != nil {
			return none{}, err
		}
		select {
		case <-cluster.Draining(ctx):
			return none{}, cluster.ErrMoved
		case <-ctx.Done():
			return none{}, context.Cause(ctx)
		}
	}))
	check(err)
	_, err = Follow.Open(ctx, feed, none{}, func(context.Context, *cluster.Parent[none, none, none], none) error {
		return node.Drain(ctx)
	})
	fmt.Println(errors.Is(err, cluster.ErrMoved))
	// Output: true
}
