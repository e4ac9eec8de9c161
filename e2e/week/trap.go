//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/worker"
)

const (
	printOut = cluster.Func[printJob, cluster.None]("print")
	show     = cluster.Func[cluster.None, cluster.None]("show")
)

// A trap keeps one attempt at work until something interrupts it. So the trial knows that its next fault hits a job.
// Further attempts, and further runs with the same trap, do their ordinary work.
type trap struct {
	Name   string `json:"name"`    // Empty if there is no trap.
	On     string `json:"on"`      // If set, it catches only in this process.
	Callee string `json:"callee"`  // If set, it catches only in other processes, and waits for a call to this one.
	IsDeaf bool   `json:"is_deaf"` // The attempt ignores its cancel, and goes on until the trial removes the trap's file.
}

func (t trap) catches() bool {
	isElsewhere := t.On != "" && t.On != process
	if t.Name == "" || isElsewhere || t.Callee == process {
		return false
	}
	return os.Mkdir(lockFile(t.Name), 0o700) == nil
}

func (t trap) hold(ctx context.Context, node *cluster.Node) (outcome string, _ error) {
	run := worker.InfoOf(ctx).ID
	if t.Callee != "" {
		_, err := printOut.Call(ctx, node.Named(printerOf(t.Callee)), printJob{run, t.Name})
		if ctx.Err() != nil {
			return "canceled", context.Cause(ctx)
		}
		return "unanswered", fmt.Errorf("print the letter: %w", err)
	}
	record("trapped", t.Name+"/"+run, 0)
	<-ctx.Done()
	if !t.IsDeaf {
		return "canceled", context.Cause(ctx)
	}
	record("deaf", run, 0)
	for ; ; time.Sleep(50 * time.Millisecond) {
		if _, err := os.Stat(lockFile(t.Name)); errors.Is(err, os.ErrNotExist) {
			return "done", nil
		}
	}
}

func printerOf(process string) string { return "printer-" + process }

// A printJob names a run and its trap.
type printJob struct{ Run, Trap string }

// printForEver is the callee of a trap.
func printForEver(ctx context.Context, j printJob) (cluster.None, error) {
	record("trapped", j.Trap+"/"+j.Run, 0)
	<-ctx.Done()
	return cluster.None{}, context.Cause(ctx)
}

// A report does jobs, and has a bug in another endpoint.
func serveReport(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
	mail := cluster.Func[plainOrder, string]("mail").Serve(func(ctx context.Context, o plainOrder) (string, error) {
		return work(ctx, own.Node(), o.Task)
	})
	broken := show.Serve(func(context.Context, cluster.None) (cluster.None, error) { panic("the report has no title") })
	return append(new(cluster.Mailbox).Serve(broken), mail), nil
}
