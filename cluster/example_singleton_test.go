package cluster_test

import (
	"context"
	"fmt"
	"log"

	"github.com/tandem-actors/tandem/cluster"
)

// One node at a time hands out tickets. It saves each number before it answers.
func ExampleNode_Singleton_tickets() {
	const Next = cluster.Func[cluster.None, int]("next")
	var store memoryStore
	node, err := cluster.Start(context.Background(), cluster.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	compete := func(ctx context.Context) error {
		return node.Singleton(ctx, "tickets", func(ctx context.Context) error {
			fence, _ := cluster.Fence(ctx)
			last, err := store.Load(ctx, fence)
			if err != nil {
				return err
			}
			saving, fail := context.WithCancelCause(ctx)
			defer fail(nil)
			next := Next.Serve(func(context.Context, cluster.None) (int, error) {
				last++
				err := store.Save(saving, fence, last)
				if err != nil {
					fail(err) // Further saves fail, too, and the function returns.
				}
				return last, err
			})
			tickets, err := node.Spawn(ctx, "tickets", new(cluster.Mailbox).Serve(next)...)
			if err != nil {
				return err
			}
			return tickets.Wait(saving)
		})
	}
	err = node.Nursery(context.Background(), func(ctx context.Context, nursery *cluster.Nursery) error {
		defer nursery.Cancel(nil)
		nursery.Go(compete)
		fmt.Println(Next.Call(ctx, node.Named("tickets"), cluster.None{}))
		fmt.Println(Next.Call(ctx, node.Named("tickets"), cluster.None{}))
		return nil
	})
	fmt.Println(err)
	// Output:
	// 1 <nil>
	// 2 <nil>
	// <nil>
}
