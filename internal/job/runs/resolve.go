package runs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A meaning is what an id stands for. It has a run, or targets, or a batch. With a batch, targets may have a request of
// the same id.
type meaning struct {
	run     *journal.Run
	batch   *journal.Run // The newest run of the batch.
	targets []journal.Target
	stored  idAnswer // If it is incomplete, the targets may belong to a run or a batch nevertheless.
}

// briefSearch limits a search that only completes what is known already, so that it does not wait for silent nodes.
const briefSearch = 1500 * time.Millisecond

// resolve decides what the id of o stands for. A run comes first, because a cancel of the run works even while it is
// queued. Then comes other work that runs or waits. A batch comes last: clients choose its id, so it must not hide
// anything.
func (c Client) resolve(ctx context.Context, o *Order) (meaning, error) {
	if !journal.IsID(o.ID) {
		return meaning{}, &refusalError{fmt.Sprintf("%.40q is not an id", o.ID), cluster.ErrNotFound}
	}
	_, isWhole := wholeID(o.ID)
	// The registrars know runs and batches. Other running work (the targets) must be located on the nodes.
	a := c.lookUp(ctx, o)
	m := meaning{stored: a}
	var err error
	switch {
	case len(a.Runs) > 1:
		return m, severalRuns(o.ID, a.Runs)
	case len(a.Runs) == 1:
		return c.resolveRun(ctx, o.ID, &a.Runs[0])
	// A batch has exactly this id, so a brief search for running work is enough. It mainly looks for a command that
	// still adds runs to the batch, and must be stopped with it.
	case len(a.Batches) > 0 && isWhole:
		m.targets, _ = c.locateBriefly(ctx, o.ID) // The batch is canceled even if the search for its command fails.
	default:
		if m.targets, err = c.locate(ctx, o.ID); err != nil {
			// No running work was found, but the id may still name a batch, or a run that has just started.
			return c.resolveMissing(ctx, o, err, a)
		}
	}
	// The caller may cancel only its own work, so the work of others must not hide its batch.
	if len(a.Batches) == 1 && o.Owner != "" && o.Owner == c.Me {
		m.targets = slices.DeleteFunc(m.targets, func(t journal.Target) bool { return !journal.IsOwnedBy(t.Opener.Name, c.Me) })
	}
	// The id means the batch if no running work has it, or if that work is the command that adds the batch's runs,
	// whose request has the id of the batch. a.Batches has the newest run of each matching batch. The targets are calls
	// of one piece of work, so the first stands for all.
	for _, newest := range a.Batches {
		if len(m.targets) == 0 || m.targets[0].IsRequest() && m.targets[0].Opener.UUID == newest.Batch {
			m.batch = &newest
		}
	}
	return m, nil
}

// resolveMissing decides what an id means after the search for running work failed with missing. a is the registrar's
// answer from before that search. A run with that id may have been recorded since then, so the registrar is asked
// again, unless a is certain of a batch.
//
// Only "not found" and "unreachable" leave open that the id names a run or a batch, so other errors are returned at
// once. So is "unreachable" if no registrar answered either, because nobody is left to ask.
func (c Client) resolveMissing(ctx context.Context, o *Order, missing error, a idAnswer) (meaning, error) {
	// A silent node has used up the time. Report that, as an "unreachable" error, instead of the timeout.
	if errors.Is(missing, context.DeadlineExceeded) && a.Uncertainty == incomplete {
		missing = a.err()
	}
	isOnNoNode := errors.Is(missing, cluster.ErrNotFound)
	if !isOnNoNode && (!errors.Is(missing, cluster.ErrUnreachable) || a.Uncertainty == unanswered) {
		return meaning{}, missing
	}
	ctx = context.WithoutCancel(ctx) // The search may have used up the time. Each question has a deadline.
	if len(a.Batches) == 0 || a.Uncertainty != certain {
		a = c.lookUp(ctx, o)
	}
	// Only a run or a batch is left, so wait a moment for a complete answer about these.
	if isOnNoNode {
		a = c.awaitComplete(ctx, o, a)
	}
	switch {
	case len(a.Runs) == 1:
		return meaning{run: &a.Runs[0]}, nil
	case len(a.Runs) > 1:
		return meaning{}, severalRuns(o.ID, a.Runs)
	case len(a.Batches) == 1:
		return meaning{batch: &a.Batches[0]}, nil
	// The error names no ids, because the batches may belong to other owners.
	case len(a.Batches) > 1:
		return meaning{}, &journal.AmbiguousError{ID: o.ID, Matches: []string{"a batch", "another batch"}}
	// The registrar may lack the run, so "not found" could be wrong.
	case isOnNoNode && a.Uncertainty != certain:
		return meaning{}, &refusalError{a.Why, errors.Join(cluster.ErrUnreachable, ErrMayBeRun)}
	}
	return meaning{}, missing
}

// awaitComplete repeats the lookup for a moment while its answer a may be incomplete, as it is just after the start of
// a registrar. It returns the last answer.
func (c Client) awaitComplete(ctx context.Context, o *Order, a idAnswer) idAnswer {
	for begun := time.Now(); a.Uncertainty == incomplete; a = c.lookUp(ctx, o) {
		if time.Since(begun) >= findTimeout || sleep.For(ctx, findPause) != nil {
			break
		}
	}
	return a
}

// ErrMayBeRun is matched by an error of [Client.Stop] if all nodes have denied the id, but the list of runs may be
// incomplete.
var ErrMayBeRun = errors.New("the id may be that of a run or a batch")

// lookUp asks a registrar which runs or batches have the id of o. A failure is returned as an answer with the
// uncertainty unanswered.
func (c Client) lookUp(ctx context.Context, o *Order) (a idAnswer) {
	// RunOwner is set only for a short id, which must not match the runs of others.
	q := idQuestion{ID: o.ID, RunOwner: c.queryFor(o.ID).By, BatchOwner: o.Owner}
	a, err := c.askID(ctx, q)
	if err != nil {
		return idAnswer{Uncertainty: unanswered, Why: err.Error()}
	}
	// Times are decoded in the local zone, but runs are reported in UTC.
	inUTC(a.Runs)
	inUTC(a.Batches)
	return a
}

// inUTC converts the times of runs, which arrive in the local zone.
func inUTC(runs []journal.Run) {
	for i := range runs {
		runs[i].InUTC()
	}
}

// severalRuns returns the error for an id that fits two runs.
func severalRuns(id string, runs []journal.Run) error {
	return &journal.AmbiguousError{ID: id, Matches: []string{runs[0].ID.String(), runs[1].ID.String()}}
}

// resolveRun decides what an id means that matches run. An open run always wins. An ended run must not hide work that
// goes on, so the nodes are searched, too. id may be just the last digits of an id, and is ambiguous if other work
// shares only these. Clients choose the ids of runs, so other work may even have the very same id. The id then means
// that work.
func (c Client) resolveRun(ctx context.Context, id string, run *journal.Run) (meaning, error) {
	m := meaning{run: run}
	if !run.IsOver() {
		return m, nil
	}
	targets, err := c.locateBriefly(ctx, id)
	// Any other error says that the search found no work, which leaves the run as the only match.
	if errors.As(err, new(*journal.AmbiguousError)) {
		return m, err
	}
	for _, t := range targets {
		if w := workOf(t, id); w.ID != run.ID {
			// A context is one attempt of a job, so the message calls it a job.
			return m, &journal.AmbiguousError{ID: id, Matches: []string{strings.Replace(w.Kind, KindContext, KindJob, 1) + " " + w.ID.String(), "run " + run.ID.String()}}
		}
	}
	if hasOthers(targets, run) {
		return meaning{targets: targets}, nil
	}
	return m, nil
}

// locateBriefly searches the nodes for running work with the id, without waiting long for silent nodes.
func (c Client) locateBriefly(ctx context.Context, id string) ([]journal.Target, error) {
	ctx, stop := context.WithTimeout(ctx, c.watch.searchTime())
	defer stop()
	return c.locate(ctx, id)
}
