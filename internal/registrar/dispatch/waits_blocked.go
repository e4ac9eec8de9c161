package dispatch

import "github.com/tandem-actors/tandem/identity"

// A blockedSearch is a breadth-first search for the runs, batches and trees of an owner that cannot end before certain runs.
type blockedSearch struct {
	waits   *waitTable
	owner   string
	seen    map[target]bool
	pending []target
}

func (wt *waitTable) newBlockedSearch(owner string) *blockedSearch {
	return &blockedSearch{waits: wt, owner: owner, seen: make(map[target]bool)}
}

// add queues the runs, batches or trees with these ids for the search. It skips those already seen, and the zero id,
// which stands for no batch.
func (b *blockedSearch) add(kind string, ids ...identity.UUID) {
	for _, id := range ids {
		if t := (target{kind, id, b.owner}); id != (identity.UUID{}) && !b.seen[t] {
			b.seen[t] = true
			b.pending = append(b.pending, t)
		}
	}
}

// addRun marks a run as blocked, along with all that cannot end before it: its batch, the tree that it is the root of,
// and the tree of each ancestor.
func (b *blockedSearch) addRun(run, batch identity.UUID) {
	b.add(ofRun, run)
	b.add(ofBatch, batch)
	b.add(ofTree, run)
	b.add(ofTree, b.waits.ancestry.Ancestors(run, b.owner)...)
}

// addWaiting marks a run as blocked, unless the search saw it already. The runs behind it in its group are blocked too,
// because a group runs them one after another.
func (b *blockedSearch) addWaiting(run, batch identity.UUID) {
	if !b.seen[target{ofRun, run, b.owner}] {
		b.addRun(run, batch)
		b.waits.order.Following(run, b.addRun)
	}
}

// walk yields each blocked run, batch or tree once, breadth first. The runs that wait for it are blocked too, and join
// the search. The caller may add more meanwhile.
func (b *blockedSearch) walk(yield func(target) bool) {
	for len(b.pending) > 0 {
		t := b.pending[0]
		b.pending = b.pending[1:]
		if !yield(t) {
			return
		}
		for run, batch := range b.waits.waiting[t] {
			b.addWaiting(run, batch)
		}
	}
}
