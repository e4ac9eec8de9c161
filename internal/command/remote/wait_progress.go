package remote

import (
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

// A Watcher waits for runs as [Wait] does, and also tells the user how a batch is doing.
type Watcher struct {
	Cluster Cluster
	// IsTree makes Wait take only the id of a run, and also wait for its descendants.
	IsTree bool
	// Note also gets a line when a batch is paused or resumed, or has runs on hold.
	Note func(line string)
	// Progress gets the state of a batch about once a second, and more rarely for a large one. It may be nil.
	Progress func(*batches.Batch)
	// State gets the state of a run or a tree in the same way, or "" for a plain run. The text is not safe for a terminal.
	State func(text string)
	// FinishHint adapts a hint that ends with a command of registrar. If nil, it is [cli.Named].
	FinishHint func(hint string) string
}

// Ended has the runs for which a [Watcher] has waited.
type Ended struct {
	Runs  []journal.Run
	Batch identity.UUID // It is zero for a run, and for runs without a batch.
	OK    int           // How many more have succeeded. Those of a large batch are only counted, unless one has failed.
	Lack  error         // A failure that Runs does not show, such as jobs without a run, or nil.
}

// Wait waits for the run or the batch with that id.
func (w Watcher) Wait(ctx context.Context, id string) (Ended, error) {
	return (&waiter{cluster: w.Cluster, id: id, isTree: w.IsTree, note: w.Note, silent: silentNotices{finish: w.FinishHint}, watch: &watch{progress: w.Progress, state: w.State}}).wait(ctx)
}

// WaitFor waits for the runs of s.
func (w Watcher) WaitFor(ctx context.Context, s batches.Selection) (Ended, error) {
	return (&waiter{cluster: w.Cluster, note: w.Note, isFound: true, runs: s, silent: silentNotices{finish: w.FinishHint}, watch: &watch{progress: w.Progress}}).wait(ctx)
}

// A watch is what a waiter has told the user about a run or a batch.
type watch struct {
	state    func(text string)
	told     toldAttempts
	progress func(*batches.Batch)
	next     time.Time // When to count again.
	isPaused bool
	isHeld   bool
	isShort  bool // Jobs had no run yet.
}

const (
	// describeTimeout keeps the progress from delaying the wait for long.
	describeTimeout = 20 * time.Second
	// A count is followed by a pause that is this many times as long, so that the registrar is mostly free.
	progressPause = 4
	notesPause    = 20
)

// showRun tells the user how run is doing. prefix goes before its state.
func (w *waiter) showRun(run *journal.Run, prefix string) {
	if w.watch == nil {
		return
	}
	if lines := w.watch.told.news(run); lines != "" {
		w.note(lines)
	}
	if w.watch.state == nil {
		return
	}
	if details := Details(run, time.Now()); prefix == "" && details == "" {
		w.watch.state("")
	} else {
		w.watch.state(prefix + run.State + details)
	}
}

// describe counts the runs. ok is false after any failure.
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
		w.note(fmt.Sprintf(cli.Named("batch %s is paused; still waiting\nlet it go on with: tandem batch resume %s\n"), id, id))
	case !b.Paused && w.watch.isPaused:
		w.note(fmt.Sprintf("batch %s is no longer paused\n", id))
	}
	if b.Held > 0 && !w.watch.isHeld {
		w.note(fmt.Sprintf("batch %s has runs that are on hold: %d; still waiting\n", id, b.Held))
		w.note(cli.Named("if they have not run already, an admin lets them go with: tandem queue release --batch ") + id + "\n")
	}
	w.watch.isPaused, w.watch.isHeld = b.Paused, b.Held > 0
}

// HintMissing is the hint for a batch that lacks jobs.
const HintMissing = "its client has stopped early, or lines were refused; repeat the same program or command to queue the rest: tandem exec ... --each FILE -d"

// checkSize reports whether a batch without open runs gets no further ones. It notes the jobs that are missing then, and
// the successes that need not be listed.
func (w *waiter) checkSize(ctx context.Context) (isComplete bool, err error) {
	if w.watch == nil || w.runs.ID == (identity.UUID{}) {
		return true, nil
	}
	b, err := w.cluster.Batches().Describe(ctx, batches.Ref{Text: w.runs.ID.String(), Kind: batches.KindID, By: job.Owner(w.runs.OnlyBy)})
	w.lack = nil
	if w.runs.OnlyBy == "" { // Without an owner, counts and lists choose the same one.
		b.OnlyBy = ""
	}
	isSameSelection := b.Selection == w.runs
	isUncertain := !b.Over && b.Doubt != ""
	hasOnlySuccesses := b.Over && b.State == journal.RunOK && b.Repeated == 0
	switch {
	case err != nil:
		return false, err
	case b.Adding, b.Missing > 0 && time.Since(w.cutOff) < batches.AddPause: // Its client may have been cut off, too.
		if !w.watch.isShort {
			w.note(fmt.Sprintf("%s has %d of %d jobs so far; waiting for its client to queue the others\n", b.Name(), b.Total, b.Size))
		}
		w.watch.isShort = true
		return false, nil
	case isUncertain && (b.Counts.Open() == 0 || isSameSelection): // Its size may be unknown.
		return false, uncertain.Errorf("runs may be missing: %s", b.Doubt)
	case isSameSelection && b.Counts.Open() > 0: // It shares these runs.
		w.report(ctx)
		return false, nil
	case b.Missing > 0:
		w.lack = cli.Errorf(cli.Failed, HintMissing, "%s is incomplete: %s", b.Name(), b.Lack())
	case isSameSelection && hasOnlySuccesses && b.Total > journal.MaxPage:
		w.unlisted = b.Total
	}
	return true, nil
}
