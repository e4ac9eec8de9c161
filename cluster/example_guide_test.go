package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
)

// The manual quotes the examples in this file.

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func ExampleNode_Find() {
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Name: "home"})
	check(err)
	defer node.Close()
	_, err = node.Spawn(ctx, "greeter")
	check(err)

	newest, err := node.Find(ctx, "greeter") // The newest live actor, as a *cluster.Portal.
	check(err)
	awaited, err := node.WaitFor(ctx, "greeter") // The same, but it waits until there is one.
	check(err)
	all, err := node.FindAll(ctx, "greeter") // A slice of all live actors.
	check(err)
	current := node.Named("greeter") // A portal that follows the name from one actor to its successor.
	changes, err := node.Watch(ctx, "greeter")
	check(err)
	for portal, isUp := range changes { // Each actor that is there, comes or goes.
		fmt.Println(portal.ID(), isUp)
		if isUp {
			break
		}
	}
	fmt.Println(newest, awaited, all, current.ID().Name)
	// Output:
	// greeter@home true
	// greeter@home greeter@home [greeter@home] greeter
}

func ExampleNode_QueryAll() {
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Name: "home"})
	check(err)
	defer node.Close()
	_, err = node.Spawn(ctx, "echo")
	check(err)

	portals, err := node.QueryAll(ctx, "echo")
	check(err)
	for _, portal := range portals {
		fmt.Println(portal.ID().Name, "runs on", portal.ID().Node.Name)
	}
	// Output: echo runs on home
}

func ExamplePortal_Refused() {
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{})
	check(err)
	defer node.Close()
	portal, err := node.Spawn(ctx, "greeter", Greet.Serve(func(context.Context, string) (string, error) {
		return "", cluster.ErrBusy
	}))
	check(err)

	if _, err := Greet.Call(ctx, portal, "Ann"); portal.Refused(err, cluster.ErrBusy) {
		fmt.Println("nothing ran, so it is safe to try again")
	}
	// Output: nothing ran, so it is safe to try again
}

func ExamplePortal_WithBuffer() {
	const Count = cluster.Task[int, cluster.None, cluster.None, int, string]("count")
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{})
	check(err)
	defer node.Close()
	count := func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, int], from int) (string, error) {
		err := c.Started(ctx, cluster.None{})
		for n := from; n > 0 && err == nil; n-- {
			err = c.Send(ctx, n)
		}
		return "liftoff", err
	}
	pad, err := node.Spawn(ctx, "pad", Count.Serve(count))
	check(err)

	latest := pad.WithBuffer(cluster.Buffer{Size: 8, Overrun: cluster.OverrunDrops}) // Or OverrunFails, or OverrunBlocks.
	_, err = Count.Open(ctx, latest, 100,
		func(ctx context.Context, c *cluster.Parent[cluster.None, int, string], _ cluster.None) error {
			for n, err := range c.All(ctx) {
				switch {
				case errors.As(err, new(*cluster.Lagged)): // The oldest values were dropped. Read on.
				case err != nil:
					return err
				case n <= 50:
					c.Cancel(ctx, errors.New("seen enough"))
					return nil
				}
			}
			return nil
		})
	fmt.Println(err)
	// Output: <nil>
}

func ExampleNode_CancelID() {
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Name: "home"})
	check(err)
	defer node.Close()
	greet := func(_ context.Context, name string) (string, error) { return "Hello, " + name + "!", nil }

	portal, err := node.Spawn(ctx, "greeter", Greet.Serve(greet).WithCancelGrace(time.Minute))
	check(err)
	portal = portal.WithCancelGrace(time.Minute)

	_, err = node.CancelID(ctx, portal.ID().UUID.String(), cluster.Kill(errors.New("it is stuck")))
	check(err)
	if c, ok := errors.AsType[*cluster.Canceled](portal.Wait(ctx)); ok {
		fmt.Println(c.Canceller, c.Reason())
	}
	// Output: home it is stuck
}

func ExampleCanceled() {
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{})
	check(err)
	defer node.Close()
	calling, stop := context.WithCancelCause(cluster.OnBehalfOf(ctx, "omar"))
	defer stop(nil)
	sleeper, err := node.Spawn(ctx, "sleeper", Sleep.Serve(func(ctx context.Context, _ cluster.None) (cluster.None, error) {
		stop(errors.New("pressed Stop"))
		<-ctx.Done()
		if c, ok := errors.AsType[*cluster.Canceled](context.Cause(ctx)); ok {
			fmt.Printf("stopped by %s: %s\n", c.Origin().Canceller.Name, c.Origin().Reason())
		}
		return cluster.None{}, context.Cause(ctx)
	}))
	check(err)
	_, err = Sleep.Call(calling, sleeper.WithCancelGrace(time.Minute), cluster.None{})
	fmt.Println(err)
	// Output:
	// stopped by go/omar: pressed Stop
	// pressed Stop
}

func ExampleNursery_WithRestart() {
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{})
	check(err)
	defer node.Close()
	greet := func(_ context.Context, name string) (string, error) { return "Hello, " + name + "!", nil }

	rules := cluster.Supervision{Strategy: cluster.OneForAll, Restarts: 10, Within: time.Minute}
	err = node.Supervise(ctx, rules, func(ctx context.Context, nursery *cluster.Nursery) error {
		greeter, err := nursery.Spawn(ctx, "greeter", Greet.Serve(greet))
		if err != nil {
			return err
		}
		nursery.WithRestart(cluster.Temporary).Go(func(ctx context.Context) error { // It is never restarted.
			fmt.Println(Greet.Call(ctx, greeter, "Ann"))
			nursery.Cancel(nil) // The greeter ends, and Supervise returns nil.
			return nil
		})
		return nil
	})
	fmt.Println(err)
	// Output:
	// Hello, Ann! <nil>
	// <nil>
}

// An entity that saves its state every minute, and when it ends.
func ExampleMailbox_Every() {
	const Add = cluster.Func[int, int]("add")
	prune := func(context.Context) error { return nil } // It would drop outdated state.
	save := func(context.Context) error {
		fmt.Println("saved")
		return nil
	}
	serve := func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
		var box cluster.Mailbox
		own.Go(func(ctx context.Context) error {
			if err := box.Do(ctx, prune); err != nil { // One turn.
				return err
			}
			return box.Every(ctx, time.Minute, save) // It returns when the actor ends or save fails.
		})
		if err := cluster.OnEnd(ctx, func(ctx context.Context, _ error) error { return save(ctx) }); err != nil {
			return nil, err
		}
		sum := 0
		return box.Serve(Add.Serve(func(_ context.Context, n int) (int, error) {
			sum += n
			return sum, nil
		})), nil
	}
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Kinds: []cluster.Kind{{Name: "counter", Serve: serve}}})
	check(err)
	defer node.Close()
	fmt.Println(Add.Call(ctx, node.Entity("counter", "visits"), 1))
	// Output:
	// 1 <nil>
	// saved
}

// An entity that follows a topic for as long as it lives.
func ExampleTopic_Subscribe_entity() {
	const (
		Prices = cluster.Topic[int]("prices")
		Last   = cluster.Func[cluster.None, int]("last")
	)
	serve := func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
		var box cluster.Mailbox
		var last int
		prices, done := Prices.Subscribe(ctx, own.Node(), "gold"), cluster.KeepAlive(ctx)
		own.Go(func(ctx context.Context) error {
			defer done()
			for price, err := range prices {
				if errors.As(err, new(*cluster.Lagged)) {
					continue
				} else if err != nil {
					return err // It matches ErrMoved when the node drains.
				}
				if err := box.Do(ctx, func(context.Context) error { last = price; return nil }); err != nil {
					return err
				}
			}
			return nil
		})
		return box.Serve(Last.Serve(func(context.Context, cluster.None) (int, error) { return last, nil })), nil
	}
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Kinds: []cluster.Kind{{Name: "alarm", Serve: serve}}})
	check(err)
	defer node.Close()
	var last int
	for last == 0 { // The first call starts the entity.
		last, err = Last.Call(ctx, node.Entity("alarm", "ann"), cluster.None{})
		check(err)
		check(Prices.Publish(ctx, node, "gold", 42))
	}
	fmt.Println(last, node.Drain(ctx))
	// Output: 42 <nil>
}

// An entity that stays until its own work is done, and then ends.
func ExampleKeepAlive() {
	isAnswered := make(chan struct{})
	upload := func(context.Context) error {
		<-isAnswered
		fmt.Println("uploaded")
		return nil
	}
	serve := func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
		done := cluster.KeepAlive(ctx) // The entity is not idle until done is called.
		own.Go(func(ctx context.Context) error {
			defer done()
			defer cluster.EndAfterTurn(ctx) // Running calls still get their answers.
			return upload(ctx)
		})
		return []cluster.Endpoint{Greet.Serve(func(context.Context, string) (string, error) { return "uploading", nil })}, nil
	}
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Kinds: []cluster.Kind{{Name: "file", Serve: serve}}})
	check(err)
	defer node.Close()
	file := node.Entity("file", "report")
	fmt.Println(Greet.Call(ctx, file, "Ann"))
	close(isAnswered)
	_ = file.Wait(ctx) // Its error is never nil.
	// Output:
	// uploading <nil>
	// uploaded
}

// A RangeError says that a number is above Max.
type RangeError struct{ Max int }

func (e *RangeError) Error() string { return fmt.Sprint("above ", e.Max) }

// A registered error keeps its type and fields on another node.
func ExampleConfig_errors() {
	ctx := context.Background()
	cfg := cluster.Config{Errors: []fault.Registration{fault.Type[*RangeError]("countdown.range")}}
	one, err := cluster.Start(ctx, cfg)
	check(err)
	defer one.Close()
	cfg.Peer = one
	two, err := cluster.Start(ctx, cfg)
	check(err)
	defer two.Close()
	_, err = one.Spawn(ctx, "greeter", Greet.Serve(func(context.Context, string) (string, error) {
		return "", &RangeError{Max: 1000}
	}))
	check(err)

	_, err = Greet.Call(ctx, two.Named("greeter"), "Ann")
	if e, ok := errors.AsType[*RangeError](err); ok {
		fmt.Println(e.Max)
	}
	// Output: 1000
}

func ExampleNode_Drain() {
	node, err := cluster.Start(context.Background(), cluster.Config{})
	check(err)

	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	err = errors.Join(node.Drain(ctx), node.Close()) // Close cancels the work that is left.
	fmt.Println(err)
	// Output: <nil>
}
