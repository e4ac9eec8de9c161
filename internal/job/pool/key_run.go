package pool

import (
	"context"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/worker"
)

// The manager of an entity's queued run may be on another node, so it cannot call [Pool.Track]. It reaches the job as it
// reaches a Go endpoint: the attempt is in the ctx, and takes the facts about the job's end.

// trackerIn returns a tracker for the attempt in ctx, which needs no closing and passes output on to watcher. Without
// an attempt, it returns watcher, which may be nil.
func trackerIn(ctx context.Context, watcher *Tracker) *Tracker {
	a := attempt.Of(ctx)
	if a == nil {
		return watcher
	}
	report := func(p journal.Progress) { a.Report(attempt.Progress{Done: p.Done, Total: p.Total, Text: p.Text}) }
	t := &Tracker{attempt: Attempt{Number: a.Number, Retries: a.Retries, Tick: a.Tick, OnProgress: report}}
	t.attempt.MayMove, t.attempt.IsStrict = a.MayMove, a.IsStrict
	if a.After != nil {
		t.attempt.After, t.attempt.Awaited = worker.After(*a.After), a.Awaited
	}
	if watcher != nil {
		t.attempt.OnOutput = watcher.attempt.OnOutput
	}
	return t
}

// takeOver tells the attempt in ctx, if any, that the endpoint is no handler of the user. Its errors may be refusals of
// the pool, and only the job says how the work has ended.
func takeOver(ctx context.Context) {
	if a := attempt.Of(ctx); a != nil {
		a.OnReturn = nil
	}
}

// passFacts gives the attempt in the ctx of the ended job j, if any, what is known of its end.
func (j *job) passFacts() {
	if a := attempt.Of(j.ctx); a != nil {
		a.Facts = j.tracker.Facts()
	}
}
