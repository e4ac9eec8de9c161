package pool

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/internal/base/attempt"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/worker"
)

// The manager of an entity's queued run may be on another node, so it cannot call [Pool.Track]. It reaches the job as it
// reaches a Go endpoint: the attempt is in the ctx, and the wish about a retry is in the error.

// trackerIn returns a tracker for the attempt in ctx, which needs no closing and passes output on to watcher. Without
// an attempt, it returns watcher, which may be nil.
func trackerIn(ctx context.Context, watcher *Tracker) *Tracker {
	a := attempt.Of(ctx)
	if a == nil {
		return watcher
	}
	report := func(p journal.Progress) { a.Report(attempt.Progress{Done: p.Done, Total: p.Total, Text: p.Text}) }
	t := &Tracker{attempt: Attempt{Number: a.Number, Retries: a.Retries, Tick: a.Tick, OnProgress: report}}
	if a.After != nil {
		t.attempt.After, t.attempt.Awaited = worker.After(*a.After), a.Awaited
	}
	if watcher != nil {
		t.attempt.OnOutput = watcher.attempt.OnOutput
	}
	return t
}

// withHint adds to err what the job has said about a retry, if ctx has an attempt.
func (t *Tracker) withHint(ctx context.Context, err error) error {
	if err == nil || attempt.Of(ctx) == nil {
		return err
	}
	noRetry, delay := t.Hint()
	if !noRetry && delay == 0 {
		return err
	}
	return hintedError{err, noRetry, delay}
}

// A hintedError is the error of a job that has a wish about its retry.
type hintedError struct {
	error
	noRetry bool
	delay   time.Duration
}

// Unwrap returns the error of the job.
func (e hintedError) Unwrap() error { return e.error }

// RetryHint implements [attempt.Hint].
func (e hintedError) RetryHint() (noRetry bool, delay time.Duration) { return e.noRetry, e.delay }
