package dispatch

import "github.com/tandem-actors/tandem/identity"

// A blockedSearch is a breadth-first search for the runs, batches and trees of an owner that cannot end before certain
// runs.
type blockedSearch struct {
	waits   *waitTable
	owner   string
	seen    map[target]bool
	pending []target
}

func (wt *waitTable) newBlockedSearch(owner string) *blockedSearch {
	return &blockedSearch{waits: wt, owner: owner, seen: make(map[target]bool)}
}

// add queues ids for the search for blocked work. kind says whether each names a run, a batch, or a run with all its
// descendants. It skips those already seen, and the zero id, which stands for no batch.
func (b *blockedSearch) add(kind string, ids ...identity.UUID) {
	for _, id := range ids {
		if t := (target{kind, id, b.owner}); id != (identity.UUID{}) && !b.seen[t] {
			b.seen[t] = true
			b.pending = append(b.pending, t)
		}
	}
}

// addRun adds run to the search for blocked work, along with all that cannot end before it: its lists, batch and tree,
// and the tree of each ancestor. A tree is a run with all its descendants.
func (b *blockedSearch) addRun(run, batch identity.UUID) {
	b.add(ofRun, run)
	for _, list := range b.waits.lists.with[run] {
		b.add(ofList, list.id)
	}
	b.add(ofBatch, batch)
	b.add(ofTree, run)
	b.add(ofTree, b.waits.ancestry.Ancestors(run, b.owner)...)
}

// addWaiting adds run, which waits for blocked work, to the search for all that is blocked, unless the search saw it
// already. The runs behind it in its group are blocked too, because a group runs them one after another.
func (b *blockedSearch) addWaiting(run, batch identity.UUID) {
	if !b.seen[target{ofRun, run, b.owner}] {
		b.addRun(run, batch)
		b.waits.order.Following(run, b.addRun)
	}
}

// walk yields, once each and breadth first, the work that cannot end before the runs that were added to b. An item is a
// run, a batch, or a run with all its descendants. The runs that wait for an item cannot end either, and join the
// search. The caller may add more meanwhile.
func (b *blockedSearch) walk(yield func(target) bool) {
	for len(b.pending) > 0 {
		t := b.pending[0]
		b.pending = b.pending[1:]
		if !yield(t) {
			return
		}
		if f := b.waits.uniques.followers[t.id]; f != nil && t.kind == ofRun {
			b.addWaiting(f.run, f.batch)
		}
		for run, batch := range b.waits.waiting[t] {
			b.addWaiting(run, batch)
		}
	}
}
