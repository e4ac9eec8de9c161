package cluster_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// A run for an entity is a reminder. This example needs a cluster in which a node has the kind cart.
func ExampleFunc_Queue_reminder() {
	const Expire = cluster.Func[cluster.None, cluster.None]("expire")
	ctx, key := context.Background(), "alice"
	node, err := cluster.Start(ctx, cluster.FromEnv())
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	run, err := Expire.Queue(ctx, node.Entity("cart", key), cluster.None{}, cluster.RunOptions{
		Delay: 24 * time.Hour, Group: "cart/expire/" + key, Replace: true,
	})
	if err != nil {
		log.Print(err)
		return
	}
	fmt.Println(run.ID())
}
