package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/worker"
)

// The endpoints of the actor scans.
const (
	Ingest   = cluster.Func[[]string, cluster.None]("ingest") // queues a run for each page
	Read     = cluster.Func[string, int]("read")              // counts the words of a page
	SelfTest = cluster.Func[cluster.None, int]("self-test")   // reads a sample each night
)

// wordTime stands in for the work of recognizing a word.
const wordTime = 100 * time.Millisecond

// spawn lets node work on scans.
func spawn(ctx context.Context, node *cluster.Node) error {
	// These jobs are retried after an error. A short lease has them repeated soon after a machine vanishes.
	retried := cluster.RunOptions{Retries: 10, LostAfter: 10 * time.Second}
	_, err := node.Spawn(ctx, "scans",
		Ingest.Serve(ingester{node.Named("scans")}.ingest).WithDefaults(retried),
		Read.Serve(read).WithDefaults(retried).WithLimit(2),
		SelfTest.Serve(selfTest).WithRetries(3).WithSchedule(cluster.Schedule{Cron: "0 3 * * *"}),
	)
	return err
}

type ingester struct{ scans *cluster.Portal }

func (in ingester) ingest(ctx context.Context, pages []string) (cluster.None, error) {
	for i, text := range pages {
		label := fmt.Sprint("page ", i+1)
		key := fmt.Sprint(worker.InfoOf(ctx).ID, "/", i) // A retry of this run queues no page twice.
		if _, err := Read.Queue(ctx, in.scans, text, cluster.RunOptions{Label: label, IdempotencyKey: key}); err != nil {
			return cluster.None{}, err
		}
	}
	return cluster.None{}, nil
}

// read stands in for text recognition. The word "smudge" fails once, and "torn" for good.
func read(ctx context.Context, text string) (int, error) {
	id, attempt := worker.InfoOf(ctx).ID, worker.JobOf(ctx).Attempt
	fmt.Println("reading", id, "attempt", attempt)
	words := strings.Fields(text)
	for i, word := range words {
		switch {
		case word == "torn":
			return 0, worker.NoRetry(errors.New("the page is torn"))
		case word == "smudge" && attempt == 1:
			return 0, worker.Retry(errors.New("the page is smudged"), time.Second)
		}
		select {
		case <-time.After(wordTime):
			worker.Report(ctx, worker.Progress{Done: int64(i + 1), Total: int64(len(words))})
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
	fmt.Println("finished", id)
	return len(words), nil
}

func selfTest(ctx context.Context, _ cluster.None) (int, error) {
	return read(ctx, "a sample with a smudge")
}
