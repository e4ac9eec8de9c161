//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/worker"
)

// A task says what a job does.
type task struct {
	Ticket  int    `json:"ticket"`  // The number of the request that has queued it.
	Lock    string `json:"lock"`    // No two attempts with this text may overlap. The default is the id of the run.
	WorkMS  int    `json:"work_ms"` // How long its first attempt works.
	Fails   int    `json:"fails"`   // How many attempts fail.
	Snoozes int    `json:"snoozes"` // How many attempts snooze after these.
	Size    int    `json:"size"`    // Of its result.
	Reads   int    `json:"reads"`   // The size of the results that it has waited for.
	Trap    trap   `json:"trap"`
}

func lockFile(name string) string { return filepath.Join(os.Getenv("WEEK_DIR"), "locks", name) }

// work does one attempt, and writes its begin and its end into the diary.
func work(ctx context.Context, node *cluster.Node, t task) (string, error) {
	run := worker.InfoOf(ctx).ID
	lock, err := os.Create(lockFile(cmp.Or(t.Lock, run)))
	if err != nil {
		return "", err
	}
	defer func() { _ = lock.Close() }() // It is empty.
	if syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		record("overlap", run, t.Ticket)
	}
	record("begin", run, t.Ticket)
	var outcome string
	if t.Trap.catches() {
		outcome, err = t.Trap.hold(ctx, node)
	} else {
		outcome, err = attempt(ctx, t)
	}
	record(outcome, run, t.Ticket)
	return strings.Repeat("x", t.Size), err
}

func attempt(ctx context.Context, t task) (outcome string, _ error) {
	number := worker.JobOf(ctx).Attempt
	if number > 1 {
		t.WorkMS = min(t.WorkMS, 200)
	}
	if err := sleep(ctx, time.Duration(t.WorkMS)*time.Millisecond); err != nil {
		return "canceled", err
	}
	switch {
	case number <= t.Fails:
		return "error", errors.New("the mail server is busy")
	case number <= t.Fails+t.Snoozes:
		return "snooze", worker.Snooze(time.Second)
	case t.Reads == 0:
		return "done", nil
	}
	results, err := worker.Results[string](ctx)
	if ctx.Err() != nil {
		return "canceled", context.Cause(ctx)
	}
	if err != nil {
		return "misread", err
	}
	if got := len(strings.Join(results, "")); got != t.Reads {
		return "misread", fmt.Errorf("it has read %d bytes instead of %d", got, t.Reads)
	}
	return "done", nil
}
