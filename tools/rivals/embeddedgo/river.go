//go:build ignore

package main

import (
	"context"
	"log"
	"log/slog"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

func (echo) Kind() string { return "echo" }

// A system is a client of River that also works. $COOLDOWN and $CONNECTIONS tune it.
type system struct{ client *river.Client[pgx.Tx] }

func start(ctx context.Context, url string, handle func(echo) int) *system {
	driver := riverpgxv5.New(must(pgxpool.New(ctx, url+"&pool_max_conns="+os.Getenv("CONNECTIONS"))))
	must(must(rivermigrate.New(driver, nil)).Migrate(ctx, rivermigrate.DirectionUp, nil))
	cooldown := must(time.ParseDuration(os.Getenv("COOLDOWN")))
	cfg := &river.Config{
		FetchCooldown: cooldown, FetchPollInterval: max(20*time.Millisecond, cooldown), Logger: slog.Default(),
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: atOnce}}, Workers: river.NewWorkers(),
	}
	river.AddWorker(cfg.Workers, river.WorkFunc(func(ctx context.Context, job *river.Job[echo]) error {
		return river.RecordOutput(ctx, handle(job.Args))
	}))
	client := must(river.NewClient(driver, cfg))
	must(0, client.Start(ctx))
	return &system{client}
}

func (s *system) queue(ctx context.Context, e echo) { must(s.client.Insert(ctx, e, nil)) }

func (s *system) queueAll(ctx context.Context, jobs []echo) {
	params := make([]river.InsertManyParams, len(jobs))
	for i, e := range jobs {
		params[i].Args = e
	}
	must(s.client.InsertManyFast(ctx, params))
}

func (*system) call(context.Context, echo) { log.Fatal("River cannot wait for a result") }

// storeEnds stops the workers, which stores the last ends at once instead of up to 250 ms later.
func (s *system) storeEnds(ctx context.Context) { must(0, s.client.Stop(ctx)) }
