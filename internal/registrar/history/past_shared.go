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
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limit (runs): Runs that a tree shares with others: {}, of which {maxRoots} may have sixteen or more ancestors or shared
// runs. The tree counts as `lost`, and `wait --tree` fails.
const maxShared = 10_000

var errTooManyShared = fmt.Errorf("%w: it has asked for too many runs that others have started", dispatch.ErrTooLarge)

// Shared returns the runs that the tree of root shares with other trees, directly or through further shared runs. A run
// is shared when a job asks to start it and gets an existing one; the store records that as a link. If owner is empty,
// the owner of root is used.
func (p past) Shared(ctx context.Context, root identity.UUID, owner string) (*dispatch.Shared, error) {
	found, err := p.entries.Get(ctx, []identity.UUID{root}, false /* no bodies */)
	if err != nil {
		return nil, err
	}
	w := linkWalk{past: p, result: dispatch.Shared{Owner: owner}, seen: map[identity.UUID]bool{root: true}}
	// root may be a call, which has no record. Then run stays zero.
	var run journal.Run
	if e := found[0]; e != nil && e.Record != nil {
		run = e.Record.Run
	}
	if owner == "" {
		w.result.Owner = spread.OwnerOf(run.By)
	}
	// A wait for root and its descendants includes their shared runs. An ancestor may be the one that waits, so it
	// never counts as shared, or it would wait for itself.
	for _, id := range run.Ancestors.IDs() {
		w.seen[id] = true
	}
	// A very deep tree is indexed under several roots. Each pass follows the links of the trees that the last one
	// found.
	roots, err := w.rootsOf(ctx, root, run.Ancestors)
	for err == nil && len(roots) > 0 {
		roots, err = w.follow(ctx, roots)
		w.result.Roots = append(w.result.Roots, roots...)
	}
	return &w.result, err
}

// SharedByBatch returns the runs outside of owner's batch that its starts have got in place of new ones. A retry by
// hand takes the place of one that has not succeeded, as it does for the batch's own runs.
func (p past) SharedByBatch(ctx context.Context, batch identity.UUID, owner string) (*dispatch.Shared, error) {
	w := linkWalk{past: p, result: dispatch.Shared{Owner: owner}, seen: make(map[identity.UUID]bool)}
	w.isOfBatch = true
	found, err := w.readLinked(ctx, []identity.UUID{queue.SizeID(batch, owner)})
	for err == nil && len(found) > 0 {
		found, err = w.addOrRetry(ctx, found)
	}
	return &w.result, err
}

// addOrRetry adds runs to w.result, except for those that were retried after a failure. It returns their unseen retries.
func (w *linkWalk) addOrRetry(ctx context.Context, runs []*store.Entry) ([]*store.Entry, error) {
	add := func(e *store.Entry) {
		w.result.Runs, w.result.Roots = append(w.result.Runs, e), append(w.result.Roots, e.ID())
	}
	var failed []*store.Entry
	var noteIDs, retries []identity.UUID
	for _, e := range runs {
		if e.IsOpen() || e.State() == journal.RunOK {
			add(e)
		} else {
			failed, noteIDs = append(failed, e), append(noteIDs, queue.RetryID(e.ID(), w.result.Owner))
		}
	}
	if len(failed) == 0 {
		return nil, nil
	}
	notes, err := w.past.entries.Get(ctx, noteIDs, true /* with bodies */)
	if err != nil {
		return nil, err
	}
	for i, note := range notes {
		var record journal.RunRecord
		if note == nil || !note.IsNote(store.NoteAttempt) || store.Unmarshal(note.Note.Data, &record) != nil {
			add(failed[i])
		} else if retry := queue.RetryIn(&record); !w.seen[retry] {
			w.seen[retry] = true
			retries = append(retries, retry)
		}
	}
	return w.readRuns(ctx, retries)
}

// A linkWalk is a breadth-first search along the links between trees, which may have cycles.
type linkWalk struct {
	past   past
	result dispatch.Shared
	seen   map[identity.UUID]bool
	linked int // How many runs it has reached.
	costly int // How many of them have needed a search for further roots, or a read of buckets.

	// isOfBatch says that the pages alone limit the runs. Batches of any size have succeeded before they shared runs.
	isOfBatch bool
}

// follow does one step of the search for shared runs. A run is shared if a job asked to start a run, and got this
// existing one instead. follow adds to w.result the unseen runs that the jobs in roots or their descendants got in this
// way. These runs may share others in turn, so it returns them as the roots for the next step.
func (w *linkWalk) follow(ctx context.Context, roots []identity.UUID) (next []identity.UUID, _ error) {
	found, err := w.readLinked(ctx, roots)
	if err != nil {
		return nil, err
	}
	for _, e := range found {
		// Descendants are normally indexed under the run's own id. Long lists of ancestors are stored only in part, so
		// finding the descendants of a deeply nested run takes further ids.
		more, err := w.rootsOf(ctx, e.ID(), e.Record.Run.Ancestors)
		if err != nil {
			return nil, err
		}
		w.result.Runs = append(w.result.Runs, e)
		next = append(next, more...)
	}
	return next, nil
}

// readLinked returns the unseen runs to which roots link.
func (w *linkWalk) readLinked(ctx context.Context, roots []identity.UUID) ([]*store.Entry, error) {
	ids, err := w.newLinks(ctx, roots)
	if err != nil {
		return nil, err
	}
	return w.readRuns(ctx, ids)
}

// readRuns returns the runs ids. One that is gone or has another owner sets LacksRun, because its outcome cannot be used.
func (w *linkWalk) readRuns(ctx context.Context, ids []identity.UUID) ([]*store.Entry, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	found, err := w.past.entries.Get(ctx, ids, false /* no bodies */)
	if err != nil {
		return nil, err
	}
	found = slices.DeleteFunc(found, func(e *store.Entry) bool {
		return e == nil || e.Record == nil || !journal.IsOwnedBy(e.Record.Run.By, w.result.Owner)
	})
	w.result.LacksRun = w.result.LacksRun || len(found) < len(ids)
	return found, nil
}

// rootsOf returns the ids under which the descendants of run are indexed. A long list of ancestors keeps only its first
// and last LineageEnd ids. A run with fewer ancestors than that is in the list of every descendant, so its own id is
// enough. A deeper run takes a search, and the number of those is limited.
func (w *linkWalk) rootsOf(ctx context.Context, run identity.UUID, ancestors journal.Lineage) ([]identity.UUID, error) {
	if len(ancestors.IDs()) < journal.LineageEnd {
		return []identity.UUID{run}, nil
	}
	w.costly++
	if w.costly > maxRoots {
		return nil, errTooManyShared
	}
	roots, err := w.past.Roots(ctx, run)
	if errors.Is(err, errTooDeep) {
		err = fmt.Errorf("%w: %w", dispatch.ErrTooLarge, err)
	}
	return roots, err
}

// newLinks returns the unseen runs that the trees of roots link to, and marks them as seen. A link records that a job
// got an existing run in place of a new one. newLinks fails if the whole search of a tree exceeds maxShared runs.
func (w *linkWalk) newLinks(ctx context.Context, roots []identity.UUID) (runs []identity.UUID, _ error) {
	pages, err := w.readPages(ctx, roots)
	if err != nil {
		return nil, err
	}
	for _, page := range pages {
		links := page.Links()
		// A full page drops further links, so the result could be incomplete.
		if len(links) >= store.BucketLinks && !w.isOfBatch {
			return nil, errTooManyShared
		}
		for _, id := range links {
			if !w.seen[id] {
				w.seen[id] = true
				runs = append(runs, id)
			}
		}
	}
	w.linked += len(runs)
	if w.linked > maxShared && !w.isOfBatch {
		return nil, errTooManyShared
	}
	return runs, nil
}

// readPages returns the stored pages of links for the jobs in roots and their descendants. A link records that a job
// asked to start a run, and got an existing one instead. Each root has page 0, and overflows into LinkBuckets further
// pages once that is full. Empty pages are nil.
func (w *linkWalk) readPages(ctx context.Context, roots []identity.UUID) ([]*store.Entry, error) {
	var firstIDs, bucketIDs []identity.UUID
	for _, root := range roots {
		firstIDs = append(firstIDs, store.LinksID(root, w.result.Owner, 0))
	}
	first, err := w.past.entries.Get(ctx, firstIDs, true /* with bodies */)
	if err != nil {
		return nil, err
	}
	for i, page := range first {
		if len(page.Links()) < store.FirstLinks {
			continue
		}
		// Reading all buckets is expensive, so one search may do it only so often.
		w.costly++
		if w.costly > maxRoots {
			return nil, errTooManyShared
		}
		for bucket := range store.LinkBuckets {
			bucketIDs = append(bucketIDs, store.LinksID(roots[i], w.result.Owner, 1+bucket))
		}
	}
	if len(bucketIDs) == 0 {
		return first, nil
	}
	buckets, err := w.past.entries.Get(ctx, bucketIDs, true /* with bodies */)
	return append(first, buckets...), err
}

// SharedEnd returns the outcome so far of the shared runs and their descendants, and whether any is still open. The
// newest failure decides. Without one, the outcome is lost if the history may have removed a run, because that run may
// have failed. Shared runs are existing ones that a tree's jobs got in place of new runs.
func (p past) SharedEnd(ctx context.Context, shared *dispatch.Shared) (_ *queue.Outcome, isOpen bool, _ error) {
	// The snapshot of nodes can be empty, because it does not matter here whether an open run's node answers.
	open, _, err := p.runsOfTrees(ctx, shared.Roots, journal.RunQuery{By: shared.Owner, Active: true, Limit: 1}, nodeSnapshot{})
	if err != nil {
		return nil, false, err
	}
	isOpen = len(open) > 0
	failed, _, err := p.runsOfTrees(ctx, shared.Roots, journal.RunQuery{By: shared.Owner, States: failedStates, Limit: 1}, nodeSnapshot{})
	switch {
	case err != nil:
		return nil, false, err
	case len(failed) > 0:
		return failed[0].Outcome(), isOpen, nil
	case shared.LacksRun:
		return lacksSharedRun(), isOpen, nil
	}
	// The history must reach back to the earliest start. The current time keeps the list from being empty.
	starts := []time.Time{time.Now()}
	for _, e := range shared.Runs {
		starts = append(starts, startOfTree(&e.Record.Run))
	}
	end, err := p.successUnlessTrimmed(ctx, shared.Owner, slices.MinFunc(starts, time.Time.Compare))
	return end, isOpen, err
}

// lacksSharedRun returns the outcome of a tree or a batch whose shared run is gone, and may have failed.
func lacksSharedRun() *queue.Outcome {
	return &queue.Outcome{State: journal.RunLost, Reason: "the history no longer has a run that it has asked for"}
}

// runsWithShared returns the newest q.Limit runs that q selects, and whether there are more. A query for a tree
// includes its shared runs, the existing ones that its jobs got in place of new runs, with their descendants. After an
// error, the result may still have the tree's own runs. c tells which nodes are alive, because unfinished runs on other
// nodes match the state unknown.
func (p past) runsWithShared(ctx context.Context, q journal.RunQuery, c nodeSnapshot) ([]*store.Entry, bool, error) {
	if queue.IsSharedQuery(&q) {
		return p.runsSharedByBatch(ctx, q, c)
	}
	own, more, err := p.runs(ctx, q, c)
	if err != nil || q.Tree == (identity.UUID{}) {
		return own, more, err
	}
	shared, err := p.Shared(ctx, q.Tree, spread.OwnerOf(q.By))
	if err != nil {
		return own, more, err
	}
	others, moreOthers, err := p.runsOfTrees(ctx, shared.Roots, q, c)
	all := newestFirst(append(own, others...))
	return all[:min(len(all), q.Limit)], more || moreOthers || len(all) > q.Limit, err
}

var errLacksShared = errors.New("the history no longer has a run that the batch shares")

// runsSharedByBatch answers q, which is a [queue.SharedQuery]. With errLacksShared, it returns the other runs.
func (p past) runsSharedByBatch(ctx context.Context, q journal.RunQuery, c nodeSnapshot) ([]*store.Entry, bool, error) {
	shared, err := p.SharedByBatch(ctx, q.Batch, spread.OwnerOf(q.By))
	if err == nil && shared.LacksRun {
		err = errLacksShared
	}
	all := newestFirst(shared.Runs)
	// The cursor of a page is one of these runs.
	all = all[1+slices.IndexFunc(all, func(e *store.Entry) bool { return e.ID() == q.Before || e.SortKey() == q.Before }):]
	selects := c.selector(&journal.RunQuery{By: q.By, States: q.States, Active: q.Active})
	all = slices.DeleteFunc(all, func(e *store.Entry) bool { return !selects(e) })
	return all[:min(len(all), q.Limit)], len(all) > q.Limit, err
}
