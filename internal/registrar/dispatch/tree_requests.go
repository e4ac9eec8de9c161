package dispatch

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// cancelTree starts the cancel of the tree t, which is t.Root with its descendants, unless the request is only a query
// (t.Cancel is nil) or repeats a cancel that is under way. It stores a marker, so that the tree takes no new runs, and
// stops the root if that is a run of the owner. Descendants on nodes get the cancel at once, and waiting ones are
// canceled in portions. An empty answer means that the request is accepted. roots has t.Root and, in a very deep tree,
// further ids through which distant descendants are found.
func (s *queueState) cancelTree(t *queue.Tree, roots []identity.UUID) (a queue.Answer) {
	// The owner is empty if the request names none, and the root is not a stored run.
	owner := s.trees.ownerOf(t)
	switch {
	case t.Root == identity.UUID{} || owner == "":
		return refusal(queue.Unknown, "the queue has no run %v", t.Root)
	case t.Cancel == nil || s.bulk.find(t.Cancel.ID) != nil:
		return a
	}
	// With the zero id, the cancel names no single run.
	c := cancelFor(identity.UUID{}, t.Cancel)
	marked := *c
	marked.Owner = owner
	// The marker is for a tree (true), and affects only this owner's runs.
	s.markers.add(&marked, true, roots)
	if s.round.ownRun(t.Root, owner) != nil {
		s.stopRun(s.round.runAt(t.Root), c)
	}
	// A bulk change works through its runs over several transactions, and reports their count to the client. That count
	// leaves out runs on nodes that were canceled before.
	change := &bulkChange{key: c.ID, cancel: c, apply: func(e *store.Entry) bool { return s.cancelOne(e, c) }}
	var atNodes []identity.UUID
	for _, id := range s.othersOf(t, roots) {
		given := s.assigned.of(id)
		if given == nil {
			change.ids = append(change.ids, id)
			continue
		}
		atNodes = append(atNodes, id)
		if s.assigned.cancelNow(given, c) {
			change.count++
		}
	}
	// The waiting runs leave the queue now, so that none goes to a node before its turn to be canceled.
	s.bulk.extractAndStart(change)
	change.ids = append(change.ids, atNodes...)
	return a
}

// resumeTrees finishes the cancels of jobs with all their descendants that a previous leader began. Each left a marker
// in the store. resumeTrees finds the open descendants of the marked jobs, takes the waiting ones out of the dispatch
// order, and cancels them in portions, between other requests. Runs on nodes get their cancels from the periodic
// maintenance instead.
func (s *queueState) resumeTrees() {
	ids := s.ancestry.Below(func(r tree.Root) bool { return s.markers.findTree(r.Owner, r.ID) != nil })
	for _, m := range s.markers.byCancel {
		if roots := queue.SplitIDs(m.IDs); m.IsTree && len(roots) > 1 { // The steps of a chain may still wait themselves.
			ids = append(ids, roots...)
		}
	}
	ids = slices.DeleteFunc(ids, func(id identity.UUID) bool { return s.assigned.has(id) })
	s.bulk.extractAndStart(&bulkChange{ids: ids, apply: func(e *store.Entry) bool {
		c := s.markers.cancelOf(&e.Record.Run)
		// The number of markers is limited, so this one may be gone by the run's turn. The run is then not canceled.
		return c != nil && s.cancelOne(e, c)
	}})
}

// describeTree counts the unfinished runs that descend from t.Root (its tree), and those whose nodes are silent. Only
// the second count includes the root. A run records only its first and last few ancestors, so in a very deep tree,
// roots has further ids that lead to the distant runs. Their descendants overlap, so the runs are listed to count each
// once.
//
// shared has the runs that jobs of the tree asked for, but that others had already started. They count as descendants,
// unless shared is nil. Through such runs, jobs can wait for each other, so the wait of an asking job is recorded to
// detect that.
func (s *queueState) describeTree(t *queue.Tree, roots []identity.UUID, shared *Shared) (state queue.TreeState) {
	if t.IsChain() {
		return s.describeChain(t, roots)
	}
	owner := s.trees.ownerOf(t)
	state.IsRootOpen = s.round.ownRun(t.Root, owner) != nil && s.round.runAt(t.Root).IsOpen()
	state.Descendants = s.ancestry.Open(tree.Root{ID: t.Root, Owner: owner})
	if len(roots) > 1 {
		state.Descendants = len(s.trees.below(roots, owner))
	}
	// Waiter names the asking job, if any.
	if shared != nil && len(shared.Runs) > 0 {
		state.Descendants = s.waits.countWithShared(roots, shared, t.Waiter)
	}
	if shared != nil && t.Waiter != "" {
		s.waits.noteJobWait(t.Waiter, owner, slices.Concat(roots, shared.Roots), state)
	}
	isRoot := func(id identity.UUID) bool { return slices.Contains(roots, id) }
	for id, a := range s.assigned.all() {
		_, isSilent := s.detector.SilentFor(a.run.Node.UUID)
		if !isSilent && !queue.IsOverdue(&a.run) {
			continue
		}
		isOpenRoot := id == t.Root && state.IsRootOpen
		isDescendant := slices.ContainsFunc(s.ancestry.Ancestors(id, owner), isRoot)
		if isSilent && (isOpenRoot || isDescendant) {
			state.Unknown++
		} else if isDescendant {
			state.Overdue, state.OverdueRun = state.Overdue+1, id
		}
	}
	return state
}
