package history

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	// Limit (runs): Reach of a tree whose root has sixteen or more ancestors: {} parents in each eighth generation below
	// it, taken together. The request fails; name the first run of the whole tree, which has no such limit.
	maxRoots = 512
	// addPause is how long a batch that lacks runs counts as still being added to.
	addPause = 15 * time.Second

	failedStates = journal.RunFailed + "," + journal.RunCanceled + "," + journal.RunDeadline + "," + journal.RunLost
)

var errTooDeep = errors.New("this part of a very deep tree is too large to follow; name the first run of the whole tree")

// past implements [dispatch.Past].
type past struct{ entries Store }

// newest returns the newest run that q selects, other than those in except, or nil.
func (p past) newest(ctx context.Context, q journal.RunQuery, except map[identity.UUID]bool) (*store.Entry, error) {
	q.Limit = 1
	found, _, err := p.entries.Runs(ctx, q, func(e *store.Entry) bool { return !except[e.ID()] && q.Selects(&e.Record.Run) })
	if len(found) == 0 {
		return nil, err
	}
	return found[0], err
}

// Roots returns the ids under which all descendants of root are indexed. Usually that is root alone. But a long list of
// ancestors omits its middle, so distant descendants may not name root, and are found through nearer ones. With more
// than maxRoots ids, Roots fails.
func (p past) Roots(ctx context.Context, root identity.UUID) ([]identity.UUID, error) {
	roots := []identity.UUID{root}
	// Any descendant shows how deep root is in its tree. The map excludes root itself from the search.
	descendant, err := p.newest(ctx, journal.RunQuery{Tree: root}, map[identity.UUID]bool{root: true})
	// IsKept reports whether root is among the first ancestors, which no list omits.
	if err != nil || descendant == nil || tree.IsKept(root, descendant.Record.Run.Ancestors) {
		return roots, err
	}
	for i := 0; i < len(roots); i++ {
		// The filter serves to visit each descendant. NextRoot picks its ancestor some generations below roots[i].
		_, _, err := p.entries.Runs(ctx, journal.RunQuery{Tree: roots[i]}, func(descendant *store.Entry) bool {
			if next, ok := tree.NextRoot(roots[i], descendant.Record.Run.Ancestors); ok && !slices.Contains(roots, next) {
				roots = append(roots, next)
			}
			// The query's limit is zero, so the first true ends the scan.
			return len(roots) > maxRoots
		})
		if err != nil {
			return nil, err
		}
		if len(roots) > maxRoots {
			return nil, errTooDeep
		}
	}
	return roots, nil
}

// runs returns the runs that q selects. A very deep tree takes a search under several roots, because its distant
// descendants may not list q.Tree among their ancestors. c tells which nodes are silent, because their runs match the
// state unknown.
func (p past) runs(ctx context.Context, q journal.RunQuery, c nodeSnapshot) (all []*store.Entry, more bool, err error) {
	if q.Tree == (identity.UUID{}) {
		return p.entries.Runs(ctx, q, c.selector(&q))
	}
	roots, err := p.Roots(ctx, q.Tree)
	if err != nil {
		return nil, false, err
	}
	if len(roots) == 1 {
		return p.entries.Runs(ctx, q, c.selector(&q))
	}
	return p.runsOfTrees(ctx, roots, q, c)
}

// runsOfTrees returns the newest q.Limit runs that q selects in the trees of roots, which replace q.Tree, and whether
// there are more. c tells which nodes are silent, because their runs match the state unknown.
func (p past) runsOfTrees(ctx context.Context, roots []identity.UUID, q journal.RunQuery, c nodeSnapshot) (all []*store.Entry, more bool, _ error) {
	q.Tree = identity.UUID{}
	selects := c.selector(&q)
	for some := range slices.Chunk(roots, maxRoots) {
		isRoot := func(id identity.UUID) bool { return slices.Contains(some, id) }
		found, hasMore, err := p.entries.RunsOfTrees(ctx, some, q, func(e *store.Entry) bool {
			// The store's index yields only candidates, so each is checked to be a root or to descend from one.
			return selects(e) && slices.ContainsFunc(append(e.Record.Run.Ancestors.IDs(), e.ID()), isRoot)
		})
		if err != nil {
			return nil, false, err
		}
		// Trees may overlap, so this also removes duplicates.
		all = newestFirst(append(all, found...))
		more = more || hasMore || len(all) > q.Limit
		all = all[:min(len(all), q.Limit)]
	}
	return all, more, nil
}

// newestFirst sorts runs, and removes duplicates.
func newestFirst(all []*store.Entry) []*store.Entry {
	slices.SortFunc(all, func(a, b *store.Entry) int { return slices.Compare(new(b.SortKey())[:], new(a.SortKey())[:]) })
	return slices.CompactFunc(all, func(a, b *store.Entry) bool { return a.ID() == b.ID() })
}

// TreeEnd returns the outcome of root and its descendants, or nil while any is open. A failure of root comes first, and
// then that of the newest failed descendant. The tree counts as lost if it is too deep to search, or if the history may
// have removed a failed run. root itself must be over.
func (p past) TreeEnd(ctx context.Context, root *journal.Run) (*queue.Outcome, error) {
	owner := spread.OwnerOf(root.By)
	// The snapshot of nodes can be empty, because it does not matter here whether an open run's node answers.
	open, _, err := p.runs(ctx, journal.RunQuery{Tree: root.ID, By: owner, Active: true, Limit: 1}, nodeSnapshot{})
	switch {
	case errors.Is(err, errTooDeep):
		return &queue.Outcome{State: journal.RunLost, Reason: err.Error()}, nil
	case err != nil || len(open) > 0:
		return nil, err
	case root.State != journal.RunOK:
		return &queue.Outcome{State: root.State, Canceller: root.Canceller, Reason: root.Reason, Run: root.ID}, nil
	}
	failed, _, err := p.runs(ctx, journal.RunQuery{Tree: root.ID, By: owner, States: failedStates, Limit: 1}, nodeSnapshot{})
	if err != nil {
		return nil, err
	}
	if len(failed) > 0 {
		return failed[0].Outcome(), nil
	}
	// No failure is stored. That proves success only if the history still reaches back to the start of the tree.
	return p.successUnlessTrimmed(ctx, owner, startOfTree(root))
}

// startOfTree returns a time before which root had no descendants. That is when root started, unless it never did, or
// an earlier attempt may have started children. In these cases, it is when root was requested (Since).
func startOfTree(root *journal.Run) time.Time {
	if root.Attempts != nil || root.Begun.IsZero() {
		return root.Since
	}
	return root.Begun
}

// successUnlessTrimmed returns the outcome of a set of finished runs in which the store shows no failure. None of them
// ended before since. The outcome is lost if a limit on the history's age or size removed runs of owner after that
// time, because one of those may have failed.
func (p past) successUnlessTrimmed(ctx context.Context, owner string, since time.Time) (*queue.Outcome, error) {
	oldest, isTrimmed, err := p.entries.Covers(ctx, owner)
	if isTrimmed && since.Before(oldest) {
		return &queue.Outcome{State: journal.RunLost, Reason: "the history no longer has all of its runs"}, err
	}
	return &queue.Outcome{State: journal.RunOK}, err
}

func (p past) HasBatch(ctx context.Context, batch identity.UUID, owner string) (bool, error) {
	e, err := p.newest(ctx, journal.RunQuery{Batch: batch, By: owner}, nil)
	if e != nil || err != nil {
		return e != nil, err
	}
	links, err := p.entries.Get(ctx, []identity.UUID{store.LinksID(queue.SizeID(batch, owner), owner, 0)}, false /* no bodies */)
	return err == nil && links[0] != nil, err
}

func (p past) BatchRuns(ctx context.Context, batch identity.UUID, owner string, limit int) (ids []identity.UUID, err error) {
	q := journal.RunQuery{Batch: batch, By: owner}
	// The query's limit is zero, so the first true ends the scan.
	_, _, err = p.entries.Runs(ctx, q, func(e *store.Entry) bool {
		if q.Selects(&e.Record.Run) {
			ids = append(ids, e.ID())
		}
		return len(ids) >= limit
	})
	return ids, err
}

// BatchEnd returns the outcome of owner's batch, or nil while a run is open or more are being added. The newest failure
// decides, unless a later run repeated that job. Without one, the batch succeeded, or is lost if the history lacks some
// of its runs. The runs that it shares count after its own. Those that are open are left to the dispatcher, which knows
// whether they can end.
func (p past) BatchEnd(ctx context.Context, batch identity.UUID, owner string) (*queue.Outcome, error) {
	// A tally counts similar runs, and its Repeats names the run that they redo. jobs sums only first runs, so that
	// each job counts once.
	var jobs queue.Tally
	open, repeated := 0, make(map[identity.UUID]bool)
	err := p.entries.Tallies(ctx, queue.TallyQuery{Batch: batch}, func(t *queue.Tally) {
		if !journal.IsOwnedBy(t.By, owner) {
			return
		}
		if !(&journal.Run{State: t.State}).IsOver() {
			open += t.Runs
		}
		repeated[t.Repeats] = true
		if t.Repeats == (identity.UUID{}) {
			jobs.Add(t)
		}
	})
	if err != nil || open > 0 {
		return nil, err
	}
	shared, err := p.SharedByBatch(ctx, batch, owner)
	if err != nil {
		return nil, err
	}
	// The client may have announced the number of jobs, age ago. Otherwise size.Jobs is zero.
	size, age, err := p.size(ctx, batch, owner)
	missing := size.Jobs - jobs.Runs - len(shared.Runs)
	// Missing jobs may still come if the client did not stop, and announced the size or added a run recently. The time
	// in a run's sort key is from another clock, and may be in the future.
	isGrowing := missing > 0 && !size.Stopped && min(age, time.Since(identity.Born(jobs.Newest)).Abs()) < addPause
	if err != nil || isGrowing {
		return nil, err
	}
	ended := slices.DeleteFunc(newestFirst(shared.Runs), (*store.Entry).IsOpen)
	sharedFailure := slices.IndexFunc(ended, func(e *store.Entry) bool { return e.State() != journal.RunOK })
	success := &queue.Outcome{State: journal.RunOK, Jobs: jobs.Runs, Shared: len(ended)}
	switch failed, err := p.newest(ctx, journal.RunQuery{Batch: batch, By: owner, States: failedStates}, repeated); {
	case err != nil:
		return nil, err
	case failed != nil:
		return failed.Outcome(), nil
	case sharedFailure >= 0:
		return ended[sharedFailure].Outcome(), nil
	case shared.LacksRun:
		return lacksSharedRun(), nil
	case missing > 0:
		return &queue.Outcome{State: journal.RunLost, Reason: fmt.Sprintf("%d of its %d jobs have no run in the history", missing, size.Jobs)}, nil
	case size.Jobs > 0, jobs.Runs == 0 && len(shared.Roots) > 0:
		return success, nil
	}
	// Without an announced size, missing runs cannot be counted. The batch is lost if the history has removed runs of
	// owner from the time since it began, because one of those may have failed.
	end, err := p.successUnlessTrimmed(ctx, owner, jobs.Since)
	end.Jobs, end.Shared = success.Jobs, success.Shared
	return end, err
}

// size returns the number of jobs that owner announced for a batch, and how long ago that was. Both are zero without an
// announcement, which is stored as a note.
func (p past) size(ctx context.Context, batch identity.UUID, owner string) (size queue.Size, age time.Duration, err error) {
	found, err := p.entries.Get(ctx, []identity.UUID{queue.SizeID(batch, owner)}, false /* no bodies */)
	if err == nil && found[0] != nil && found[0].Note != nil {
		age, err = found[0].Age, queue.Unmarshal(found[0].Note.Data, &size)
	}
	return size, age, err
}
