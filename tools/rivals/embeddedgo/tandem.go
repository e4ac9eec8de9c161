//go:build ignore

package main

import (
	"context"
	"log"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/server"
)

const echoFunc = cluster.Func[echo, int]("echo")

// A system is an embedded server with its defaults, and an actor on its node.
type system struct{ portal *cluster.Portal }

func start(ctx context.Context, url string, handle func(echo) int) *system {
	srv := must(server.Start(ctx, server.Config{Dir: "state", Listen: "127.0.0.1:0", Database: url}))
	endpoint := echoFunc.Serve(func(_ context.Context, e echo) (int, error) { return handle(e), nil })
	return &system{must(srv.Node().Spawn(ctx, "echo", endpoint.WithLimit(atOnce)))}
}

func (s *system) queue(ctx context.Context, e echo) *cluster.Run[int] {
	return must(echoFunc.Queue(ctx, s.portal, e, cluster.RunOptions{}))
}

func (s *system) queueAll(ctx context.Context, jobs []echo) {
	runs := make([]cluster.NewRun[echo], len(jobs))
	for i, e := range jobs {
		runs[i].Arg = e
	}
	must(echoFunc.QueueAll(ctx, s.portal, runs))
}

func (s *system) call(ctx context.Context, e echo) {
	if got := must(s.queue(ctx, e).Wait(ctx)); got != e.Arg {
		log.Fatalf("a run has returned %d instead of %d", got, e.Arg)
	}
}

// storeEnds waits for one more run, whose end the node reports after the others.
func (s *system) storeEnds(ctx context.Context) { s.call(ctx, echo{}) }
