package cluster_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
)

func ExampleTopic() {
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{})
	check(err)
	defer node.Close()

	const Lines = cluster.Topic[string]("lines")
	lines := Lines.Subscribe(ctx, node, "lobby") // It gets all that is published from here on.
	check(Lines.Publish(ctx, node, "lobby", "hello"))
	check(Lines.Publish(ctx, node, "lobby", "bye"))
	for line, err := range lines {
		if gap, ok := errors.AsType[*cluster.Lagged](err); ok {
			fmt.Println("missed", gap.Missed) // Zero if the number is unknown.
			continue
		}
		check(err)
		fmt.Println(line)
		if line == "bye" {
			break
		}
	}
	// Output:
	// hello
	// bye
}
