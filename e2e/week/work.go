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
	Lock    string `json:"lock"`    // No two attempts with this text may overlap. The default is the id of the run.
	WorkMS  int    `json:"work_ms"` // How long its first attempt works.
	Fails   int    `json:"fails"`   // How many attempts fail.
	Snoozes int    `json:"snoozes"` // How many attempts snooze after these.
	Size    int    `json:"size"`    // Of its result.
	Reads   int    `json:"reads"`   // The size of the results that it has waited for.
}

// work does one attempt, and writes its begin and its end into the ledger.
func work(ctx context.Context, t task) (string, error) {
	run := worker.InfoOf(ctx).ID
	lock, err := os.Create(filepath.Join(os.Getenv("WEEK_DIR"), "locks", cmp.Or(t.Lock, run)))
	if err != nil {
		return "", err
	}
	defer func() { _ = lock.Close() }() // It is empty.
	if syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		note("overlap", run, t.Lock)
	}
	note("begin", run, t.Lock)
	outcome, err := attempt(ctx, t)
	note("end", run, outcome)
	return strings.Repeat("x", t.Size), err
}

func attempt(ctx context.Context, t task) (outcome string, _ error) {
	number := worker.JobOf(ctx).Attempt
	if number > 1 {
		t.WorkMS = min(t.WorkMS, 200)
	}
	select {
	case <-time.After(time.Duration(t.WorkMS) * time.Millisecond):
	case <-ctx.Done():
		if errors.Is(context.Cause(ctx), cluster.ErrClosed) { // Its node has stopped, and no user has canceled it.
			record("cut", worker.InfoOf(ctx).ID, 0)
		}
		return "canceled", context.Cause(ctx)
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
	if err != nil {
		return "error", err
	}
	if got := len(strings.Join(results, "")); got != t.Reads {
		return "error", worker.NoRetry(fmt.Errorf("it has read %d bytes instead of %d", got, t.Reads))
	}
	return "done", nil
}
