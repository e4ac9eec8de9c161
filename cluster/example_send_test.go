package cluster_test

import (
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

func ExampleFunc_Send() {
	const Add = cluster.Func[int, int]("add")
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{})
	check(err)
	defer node.Close()
	total := 0
	counter, err := node.Spawn(ctx, "counter", new(cluster.Mailbox).Serve(Add.Serve(func(_ context.Context, n int) (int, error) {
		total += n
		return total, nil
	}))...)
	check(err)

	for range 1000 {
		check(Add.Send(ctx, counter, 1)) // It does not wait for the endpoint.
	}
	fmt.Println(Add.Call(ctx, counter, 0)) // The call runs after all of them.
	// Output: 1000 <nil>
}

// Each user's messages have their own sender, so they hold up no call of the node.
func ExampleFunc_Send_fromHandlers() {
	const Mail, Post = cluster.Func[string, cluster.None]("mail"), cluster.Func[string, cluster.None]("post")
	const Status = cluster.Func[cluster.None, string]("status")
	outbox := cluster.Kind{Name: "outbox", Allow: cluster.AllowAll}
	outbox.Serve = func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
		return []cluster.Endpoint{Post.Serve(func(ctx context.Context, text string) (cluster.None, error) {
			return cluster.None{}, Mail.Send(ctx, own.Node().Named("mailer"), text) // The sender is this entity.
		})}, nil
	}
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	defer stop()
	node, err := cluster.Start(ctx, cluster.Config{Kinds: []cluster.Kind{outbox}})
	check(err)
	defer node.Close()
	answered := make(chan struct{}) // No mail ends before the call has its answer.
	_, err = node.Spawn(ctx, "mailer",
		Status.Serve(func(context.Context, cluster.None) (string, error) { return "ready", nil }),
		Mail.Serve(func(_ context.Context, text string) (cluster.None, error) {
			<-answered
			fmt.Println(text)
			return cluster.None{}, nil
		}))
	check(err)

	const user = "ann"
	for _, text := range []string{"first", "second", "third"} {
		_, err = Post.Call(ctx, node.Entity("outbox", user), text) // It does not wait for the mailer.
		check(err)
	}
	fmt.Println(Status.Call(ctx, node.Named("mailer"), cluster.None{}))
	close(answered)
	check(node.Drain(ctx))
	// Output:
	// ready <nil>
	// first
	// second
	// third
}
