package cluster_test

import (
	"context"
	"fmt"
	"log"

	"github.com/tandem-actors/tandem/cluster"
)

func ExampleShareLimit() {
	const (
		Mail   = cluster.Func[string, cluster.None]("mail")
		Resize = cluster.Func[string, cluster.None]("resize")
	)
	mail := func(context.Context, string) (cluster.None, error) { return cluster.None{}, nil }
	resize := func(context.Context, string) (cluster.None, error) { return cluster.None{}, nil }
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	jobs, err := node.Spawn(ctx, "jobs", cluster.ShareLimit(10,
		Mail.Serve(mail),
		Resize.Serve(resize),
	)...)
	if err != nil {
		log.Print(err)
		return
	}
	fmt.Println(jobs.ID().Name)
	// Output: jobs
}
