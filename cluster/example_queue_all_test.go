package cluster_test

import (
	"context"
	"errors"
	"log"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// This program needs a server, and an actor "counter" with the endpoint "count".
func ExampleFunc_QueueAll() {
	const Count = cluster.Func[string, int]("count")
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Join: "https://tandem.example.com"})
	if err != nil {
		log.Fatal(err)
	}
	counter, texts := node.Named("counter"), []string{"one", "one two", "one two three"}

	runs := make([]cluster.NewRun[string], len(texts))
	for i, text := range texts {
		runs[i] = cluster.NewRun[string]{Arg: text}
	}
	queued, err := Count.QueueAll(ctx, counter, runs)
	for errors.Is(err, cluster.ErrUnreachable) && ctx.Err() == nil {
		time.Sleep(time.Second)
		queued, err = Count.QueueAll(ctx, counter, runs) // The same slice, so no run is queued twice.
	}
	if failed, ok := errors.AsType[*cluster.QueueAllError](err); ok {
		for i, err := range failed.Errs {
			if err != nil {
				log.Printf("text %d: %v", i, err)
			}
		}
	}

	if queued[0] != nil {
		log.Print(queued[0].Wait(ctx))
	}
	if err := node.Close(); err != nil {
		log.Fatal(err)
	}
}
