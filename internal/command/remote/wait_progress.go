package remote

import (
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/journal"
)

// A Watcher waits for runs as [Wait] does, and also tells the user how a batch is doing.
type Watcher struct {
	Cluster Cluster
	// Note also gets a line when a batch is paused or resumed, or has runs on hold.
	Note func(line string)
	// Progress gets the state of a batch about once a second, and more rarely for a large one. It may be nil.
	Progress func(*batches.Batch)
}

// Ended has the runs for which a [Watcher] has waited.
type Ended struct {
	Runs  []journal.Run
	Batch identity.UUID // It is zero for a run, and for runs without a batch.
	OK    int           // How many more have succeeded. Those of a large batch are only counted, unless one has failed.
}

// Wait waits for the run or the batch with that id.
func (w Watcher) Wait(ctx context.Context, id string) (Ended, error) {
	return (&waiter{cluster: w.Cluster, id: id, note: w.Note, watch: &watch{progress: w.Progress}}).wait(ctx)
}

// WaitFor waits for the runs of s.
func (w Watcher) WaitFor(ctx context.Context, s batches.Selection) (Ended, error) {
	return (&waiter{cluster: w.Cluster, note: w.Note, isFound: true, runs: s, watch: &watch{progress: w.Progress}}).wait(ctx)
}

// A watch is what a waiter has told the user about a batch.
type watch struct {
	progress func(*batches.Batch)
	next     time.Time // When to count again.
	isPaused bool
	isHeld   bool
}

const (
	// describeTimeout keeps the progress from delaying the wait for long.
	describeTimeout = 20 * time.Second
	// A count is followed by a pause that is this many times as long, so that the registrar is mostly free.
	progressPause = 4
	notesPause    = 20
)

// describe counts the runs. ok is false after any failure, as with a gateway of an earlier release.
func (w *waiter) describe(ctx context.Context) (b batches.Batch, ok bool) {
	ctx, stop := context.WithTimeout(ctx, describeTimeout)
	defer stop()
	ref := batches.Ref{Text: w.runs.ID.String(), Kind: batches.KindID, By: w.runs.OnlyBy}
	if !w.runs.IsBatch() {
		ref.Text, ref.Kind = w.runs.OnlyLabel, batches.KindLabel
	}
	b, err := w.cluster.Batches().Describe(ctx, ref)
	return b, err == nil && b.ID == w.runs.ID // The label may stand for newer runs by now.
}

// report tells the user how the batch is doing, if that is due.
func (w *waiter) report(ctx context.Context) {
	begun := time.Now()
	if w.watch == nil || begun.Before(w.watch.next) {
		return
	}
	b, ok := w.describe(ctx)
	w.watch.next = time.Now().Add(max(maxPoll, notesPause*time.Since(begun)))
	if ok && b.Doubt == "" && !b.Over {
		w.noteChanges(&b)
	}
	if ok && w.watch.progress != nil {
		w.watch.next = time.Now().Add(max(maxPoll/2, progressPause*time.Since(begun)))
		w.watch.progress(&b)
	}
}

func (w *waiter) noteChanges(b *batches.Batch) {
	id := journal.Short(b.ID)
	switch {
	case b.Paused && !w.watch.isPaused:
		w.note(fmt.Sprintf(cli.Named("batch %s is paused; still waiting\nlet it go on with: node batch resume %s\n"), id, id))
	case !b.Paused && w.watch.isPaused:
		w.note(fmt.Sprintf("batch %s is no longer paused\n", id))
	}
	if b.Held > 0 && !w.watch.isHeld {
		w.note(fmt.Sprintf("batch %s has runs that are on hold after a restore: %d; still waiting\n", id, b.Held))
		w.note(cli.Named("if they have not run since the backup, an admin lets them go with: node queue release --batch ") + id + "\n")
	}
	w.watch.isPaused, w.watch.isHeld = b.Paused, b.Held > 0
}

// countSuccesses returns the number of runs of a large batch if all have succeeded, and otherwise zero.
func (w *waiter) countSuccesses(ctx context.Context) int {
	if w.watch == nil || w.runs.ID == (identity.UUID{}) || !w.runs.IsBatch() {
		return 0
	}
	q := w.runs.Query()
	q.Limit = journal.MaxPage
	if first, err := w.cluster.List(ctx, q); err != nil || !first.More {
		return 0
	}
	if b, ok := w.describe(ctx); ok && b.Over && b.State == journal.RunOK && b.Repeated == 0 {
		return b.Total
	}
	return 0
}
