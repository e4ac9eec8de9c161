package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
)

func ExampleMiddleware() {
	ctx := context.Background()
	guard := func(ctx context.Context, call cluster.CallInfo, next func(context.Context) error) error {
		owner, _, _ := strings.Cut(call.Caller.Name, "/") // A client can choose the rest.
		if call.Endpoint == "reset" && owner != "admin" {
			return errors.New("only admin may reset")
		}
		err := next(ctx)
		fmt.Println(call.Caller.Name, "called", call.Actor.Name, call.Endpoint, err)
		return err
	}
	node, err := cluster.Start(ctx, cluster.Config{Name: "home", Middleware: []cluster.Middleware{guard}})
	check(err)
	defer node.Close()
	portal, err := node.Spawn(ctx, "greeter", Greet.Serve(func(_ context.Context, name string) (string, error) {
		return "Hello, " + name, nil
	}))
	check(err)
	_, err = Greet.Call(ctx, portal, "Ann")
	check(err)
	// Output: home called greeter greet <nil>
}
