// Peers runs two actors, each in a process of its own. The program reads a stream from
// the first actor, until the second one cancels that actor.
//
//	go run ./cmd/tandem local    # prints what to export in another terminal
//	go run ./examples/peers
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/tandem-actors/tandem/cluster"
)

type none = cluster.None

const (
	// Tick sends a number of ticks, and then waits.
	Tick = cluster.Task[int, none, none, int, none]("tick")
	// Stop cancels the actor of a name.
	Stop = cluster.Func[string, none]("stop")
)

var clockKind = cluster.Kind{Name: "clock", Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
	return []cluster.Endpoint{Tick.Serve(tick)}, nil
}}

func tick(ctx context.Context, c *cluster.Child[none, none, int], ticks int) (none, error) {
	if err := c.Started(ctx, none{}); err != nil {
		return none{}, err
	}
	for n := range ticks {
		if err := c.Send(ctx, n+1); err != nil {
			return none{}, err
		}
	}
	<-ctx.Done()
	return none{}, context.Cause(ctx)
}

var guardKind = cluster.Kind{Name: "guard", Serve: func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
	return []cluster.Endpoint{Stop.Serve(func(ctx context.Context, name string) (none, error) {
		portal, err := own.Node().Find(ctx, name) // own is this actor's nursery.
		if err != nil {
			return none{}, err
		}
		return none{}, portal.Cancel(ctx, errors.New("time is up"))
	})}, nil
}}

func main() {
	// In a child process, RunChild runs the actor and exits. In the parent, it returns at once.
	cluster.RunChild(cluster.Config{Kinds: []cluster.Kind{clockKind, guardKind}})
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Join: os.Getenv("TANDEM_CLUSTER"), Keys: os.Getenv("TANDEM_KEYS")})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	err = node.Nursery(ctx, run) // Both processes have ended when it returns.
	if c, ok := errors.AsType[*cluster.Canceled](err); ok {
		fmt.Printf("canceled by %s: %s\n", c.Origin().Canceller.Name, c.Origin().Reason())
	} else {
		log.Print(err)
	}
}

func run(ctx context.Context, nursery *cluster.Nursery) error {
	clock, err := nursery.Start(ctx, "clock", clockKind, cluster.Place{Process: true})
	if err != nil {
		return err
	}
	guard, err := nursery.Start(ctx, "guard", guardKind, cluster.Place{Process: true})
	if err != nil {
		return err
	}
	_, err = Tick.Open(ctx, clock, 3, func(ctx context.Context, c *cluster.Parent[none, int, none], _ none) error {
		for n, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			fmt.Println("tick", n)
			if n == 3 {
				if _, err := Stop.Call(ctx, guard, "clock"); err != nil {
					return err
				}
			}
		}
		return nil
	})
	return err
}
