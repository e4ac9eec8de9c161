// Package tree knows which open runs descend from which runs and jobs. It is pure: it has no goroutine, clock, lock or
// I/O.
//
// Each run carries its [journal.Lineage], so nothing is kept of an ancestor that has ended. A long lineage lacks its
// middle. A tree that begins there needs further roots, which are some generations below the first.
package tree

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A Root is a run or a job, as the ancestor of the runs of one owner. Clients name it, so it gives no power over
// others.
type Root struct {
	ID    identity.UUID
	Owner string
}

// An Index holds the open runs that have parents. Use [New] to make one.
type Index struct {
	runs     map[identity.UUID]*family
	families map[familyKey]*family
	open     map[Root]int          // How many descendants each has.
	named    map[identity.UUID]int // How many families have each ancestor.
	deep     int                   // How many runs have a lineage that may lack its middle.
	size     int
}

type familyKey struct {
	owner     string
	ancestors journal.Lineage
}

// A family is what the children of one parent share.
type family struct {
	familyKey
	ids  []identity.UUID // Of the ancestors.
	runs int
}

// Roughly how many bytes of memory the parts of an index take.
const (
	runCost      = 40
	familyCost   = 192
	ancestorCost = 96
)

// New returns an empty index.
func New() *Index {
	return &Index{
		runs: make(map[identity.UUID]*family), families: make(map[familyKey]*family),
		open: make(map[Root]int), named: make(map[identity.UUID]int),
	}
}

// Size returns roughly how many bytes of memory x takes.
func (x *Index) Size() int { return x.size }

// Add indexes an unfinished run under its ancestors, unless it has none or is already indexed. Siblings share one list
// of ancestors, a family, so its memory is counted only once.
func (x *Index) Add(run identity.UUID, owner string, ancestors journal.Lineage) {
	if ancestors == "" || x.runs[run] != nil {
		return
	}
	key := familyKey{owner, ancestors}
	fam := x.families[key]
	if fam == nil {
		fam = &family{familyKey: key, ids: ancestors.IDs()}
		x.families[key] = fam
		x.countFamily(fam, +1)
	}
	x.runs[run] = fam
	// Each ancestor now has one more unfinished descendant.
	x.count(fam, +1)
}

// Remove removes a run, and returns the ancestors whose last unfinished descendant it was. Siblings share one list of
// ancestors (family), which is deleted with the last of them. A run without ancestors is not in the index.
func (x *Index) Remove(run identity.UUID) (emptied []Root) {
	fam := x.runs[run]
	if fam == nil {
		return nil
	}
	delete(x.runs, run)
	// This lowers fam.runs, and each ancestor's number of unfinished descendants.
	emptied = x.count(fam, -1)
	if fam.runs == 0 {
		delete(x.families, fam.familyKey)
		x.countFamily(fam, -1)
	}
	return emptied
}

// countFamily accounts for fam, the list of ancestors that siblings share, when it is created (sign 1) or deleted (sign
// -1). It updates the estimate of memory, and how many families name each ancestor.
func (x *Index) countFamily(fam *family, sign int) {
	x.size += sign * (familyCost + ancestorCost*len(fam.ids))
	for _, id := range fam.ids {
		x.named[id] += sign
		if x.named[id] == 0 {
			delete(x.named, id)
		}
	}
}

// count adds one run to the counts of the ancestors in fam if sign is 1, and subtracts it if sign is -1. It returns the
// ancestors that have no unfinished descendant left. A long list of ancestors keeps only LineageEnd ids at each end.
// x.deep counts the runs whose list may be cut like this, because a search for one ancestor can miss them.
func (x *Index) count(fam *family, sign int) (emptied []Root) {
	fam.runs += sign
	// x.size estimates the memory of the index in bytes.
	x.size += sign * runCost
	if len(fam.ids) == 2*journal.LineageEnd {
		x.deep += sign
	}
	for _, id := range fam.ids {
		root := Root{id, fam.owner}
		x.open[root] += sign
		if x.open[root] == 0 {
			delete(x.open, root)
			emptied = append(emptied, root)
		}
	}
	return emptied
}

// Ancestors returns the ancestors of a run of that owner, or nil. The caller must not modify them. The index has only
// open runs that have a parent.
func (x *Index) Ancestors(run identity.UUID, owner string) []identity.UUID {
	if fam := x.runs[run]; fam != nil && fam.owner == owner {
		return fam.ids
	}
	return nil
}

// Open returns how many runs have root in their lineage.
func (x *Index) Open(root Root) int { return x.open[root] }

// IsAncestor reports whether a run of any owner has id in its lineage.
func (x *Index) IsAncestor(id identity.UUID) bool { return x.named[id] > 0 }

// IsDeep reports whether a tree may need more than one root.
func (x *Index) IsDeep() bool { return x.deep > 0 }

// Below returns the open runs that have an ancestor for which isRoot returns true. Siblings share one list of ancestors
// (family), so each list is tested once. If any matches, Below scans all runs.
func (x *Index) Below(isRoot func(Root) bool) (runs []identity.UUID) {
	selected := make(map[*family]bool)
	for _, fam := range x.families {
		if slices.ContainsFunc(fam.ids, func(id identity.UUID) bool { return isRoot(Root{id, fam.owner}) }) {
			selected[fam] = true
		}
	}
	if len(selected) == 0 {
		return nil
	}
	for id, fam := range x.runs {
		if selected[fam] {
			runs = append(runs, id)
		}
	}
	return runs
}

// Extend returns the lineage of a new run. callers has the nearest run and the calls below it, and above has the
// ancestors of that run. If not all fit, the last calls before the direct parent are left out. Calls have no records,
// so a long chain of them would keep a search of a deep tree from getting from one run to the next.
func Extend(above, callers []identity.UUID) journal.Lineage {
	last := len(callers) - 1
	room := max(journal.LineageEnd/2, 2*journal.LineageEnd-len(above))
	return journal.Lineage("").With(slices.Concat(above, callers[:min(last, room-1)], callers[last:])...)
}

// IsKept reports whether all further descendants will have root in their lineage, given one lineage that has it.
func IsKept(root identity.UUID, ancestors journal.Lineage) bool {
	return slices.Index(ancestors.IDs(), root) < journal.LineageEnd
}

// NextRoot returns an ancestor from which to continue the search for the descendants of root. ancestors lists the jobs
// above one run, from the top down. A long list keeps only its first and last LineageEnd ids, so deep descendants no
// longer name root. ok is false if root is absent or among the first ids, which are never dropped, or if this list ends
// too soon below root.
//
// The next root is only halfway to the depth at which the lists lose root. This margin is needed because some
// descendants are plain calls, which leave no record from which to read a list.
func NextRoot(root identity.UUID, ancestors journal.Lineage) (next identity.UUID, ok bool) {
	ids := ancestors.IDs()
	i := slices.Index(ids, root)
	if i < journal.LineageEnd || i+journal.LineageEnd/2 >= len(ids) {
		return next, false
	}
	return ids[i+journal.LineageEnd/2], true
}
