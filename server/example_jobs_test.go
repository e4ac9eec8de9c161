package server_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/server"
	"github.com/tandem-actors/tandem/worker"
)

// MailArgs needs no method Kind.
type MailArgs struct {
	To string `json:"to"`
}

// Each kind of job has a name, an argument and a result.
const (
	Mail    = cluster.Func[MailArgs, cluster.None]("mail")
	Reindex = cluster.Func[int, cluster.None]("reindex")
	Cleanup = cluster.Func[cluster.None, cluster.None]("cleanup")
)

func mail(ctx context.Context, args MailArgs) (cluster.None, error) {
	attempt := worker.JobOf(ctx).Attempt
	if attempt == 1 {
		return cluster.None{}, errors.New("the mail server is busy")
	}
	fmt.Println("mailed", args.To, "in attempt", attempt)
	return cluster.None{}, nil
}

func reindex(_ context.Context, shop int) (cluster.None, error) {
	fmt.Println("reindexed shop", shop)
	return cluster.None{}, nil
}

func cleanup(context.Context, cluster.None) (cluster.None, error) {
	fmt.Println("cleaned up")
	return cluster.None{}, nil
}

func startJobs(ctx context.Context, node *cluster.Node) error {
	// As in River, an attempt may take a minute, and every kind of failure is retried.
	defaults := cluster.RunOptions{AtLeastOnce: true, Timeout: time.Minute, RetryOn: "error,timeout,drained,lost"}
	hourly := cluster.Schedule{Cron: "@every 1h", Options: cluster.RunOptions{Unique: "cleanup"}}
	_, err := node.Spawn(ctx, "jobs", cluster.ShareLimit(10, // One queue with MaxWorkers: 10.
		Mail.Serve(mail).WithDefaults(defaults),
		Reindex.Serve(reindex).WithDefaults(defaults),
		Cleanup.Serve(cleanup).WithDefaults(defaults).WithSchedule(hourly),
	)...)
	if err != nil {
		return err
	}

	jobs := node.Named("jobs") // Pass it to your HTTP handlers, in place of River's client.
	if _, err := Mail.Queue(ctx, jobs, MailArgs{To: "ann"}, cluster.RunOptions{}); err != nil {
		return err
	}
	for range 2 { // The second call returns the run of the first.
		once := cluster.RunOptions{Unique: "reindex/7", Delay: 5 * time.Second}
		if _, err := Reindex.Queue(ctx, jobs, 7, once); err != nil {
			return err
		}
	}
	_, err = Cleanup.Queue(ctx, jobs, cluster.None{}, hourly.Options) // In place of RunOnStart.
	return err
}

func Example_jobs() {
	server.Main(server.FromEnv(), startJobs)
}
