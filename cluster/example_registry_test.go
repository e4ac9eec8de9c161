package cluster_test

import (
	"context"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
)

func ExampleNode_Actors() {
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Name: "ann"})
	check(err)
	defer node.Close()
	_, err = node.Spawn(ctx, "greeter", Greet.Serve(func(_ context.Context, name string) (string, error) { return "Hello, " + name, nil }))
	check(err)

	nodes, err := node.Nodes(ctx)
	check(err)
	for _, n := range nodes {
		actors, err := node.Actors(ctx, cluster.ActorFilter{Node: n.ID.Name}) // Or by Name, or by Kind.
		check(err)
		fmt.Println(n.ID.Name, n.State, len(actors))
	}
	// Output: ann up 1
}

func ExampleNode_WatchNodes() {
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Name: "ann"})
	check(err)
	defer node.Close()

	for n, err := range node.WatchNodes(ctx) { // Likewise node.WatchActors(ctx, filter).
		check(err)
		fmt.Println(n.ID.Name, n.State, n.Reason)
		if n.ID.Name == "ann" {
			break
		}
	}
	// Output: ann up
}
