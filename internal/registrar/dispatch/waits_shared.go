package dispatch

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// Shared has the runs that a tree has asked for, and that others have started (Q22). It includes the runs that their
// trees have asked for in turn.
type Shared struct {
	Owner    string
	Runs     []*store.Entry
	Roots    []identity.UUID // The ids of the runs, and the further roots that their trees need.
	LacksRun bool            // The history no longer has one of them.
}

// ErrTooLarge is matched by an error of [Past.Shared] that will not pass.
var ErrTooLarge = errors.New("the tree is too large to follow")

// sharedWaits has the awaited trees whose own runs have ended, while shared trees are open. These targets are polled,
// because any start may close a cycle. With this index, a poll takes no read of the store.
type sharedWaits struct {
	roots   map[target][]identity.UUID        // The open shared trees of each target.
	lineage map[target]journal.Lineage        // The ancestors of its root, whose cancel ends the wait.
	sharers map[identity.UUID]map[target]bool // The inverse of roots.
	isOpen  map[identity.UUID]bool            // Those of the roots that are open runs themselves.
	count   int                               // The sum of the lengths of roots.
}

func newSharedWaits() sharedWaits {
	return sharedWaits{
		roots: make(map[target][]identity.UUID), lineage: make(map[target]journal.Lineage),
		sharers: make(map[identity.UUID]map[target]bool), isOpen: make(map[identity.UUID]bool),
	}
}

func (w *sharedWaits) add(t target, root identity.UUID) {
	if w.sharers[root] == nil {
		w.sharers[root] = make(map[target]bool)
	}
	w.sharers[root][t] = true
	w.roots[t] = append(w.roots[t], root)
	w.count++
}

func (w *sharedWaits) forget(t target) {
	for _, root := range w.roots[t] {
		delete(w.sharers[root], t)
		if len(w.sharers[root]) == 0 {
			delete(w.sharers, root)
			delete(w.isOpen, root)
		}
	}
	w.count -= len(w.roots[t])
	delete(w.roots, t)
	delete(w.lineage, t)
}

// endOfTree returns how the tree t has ended with its shared runs, or nil. Its root is over. If the open shared runs all
// wait for t in turn, it breaks that cycle: the runs that hold them up go on with the outcome so far.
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
	if len(shared.Runs) == 0 && !shared.LacksRun {
		return end, nil
	}
	wt.followShared(t, root, shared)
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
	wt.resolve(t, inCycle, end)
	return wt.markers.outcomeOfTree(root), nil // A canceled tree does not wait for the work of others.
}

// followShared notes which of the shared trees of t are open.
func (wt *waitTable) followShared(t target, root *journal.Run, shared *Shared) {
	w := &wt.shared
	w.forget(t)
	w.lineage[t] = root.Ancestors
	for _, e := range shared.Runs {
		if e.IsOpen() {
			wt.queue.discover(e)
			w.isOpen[e.ID()] = true
		}
	}
	for _, id := range shared.Roots {
		if wt.openInShared(id, t.owner) > 0 {
			w.add(t, id)
		}
	}
}

// openInShared returns how many runs of a followed tree are open, including its root.
func (wt *waitTable) openInShared(root identity.UUID, owner string) int {
	open := wt.ancestry.Open(tree.Root{ID: root, Owner: owner})
	if wt.shared.isOpen[root] {
		open++
	}
	return open
}

// checkShared reports whether t has a shared run that is known to be open, and can end before t does. Otherwise it
// returns the runs that wait for t, and thereby hold up its shared runs.
func (wt *waitTable) checkShared(t target) (inCycle []identity.UUID, mustWait bool) {
	w := &wt.shared
	if len(w.roots[t]) == 0 || wt.markers.findTree(t.owner, append(w.lineage[t].IDs(), t.id)...) != nil {
		return nil, false
	}
	inCycle, blocked := wt.blockedBy(t)
	if slices.ContainsFunc(w.roots[t], func(root identity.UUID) bool { return wt.openInShared(root, t.owner) > blocked[root] }) {
		return nil, true
	}
	return inCycle, false
}

// blockedBy counts, for each shared tree of t, the runs that cannot end before t has ended. causes has runs that wait
// for t and hold these up, at least one for each.
func (wt *waitTable) blockedBy(t target) (causes []identity.UUID, blocked map[identity.UUID]int) {
	blocked = make(map[identity.UUID]int)
	b := wt.newBlockedSearch(t.owner)
	b.seen[t] = true // Its waiting runs are added one by one, to tell which are causes.
	for _, waiter := range slices.SortedFunc(maps.Keys(wt.waiting[t]), compareIDs) {
		b.addWaiting(waiter, wt.waiting[t][waiter])
		isCause := false
		for next := range b.walk {
			b.addIndirect(next)
			if next.kind != ofRun {
				continue
			}
			for _, root := range slices.Concat(wt.ancestry.Ancestors(next.id, t.owner), []identity.UUID{next.id}) {
				blocked[root]++
				isCause = isCause || wt.shared.sharers[root][t]
			}
		}
		if isCause {
			causes = append(causes, waiter)
		}
	}
	return causes, blocked
}

// countWithShared returns how many runs are open below roots, or in the trees of shared. It leaves out the shared runs
// that cannot end before the job waiter, which would otherwise wait for itself.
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
