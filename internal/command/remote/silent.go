package remote

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	// unknownRunsPause is the shortest time between two searches for the unknown runs that hold up a wait.
	unknownRunsPause = 3 * time.Second
	// unknownRunsTimeout keeps such a search from delaying the wait for long.
	unknownRunsTimeout = 5 * time.Second
	// settleSlack is how far the time at which runs are settled must move for the user to be told again.
	settleSlack = time.Minute
)

// silentNotices records what a waiter has told the user about silent nodes.
type silentNotices struct {
	finish func(hint string) string      // Adapts a hint to the cluster of the command. It may be nil.
	next   time.Time                     // When to search again.
	told   map[identity.NodeID]time.Time // When their runs will be settled.
}

// noteSilentNodes tells the user about the silent nodes that hold up the wait. run is one of its runs that has not ended, or
// the root of its tree.
func (w *waiter) noteSilentNodes(ctx context.Context, run *journal.Run) {
	unknown, ok := w.findUnknown(ctx, run)
	if !ok {
		return
	}
	finish := w.silent.finish
	if finish == nil {
		finish = cli.Named
	}
	told := make(map[identity.NodeID]time.Time)
	var news []queue.SilentNode
	for _, n := range queue.SilentNodesOf(unknown) {
		at, isTold := w.silent.told[n.Node]
		if !isTold || !n.SettlesAt.IsZero() && n.SettlesAt.Sub(at).Abs() > settleSlack {
			at, news = n.SettlesAt, append(news, n)
		}
		told[n.Node] = at
	}
	w.silent.told = told
	if len(news) == 0 {
		return
	}
	first := unknown[max(0, slices.IndexFunc(unknown, func(r journal.Run) bool { return r.Node == news[0].Node }))]
	w.note(cli.Text(fmt.Sprintf("run %s: %s; still waiting", journal.Short(first.ID), first.Reason)) + SilentLines(news, finish))
}

// findUnknown returns the unknown runs of the wait, and those that a queued run may wait behind. ok is false if it has
// not looked.
func (w *waiter) findUnknown(ctx context.Context, run *journal.Run) (unknown []journal.Run, ok bool) {
	isSingle := w.runs == batches.Selection{}
	mayBeBehind := run.State == journal.RunQueued && (run.Group != "" || run.Batch != identity.UUID{})
	if isSingle && !mayBeBehind && !w.isTree {
		return []journal.Run{*run}, run.State != "" // A run that was not found has no state.
	}
	begun := time.Now()
	if begun.Before(w.silent.next) {
		return nil, false
	}
	q := w.runs.Query()
	if isSingle || mayBeBehind && run.Group != "" {
		q = journal.RunQuery{By: job.Owner(run.By)}
	}
	if w.isTree {
		q = journal.RunQuery{Tree: run.ID}
	}
	q.States, q.Limit = journal.RunUnknown, journal.MaxPage
	ctx, stop := context.WithTimeout(ctx, unknownRunsTimeout)
	defer stop()
	list, err := w.cluster.List(ctx, q)
	w.silent.next = time.Now().Add(max(unknownRunsPause, progressPause*time.Since(begun)))
	for _, r := range list.Runs {
		if w.awaits(&r) || mayBeBehind && sharesGroupOrBatch(&r, run) {
			unknown = append(unknown, r)
		}
	}
	return unknown, err == nil
}

// awaits reports whether r, which a search for unknown runs has found, belongs to the tree or the batch of the wait.
func (w *waiter) awaits(r *journal.Run) bool {
	if w.isTree { // The search covers only that tree.
		return true
	}
	return w.runs != batches.Selection{} && new(w.runs.Query()).Selects(r) && w.runs.Has(r)
}

// sharesGroupOrBatch reports whether a and b count against the same limit, so that one may have to wait for the other.
func sharesGroupOrBatch(a, b *journal.Run) bool {
	if a.Group != "" && a.Group == b.Group {
		return true
	}
	return a.Batch != identity.UUID{} && a.Batch == b.Batch
}

// SilentLines returns the texts of [queue.DescribeSilent] as lines for a terminal.
func SilentLines(nodes []queue.SilentNode, finish func(hint string) string) string {
	var lines strings.Builder
	for _, text := range queue.DescribeSilent(nodes, time.Now(), finish) {
		fmt.Fprintln(&lines, strings.Map(cli.Printable, text))
	}
	return lines.String()
}
