package dispatch

import (
	"cmp"
	"log/slog"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
)

const (
	// Limit (runs): Open runs that have parents: {bytes} of a registrar's memory, besides the room of the queue. The start
	// gets status 429; the last eighth is kept for trees with fewer than {smallTree} open runs.
	maxAncestry = 256 << 20
	smallTree   = 1024
)

// A treeTable places new runs in the trees of the jobs that start them. If a start gets an existing run instead, the
// table stores a link from these trees to that run.
type treeTable struct {
	round    *round
	ancestry *tree.Index
	markers  *markerTable
	logger   *slog.Logger

	links []link // Those that the current round has yet to write.
}

func newTreeTable(rd *round, ancestry *tree.Index, markers *markerTable, logger *slog.Logger) *treeTable {
	return &treeTable{round: rd, ancestry: ancestry, markers: markers, logger: logger}
}

// setAncestors completes the lineage of the new run r. The client names only the nearest ancestors, and the rest comes
// from the nearest one whose own lineage is known. If the named ancestors include r itself, or begin with another
// owner's run, they are invalid and r becomes a root.
//
// setAncestors refuses r if an ancestor was canceled, or if the index of ancestors is full. Otherwise it accepts r by
// returning the zero Answer.
func (tt *treeTable) setAncestors(r *journal.Run) (refused queue.Answer) {
	// Ancestors are listed from the oldest to the parent. They are runs, or calls, which have no records.
	known := namedAncestors(r)
	r.Ancestors = ""
	isForeign := func(id identity.UUID) bool { return tt.round.runAt(id) != nil && tt.round.ownRun(id, r.By) == nil }
	if len(known) == 0 || slices.Contains(known, r.ID) || isForeign(known[0]) {
		r.Parent = identity.UUID{}
		return refused
	}
	// Another owner could start a run with the id of one of these calls. Only that id is dropped, so that r stays in
	// the trees above it.
	known = slices.DeleteFunc(known, isForeign)
	if isForeign(r.Parent) {
		r.Parent = known[len(known)-1]
	}
	var above []identity.UUID
	for i, id := range slices.Backward(known) {
		if above = tt.ancestorsOf(id, r.By); above != nil {
			known = known[i:]
			break
		}
	}
	r.Ancestors = tree.Extend(above, known)
	if m := tt.markers.forbidding(r, above, known); m != nil {
		return m.refuse()
	}
	// A tree is a root with all its descendants, and open counts the unfinished runs in r's tree. The last eighth of
	// the index is reserved for small trees, so that a huge one cannot block all others.
	root, open := tt.sizeOf(r)
	if size := tt.ancestry.Size(); size > maxAncestry || size > maxAncestry-maxAncestry/8 && open >= smallTree {
		return refusal(queue.Full, "the queue is full: trees have too many open runs, and that of %v has %d; wait, or cancel a tree", root, open)
	}
	return refused
}

// namedAncestors returns the ancestors that the client of the new run r knows. The round reads them.
func namedAncestors(r *journal.Run) []identity.UUID { return r.Ancestors.With(r.Parent).IDs() }

// ancestorsOf returns the ancestors of the run id, or nil unless it belongs to the owner of the caller by. It prefers
// the entry that the current transaction read, which also covers finished runs, to the index of open runs.
func (tt *treeTable) ancestorsOf(id identity.UUID, by string) []identity.UUID {
	if r := tt.round.ownRun(id, by); r != nil && r.Ancestors != "" {
		return r.Ancestors.IDs()
	}
	return tt.ancestry.Ancestors(id, spread.OwnerOf(by))
}

// sizeOf returns the oldest ancestor of r, and how many unfinished descendants with the owner of r it has. root is zero
// if r has no ancestors.
func (tt *treeTable) sizeOf(r *journal.Run) (root identity.UUID, open int) {
	if ids := r.Ancestors.IDs(); len(ids) > 0 {
		root = ids[0]
	}
	return root, tt.ancestry.Open(tree.Root{ID: root, Owner: spread.OwnerOf(r.By)})
}

// ownerOf returns the owner of the tree t: the one that the request names, or else the owner of the root run. It
// returns "" if neither is known.
func (tt *treeTable) ownerOf(t *queue.Tree) string {
	if e := tt.round.runAt(t.Root); e != nil && t.By == "" {
		return spread.OwnerOf(e.Record.Run.By)
	}
	return spread.OwnerOf(t.By)
}

// below returns the open runs of owner that descend from any of roots.
func (tt *treeTable) below(roots []identity.UUID, owner string) []identity.UUID {
	isRoot := make(map[tree.Root]bool)
	for _, id := range roots {
		isRoot[tree.Root{ID: id, Owner: owner}] = true
	}
	return tt.ancestry.Below(func(r tree.Root) bool { return isRoot[r] })
}

// callerBatch returns the batch of the job that queues the new run of a, so that a cancel of that batch also covers
// what the new run starts. It returns zero if the new run outlives that job. The ancestors must be set.
func (tt *treeTable) callerBatch(a *queue.Add) (none identity.UUID) {
	// Zero lets the run go on forever without an attached caller.
	if a.Waiting.Unattended == 0 {
		return none
	}
	r := &a.Record.Run
	// The search begins at the parent, and skips ancestors that are not runs of this owner, such as calls.
	for _, id := range slices.Backward(r.Ancestors.IDs()) {
		if caller := tt.round.ownRun(id, r.By); caller != nil {
			// A caller without a batch passes on that of its own caller.
			return cmp.Or(caller.Batch, caller.CallerBatch)
		}
	}
	return none
}
