package dispatch

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spread"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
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

// join adds a run that starts without the queue to the tree of its parent, so that cancels and waits include it. The
// answer has the run with all of its ancestors, or a refusal. A run that has a state exists already, and is only shared.
func (s *queueState) join(r *journal.Run) queue.Answer {
	if r.State != "" {
		s.trees.shareEarlier(r, r.ID)
		return queue.Answer{}
	}
	if refused := s.trees.setAncestors(r); refused.Refusal != 0 {
		return refused
	}
	if r.Ancestors != "" && s.round.entries[r.ID] == nil && !s.assigned.has(r.ID) {
		run := journal.Run{ID: r.ID, By: r.By, Batch: r.Batch, Node: r.Node, State: journal.RunRunning, Ancestors: r.Ancestors}
		s.assigned.addJoined(&run)
		s.opened(&run)
	}
	return queue.Answer{Run: r}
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

// cancelTree begins the cancel of t, if it asks for one (Q18). It marks the roots, passes the cancel to the runs on nodes,
// and leaves the waiting ones to a bulk change.
func (s *queueState) cancelTree(t *queue.Tree, roots []identity.UUID) (a queue.Answer) {
	owner := s.trees.ownerOf(t)
	switch {
	case t.Root == identity.UUID{} || owner == "":
		return refusal(queue.Unknown, "the queue has no run %v", t.Root)
	case t.Cancel == nil || s.bulk.find(t.Cancel.ID) != nil:
		return a
	}
	c := cancelFor(identity.UUID{}, t.Cancel)
	marked := *c
	marked.Owner = owner
	s.markers.add(&marked, true, roots)
	if s.round.ownRun(t.Root, owner) != nil {
		s.stopRun(s.round.runAt(t.Root), c)
	}
	change := &bulkChange{key: c.ID, cancel: c, apply: func(e *store.Entry) bool { return s.cancelOne(e, c) }}
	for _, id := range s.trees.below(roots, owner) {
		if given := s.assigned.of(id); given == nil {
			change.ids = append(change.ids, id)
		} else if s.assigned.cancelNow(given, c) {
			change.count++
		}
	}
	s.bulk.extractAndStart(change)
	return a
}

// extractAndStart takes the runs of change out of the order, and adds change.
func (bt *bulkTable) extractAndStart(change *bulkChange) {
	slices.SortFunc(change.ids, compareIDs) // The store has neighbors on one page.
	bt.order.RemoveAll(change.ids)
	bt.start(change)
}

// resumeTrees goes on with the cancels of trees that an earlier term has begun. Maintenance reaches the runs on nodes.
func (s *queueState) resumeTrees() {
	ids := s.ancestry.Below(func(r tree.Root) bool { return s.markers.findTree(r.Owner, r.ID) != nil })
	ids = slices.DeleteFunc(ids, func(id identity.UUID) bool { return s.assigned.has(id) })
	s.bulk.extractAndStart(&bulkChange{ids: ids, apply: func(e *store.Entry) bool {
		c := s.markers.cancelOf(&e.Record.Run)
		return c != nil && s.cancelOne(e, c)
	}})
}

// describeTree counts the open runs of t. shared may be nil.
func (s *queueState) describeTree(t *queue.Tree, roots []identity.UUID, shared *Shared) (state queue.TreeState) {
	owner := s.trees.ownerOf(t)
	state.IsRootOpen = s.round.ownRun(t.Root, owner) != nil && s.round.runAt(t.Root).IsOpen()
	state.Descendants = s.ancestry.Open(tree.Root{ID: t.Root, Owner: owner})
	if len(roots) > 1 {
		state.Descendants = len(s.trees.below(roots, owner))
	}
	if shared != nil && len(shared.Runs) > 0 {
		state.Descendants = s.waits.countWithShared(roots, shared, t.Waiter)
	}
	if shared != nil && t.Waiter != "" {
		s.waits.noteJobWait(t.Waiter, owner, slices.Concat(roots, shared.Roots), state)
	}
	isRoot := func(id identity.UUID) bool { return slices.Contains(roots, id) }
	for id, a := range s.assigned.all() {
		if _, isSilent := s.detector.SilentFor(a.run.Node.UUID); !isSilent {
			continue
		}
		isOpenRoot := id == t.Root && state.IsRootOpen
		if isOpenRoot || slices.ContainsFunc(s.ancestry.Ancestors(id, owner), isRoot) {
			state.Unknown++
		}
	}
	return state
}
