package cluster_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
)

// A room for each key, which keeps what was said in it.
func ExampleNode_Entity() {
	const Say = cluster.Func[string, string]("say")
	room := cluster.Kind{
		Name:  "room",
		Idle:  10 * time.Minute,
		Allow: func(identity.ActorID) bool { return true }, // Who may start rooms on this node.
		Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
			var box cluster.Mailbox
			var said []string
			return box.Serve(Say.Serve(func(ctx context.Context, text string) (string, error) {
				said = append(said, text)
				return fmt.Sprint(cluster.Key(ctx), " ", said), nil
			})), nil
		},
	}
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Kinds: []cluster.Kind{room}})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	fmt.Println(Say.Call(ctx, node.Entity("room", "lobby"), "hi"))
	fmt.Println(Say.Call(ctx, node.Entity("room", "café"), "salut"))
	fmt.Println(Say.Call(ctx, node.Entity("room", "lobby"), "bye"))
	// Output:
	// lobby [hi] <nil>
	// café [salut] <nil>
	// lobby [hi bye] <nil>
}
