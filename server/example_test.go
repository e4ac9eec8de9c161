package server_test

import (
	"context"
	"fmt"
	"os"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/server"
)

const Greet = cluster.Func[string, string]("greet")

func greet(_ context.Context, name string) (string, error) { return "Hello, " + name + "!", nil }

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func ExampleStart() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "tandem")
	check(err)
	defer os.RemoveAll(dir)

	srv, err := server.Start(ctx, server.Config{Dir: dir, Listen: "127.0.0.1:0"})
	check(err)
	defer srv.Close()
	greeter, err := srv.Node().Spawn(ctx, "greeter", Greet.Serve(greet))
	check(err)
	run, err := Greet.Queue(ctx, greeter, "world", cluster.RunOptions{})
	check(err)
	fmt.Println(run.Wait(ctx))
	// Output: Hello, world! <nil>
}
