// Command river-rival is the worker and the client of River for on_river.py.
//
//	river-rival work URL COOLDOWN N    sets up the database, and runs N jobs at once
//	river-rival queue URL COOLDOWN     inserts a job for each byte that arrives at the port 7000, and then returns that byte
//
// It is a module of its own, so that Tandem does not depend on River.
package main

import (
	"context"
	"log"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

type echo struct {
	Arg int `json:"arg"`
}

func (echo) Kind() string { return "echo" }

func main() {
	ctx := context.Background()
	driver := riverpgxv5.New(must(pgxpool.New(ctx, os.Args[2])))
	// A client that only inserts needs the cooldown, too: it limits how often that tells the workers.
	cfg := &river.Config{FetchCooldown: must(time.ParseDuration(os.Args[3])), FetchPollInterval: 20 * time.Millisecond}
	if os.Args[1] == "queue" {
		client := must(river.NewClient(driver, cfg))
		serve(func() { must(client.Insert(ctx, echo{}, nil)) })
	}
	must(must(rivermigrate.New(driver, nil)).Migrate(ctx, rivermigrate.DirectionUp, nil))
	cfg.Queues = map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: must(strconv.Atoi(os.Args[4]))}}
	cfg.Workers = river.NewWorkers()
	river.AddWorker(cfg.Workers, river.WorkFunc(func(ctx context.Context, job *river.Job[echo]) error {
		return river.RecordOutput(ctx, job.Args.Arg)
	}))
	client := must(river.NewClient(driver, cfg))
	if err := client.Start(ctx); err != nil {
		log.Fatal(err)
	}
	<-client.Stopped()
}

// serve calls queue for each byte that arrives, and then sends the byte back. It never returns.
func serve(queue func()) {
	l := must(net.Listen("tcp", "127.0.0.1:7000"))
	for {
		conn := must(l.Accept())
		go func() {
			for b := []byte{0}; ; must(conn.Write(b)) {
				if _, err := conn.Read(b); err != nil {
					return
				}
				queue()
			}
		}()
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
