package dispatch

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Shared has the runs that a tree or a batch has asked for, and that others have started (Q22). For a tree, it includes
// the runs that their trees have asked for in turn.
type Shared struct {
	Owner    string
	Runs     []*store.Entry
	Roots    []identity.UUID // The ids of the runs, and the further roots that their trees need.
	LacksRun bool            // The history no longer has one of them.
}

// ErrTooLarge is matched by an error of [Past.Shared] that will not pass.
var ErrTooLarge = errors.New("the tree is too large to follow")

// sharedKind returns what t awaits of a run that it shares. A batch does not wait for the descendants of its runs.
func (t target) sharedKind() string {
	if t.kind == ofBatch {
		return ofRun
	}
	return ofTree
}

// sharedWaits has the awaited trees and batches whose own runs have ended, while shared ones are open. They are polled,
// because any start may close a cycle. With this index, a poll takes no read of the store.
type sharedWaits struct {
	roots      map[target][]identity.UUID        // The open shared trees of each target.
	lineage    map[target]journal.Lineage        // The ancestors of its root, whose cancel ends the wait.
	sharers    map[identity.UUID]map[target]bool // The inverse of roots.
	isRootOpen map[identity.UUID]bool            // Those of the roots that are open runs themselves.
	count      int                               // The sum of the lengths of roots.
}

// newSharedWaits returns an empty index of the waits for existing runs that jobs got in place of new ones.
func newSharedWaits() sharedWaits {
	return sharedWaits{
		roots: make(map[target][]identity.UUID), lineage: make(map[target]journal.Lineage),
		sharers: make(map[identity.UUID]map[target]bool), isRootOpen: make(map[identity.UUID]bool),
	}
}

// add records that t, a run with its descendants, cannot end before root and its descendants do. root is an existing
// run that a job of t got in place of a new one. The link is indexed in both directions, and counted for the estimate
// of memory.
func (w *sharedWaits) add(t target, root identity.UUID) {
	if w.sharers[root] == nil {
		w.sharers[root] = make(map[target]bool)
	}
	w.sharers[root][t] = true
	w.roots[t] = append(w.roots[t], root)
	w.count++
}

// forget drops what is cached about t, a run with its descendants: its ancestors, and its links to the existing runs
// that its jobs got in place of new ones. Such a run is forgotten too once nothing else links to it.
func (w *sharedWaits) forget(t target) {
	for _, root := range w.roots[t] {
		delete(w.sharers[root], t)
		if len(w.sharers[root]) == 0 {
			delete(w.sharers, root)
			delete(w.isRootOpen, root)
		}
	}
	w.count -= len(w.roots[t])
	delete(w.roots, t)
	delete(w.lineage, t)
}

// endOfTree returns the outcome of the tree t, which is the finished run root with all its descendants. It returns nil
// if the tree is unfinished. The tree includes shared runs: those that its jobs tried to start, but that existed
// already. A failure of the tree's own runs takes precedence over theirs. A tree with more shared runs than can be
// searched counts as lost, because every later search would fail too.
//
// If all open shared runs wait for t in turn, endOfTree breaks the deadlock: the runs in that cycle stop waiting for t,
// while all others that wait for t keep doing so.
func (wt *waitTable) endOfTree(ctx context.Context, t target, root *journal.Run) (*queue.Outcome, error) {
	end, err := wt.cfg.Past.TreeEnd(ctx, root)
	if end == nil || err != nil {
		return nil, err
	}
	shared, err := wt.cfg.Past.Shared(ctx, t.id, t.owner)
	if errors.Is(err, ErrTooLarge) {
		return &queue.Outcome{State: journal.RunLost, Reason: err.Error()}, nil
	}
	if err != nil {
		return nil, err
	}
	// LacksRun means that a shared run is missing from the history. It may have failed, so t cannot count as a success.
	if len(shared.Runs) == 0 && !shared.LacksRun {
		return end, nil
	}
	// The shared runs are cached for checkShared. mustWait means that some can still finish by themselves.
	wt.followShared(t, root.Ancestors, shared)
	inCycle, mustWait := wt.checkShared(t)
	if mustWait {
		return nil, nil
	}
	sharedEnd, isOpen, err := wt.cfg.Past.SharedEnd(ctx, shared)
	if err != nil {
		return nil, err
	}
	if end.State == journal.RunOK {
		end = sharedEnd
	}
	if !isOpen {
		return end, nil
	}
	// inCycle has the runs that wait for t and thereby hold up the shared runs. Their wait ends with the outcome so
	// far.
	wt.resolve(t, inCycle, end)
	// This is nil, for unfinished, unless the tree was canceled: then it does not wait for shared runs.
	return wt.markers.outcomeOfTree(root), nil
}

// endOfBatch returns the outcome of the batch t with the runs that it shares, or nil if it is unfinished. It treats
// cycles and cancels as endOfTree does.
func (wt *waitTable) endOfBatch(ctx context.Context, t target) (*queue.Outcome, error) {
	shared, err := wt.cfg.Past.SharedByBatch(ctx, t.id, t.owner)
	if err != nil {
		return nil, err
	}
	// A shared run that has ended by now stays so, and therefore counts for this outcome.
	end, err := wt.cfg.Past.BatchEnd(ctx, t.id, t.owner)
	if end == nil || err != nil {
		return nil, err
	}
	wt.followShared(t, "", shared)
	if len(wt.shared.roots[t]) == 0 {
		return end, nil
	}
	if m := wt.cancelOfSharer(t); m != nil {
		return m.outcome(), nil
	}
	if inCycle, mustWait := wt.checkShared(t); !mustWait {
		wt.resolve(t, inCycle, end)
	}
	return nil, nil
}

// cancelOfSharer returns the stored cancel of the batch t, or of the tree t or one above it, or nil.
func (wt *waitTable) cancelOfSharer(t target) *cancelMarker {
	if t.kind == ofBatch {
		return wt.markers.find(markerKey{ofBatch, t.id}, t.owner)
	}
	return wt.markers.findTree(t.owner, append(wt.shared.lineage[t].IDs(), t.id)...)
}

// followShared records which shared runs t, a batch or a tree with these ancestors, still waits for, so that later
// polls need no read of the store. A shared run is an existing one that a job of t got in place of a new run.
func (wt *waitTable) followShared(t target, ancestors journal.Lineage, shared *Shared) {
	w := &wt.shared
	w.forget(t)
	// The ancestors are kept because a cancel of any of their trees ends the wait.
	w.lineage[t] = ancestors
	for _, e := range shared.Runs {
		if e.IsOpen() {
			w.isRootOpen[e.ID()] = true
		}
	}
	// A tree also waits for the descendants of the shared runs. Roots has the ids under which these are indexed: those of
	// the shared runs, and further ones in very deep trees.
	for _, id := range shared.Roots {
		if wt.openInShared(t, id) > 0 {
			w.add(t, id)
		}
	}
}

// openInShared returns how many of the run root and its descendants are unfinished, as far as t awaits them. root is
// an existing run that t got in place of a new one. wt.ancestry counts only the descendants.
func (wt *waitTable) openInShared(t target, root identity.UUID) (open int) {
	if t.sharedKind() == ofTree {
		open = wt.ancestry.Open(tree.Root{ID: root, Owner: t.owner})
	}
	if wt.shared.isRootOpen[root] {
		open++
	}
	return open
}

// checkShared decides from memory whether the tree t, a run with its descendants, must keep waiting for shared trees:
// those of the existing runs that its jobs got in place of new ones. It must if a shared tree has more unfinished runs
// than are blocked by t itself, because those can still finish. Otherwise inCycle has the runs that wait for t and
// thereby block the shared runs. A canceled tree never waits for shared runs. All that also holds for a batch.
func (wt *waitTable) checkShared(t target) (inCycle []identity.UUID, mustWait bool) {
	w := &wt.shared
	// roots has the open shared trees of t.
	if len(w.roots[t]) == 0 || wt.cancelOfSharer(t) != nil {
		return nil, false
	}
	inCycle, blocked := wt.blockedBy(t)
	if slices.ContainsFunc(w.roots[t], func(root identity.UUID) bool { return wt.openInShared(t, root) > blocked[root] }) {
		return nil, true
	}
	return inCycle, false
}

// blockedBy finds the runs that directly or indirectly wait for the tree t, a run with its descendants. In blocked,
// each counts for itself and for all of its ancestors, so the caller can tell whether a whole tree is blocked.
//
// If a job of t tried to start a run that existed already, t in turn waits for that run's tree. causes has the runs
// that wait directly for t and block a run of such a tree, which is a deadlock. They are visited in id order, so the
// result is repeatable.
func (wt *waitTable) blockedBy(t target) (causes []identity.UUID, blocked map[identity.UUID]int) {
	blocked = make(map[identity.UUID]int)
	b := wt.newBlockedSearch(t.owner)
	// The walk must not expand t itself. The runs that wait for it are added one by one, to tell which of them are
	// causes.
	b.seen[t] = true
	for _, waiter := range slices.SortedFunc(maps.Keys(wt.waiting[t]), compareIDs) {
		b.addWaiting(waiter, wt.waiting[t][waiter])
		isCause := false
		for next := range b.walk {
			// Running jobs and other trees that wait for next are blocked too.
			b.addIndirect(next)
			// The walk also yields sets of runs, such as trees. Only single runs are counted.
			if next.kind != ofRun {
				continue
			}
			roots := []identity.UUID{next.id}
			if t.sharedKind() == ofTree {
				roots = append(roots, wt.ancestry.Ancestors(next.id, t.owner)...)
			}
			for _, root := range roots {
				blocked[root]++
				// sharers[root] has the trees that tried to start root and now wait for it.
				isCause = isCause || wt.shared.sharers[root][t]
			}
		}
		if isCause {
			causes = append(causes, waiter)
		}
	}
	return causes, blocked
}

// countWithShared returns how many distinct runs are open below roots, or in the trees of shared: the existing runs
// that these jobs got in place of new ones. It leaves out the shared runs that cannot end before the asking job waiter,
// which would otherwise wait for itself.
func (wt *waitTable) countWithShared(roots []identity.UUID, shared *Shared, waiter journal.Lineage) int {
	open := wt.trees.below(shared.Roots, shared.Owner)
	for _, e := range shared.Runs {
		if e.IsOpen() {
			open = append(open, e.ID())
		}
	}
	blocked := wt.blockedByJob(waiter, shared.Owner)
	open = slices.DeleteFunc(open, func(id identity.UUID) bool { return blocked[target{ofRun, id, shared.Owner}] })
	open = append(open, wt.trees.below(roots, shared.Owner)...)
	slices.SortFunc(open, compareIDs)
	return len(slices.Compact(open))
}
