// Command busy is a Go service that keeps its own actor busy with calls and runs, of which some fail.
package main

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/service"
)

const bake = cluster.Func[int, int]("bake")

func main() {
	service.Main(cluster.FromEnv(), func(ctx context.Context, node *cluster.Node) error {
		var box cluster.Mailbox
		oven, err := node.Spawn(ctx, "oven", box.Serve(bake.Serve(func(_ context.Context, n int) (int, error) {
			if n%4 == 0 {
				return 0, errors.New("it has burnt")
			}
			return n, nil
		}))...)
		if err != nil {
			return err
		}
		service.Go(ctx, func(ctx context.Context) error {
			for n := 0; ctx.Err() == nil; n++ {
				_, _ = bake.Call(ctx, oven, n) // The metrics show what fails.
				_, _ = bake.Queue(ctx, oven, n, cluster.RunOptions{Delay: time.Second})
				time.Sleep(200 * time.Millisecond)
			}
			return nil
		})
		return nil
	})
}
