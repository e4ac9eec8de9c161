package cluster_test

import (
	"context"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
)

func ExampleFunc_Send() {
	const Add = cluster.Func[int, int]("add")
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{})
	check(err)
	defer node.Close()
	total := 0
	counter, err := node.Spawn(ctx, "counter", new(cluster.Mailbox).Serve(Add.Serve(func(_ context.Context, n int) (int, error) {
		total += n
		return total, nil
	}))...)
	check(err)

	for range 1000 {
		check(Add.Send(ctx, counter, 1)) // It does not wait for the endpoint.
	}
	fmt.Println(Add.Call(ctx, counter, 0)) // The call runs after all of them.
	// Output: 1000 <nil>
}
