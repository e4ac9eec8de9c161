package echo_test

import (
	"context"
	"fmt"
	"log"

	"github.com/tandem-actors/tandem/builtin/echo"
	"github.com/tandem-actors/tandem/cluster"
)

func Example() {
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{}) // Set Join to use a running cluster.
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	if _, err := node.Spawn(ctx, echo.Name, echo.Endpoint()); err != nil {
		log.Fatal(err)
	}

	// Any node of the cluster can now find the actor and call it.
	actor, err := node.Find(ctx, echo.Name)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(echo.Call.Call(ctx, actor, "hello"))
	// Output: hello <nil>
}
