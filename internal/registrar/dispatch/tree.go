package dispatch

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spread"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/journal"
)

const (
	// Limit (runs): Open runs that have parents: {bytes} of a registrar's memory, besides the room of the queue. The start
	// gets status 429; the last eighth is kept for trees with fewer than {smallTree} open runs.
	maxAncestry = 256 << 20
	smallTree   = 1024
	// joinWithin is how long a run that starts without the queue counts for its tree before the store has it.
	joinWithin = 10 * time.Second
)

// A treeTable places new runs in the trees of the jobs that start them. If a start gets an existing run instead, the
// table stores a link from these trees to that run.
type treeTable struct {
	round    *round
	ancestry *tree.Index
	markers  *markerTable

	links []link // Those that the current round has yet to write.
}

func newTreeTable(rd *round, ancestry *tree.Index, markers *markerTable) *treeTable {
	return &treeTable{round: rd, ancestry: ancestry, markers: markers}
}

// setAncestors completes the ancestors that the client of the new run r has named. It drops them all if one is r itself, or
// the first has another owner. It returns a refusal if a cancel has met one of them or trees take too much memory, or else
// the zero Answer.
func (tt *treeTable) setAncestors(r *journal.Run) (refused queue.Answer) {
	known := namedAncestors(r)
	r.Ancestors = ""
	isForeign := func(id identity.UUID) bool { return tt.round.runAt(id) != nil && tt.round.ownRun(id, r.By) == nil }
	if len(known) == 0 || slices.Contains(known, r.ID) || isForeign(known[0]) {
		r.Parent = identity.UUID{}
		return refused
	}
	// Another owner may give a run the id of a call in between. That must not cut r from the trees above that call.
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
	root, open := tt.sizeOf(r)
	if size := tt.ancestry.Size(); size > maxAncestry || size > maxAncestry-maxAncestry/8 && open >= smallTree {
		return refusal(queue.Full, "the queue is full: trees have too many open runs, and that of %v has %d; wait, or cancel a tree", root, open)
	}
	return refused
}

// namedAncestors returns the ancestors that the client of the new run r knows. The round reads them.
func namedAncestors(r *journal.Run) []identity.UUID { return r.Ancestors.With(r.Parent).IDs() }

// ancestorsOf returns the ancestors of id, if that is a run with the owner of the caller by.
func (tt *treeTable) ancestorsOf(id identity.UUID, by string) []identity.UUID {
	if r := tt.round.ownRun(id, by); r != nil && r.Ancestors != "" {
		return r.Ancestors.IDs()
	}
	return tt.ancestry.Ancestors(id, spread.OwnerOf(by))
}

// sizeOf returns the first ancestor of r, if it has any, and how many open descendants that has.
func (tt *treeTable) sizeOf(r *journal.Run) (root identity.UUID, open int) {
	if ids := r.Ancestors.IDs(); len(ids) > 0 {
		root = ids[0]
	}
	return root, tt.ancestry.Open(tree.Root{ID: root, Owner: spread.OwnerOf(r.By)})
}

// ownerOf returns the owner of the runs of t, or "".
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

// callerBatch returns the batch of the nearest run above the new run of a, if the new one ends with the job that has
// queued it. Otherwise it returns zero. The ancestors must be set.
func (tt *treeTable) callerBatch(a *queue.Add) (none identity.UUID) {
	if a.Waiting.Unattended == 0 { // It outlasts the job that has queued it.
		return none
	}
	r := &a.Record.Run
	for _, id := range slices.Backward(r.Ancestors.IDs()) {
		if caller := tt.round.ownRun(id, r.By); caller != nil {
			return cmp.Or(caller.Batch, caller.CallerBatch)
		}
	}
	return none
}
