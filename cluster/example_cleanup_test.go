package cluster_test

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/worker"
)

// Two handlers whose file is removed even if they are canceled.
func ExampleFunc_Queue_cleanup() {
	const Remove = cluster.Func[string, cluster.None]("remove")
	var files *cluster.Portal
	var convert func(ctx context.Context, path string) error

	_ = func(ctx context.Context, path string) error {
		err := convert(ctx, path)
		_, queueErr := Remove.Queue(context.Background(), files, path, cluster.RunOptions{})
		return errors.Join(err, queueErr)
	}

	_ = func(ctx context.Context, path string) error {
		id := worker.InfoOf(ctx).ID
		afterwards := cluster.RunOptions{After: []string{id}, AfterAny: true, Unique: "remove/" + id}
		if _, err := Remove.Queue(context.Background(), files, path, afterwards); err != nil {
			return err
		}
		return convert(ctx, path)
	}
}
