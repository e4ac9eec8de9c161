// Command service is the program of a user in TestLongService. It must compile with release 0.6.0 and with this source.
// Its argument is the name of its actor.
package main

import (
	"context"
	"os"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/service"
)

const (
	greet = cluster.Func[string, string]("greet")
	// forward queues a run of greet at the actor that its argument names, and returns the result of that run.
	forward = cluster.Func[string, string]("forward")
)

func main() {
	name := os.Args[1]
	service.Main(cluster.FromEnv(), func(ctx context.Context, node *cluster.Node) error {
		_, err := node.Spawn(ctx, name,
			greet.Serve(func(_ context.Context, who string) (string, error) { return name + " greets " + who, nil }),
			forward.Serve(func(ctx context.Context, to string) (string, error) {
				run, err := greet.Queue(ctx, node.Named(to), name, cluster.RunOptions{})
				if err != nil {
					return "", err
				}
				return run.Wait(ctx)
			}),
		)
		return err
	})
}
