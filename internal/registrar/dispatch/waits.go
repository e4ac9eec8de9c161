package dispatch

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

const (
	afterCost = 448 // Roughly the bytes of memory that a run adds while it waits for others.
	// reviewFor is the time after which a round leaves further targets to the next one.
	reviewFor = 50 * time.Millisecond
)

// A target is a run, a list, a batch or a tree for whose end other runs wait.
type target struct {
	kind  string
	id    identity.UUID
	owner string
}

// The kinds of targets.
const (
	ofRun   = "run"
	ofList  = "list"
	ofBatch = "batch"
	ofTree  = "tree"
)

// A waitQueue is what a waitTable needs of the queue.
type waitQueue interface {
	// endWaits lets the runs go on, or cancels them, now that their target has ended.
	endWaits(t target, runs []identity.UUID, end *queue.Outcome)
}

// A waitTable has the runs that wait for the end of another run, a batch or a tree. It finds out when and how these
// targets end, and detects cycles of waits.
type waitTable struct {
	cfg      *Config
	round    *round
	order    *order.Machine
	ancestry *tree.Index
	assigned *assignmentTable
	markers  *markerTable
	trees    *treeTable
	uniques  *uniques
	queue    waitQueue

	waiting    map[target]map[identity.UUID]identity.UUID // The batch of each run.
	dependents int
	due        map[target]bool // These may have ended.
	polled     map[target]bool // These may end without a word to the dispatcher. They are due with the next maintenance.
	shared     sharedWaits
	jobs       jobWaits
	lists      listWaits
	steps      map[identity.UUID]step // The open runs that wait for other work, or have done so.
}

// newWaitTable returns an empty table of the runs that wait for other work to end. It hands them to q when that work
// has ended.
func newWaitTable(
	cfg *Config, rd *round, o *order.Machine, ancestry *tree.Index,
	assigned *assignmentTable, markers *markerTable, trees *treeTable, q waitQueue,
) *waitTable {
	return &waitTable{
		cfg: cfg, round: rd, order: o, ancestry: ancestry, assigned: assigned, markers: markers, trees: trees, queue: q,
		waiting: make(map[target]map[identity.UUID]identity.UUID),
		due:     make(map[target]bool),
		polled:  make(map[target]bool),
		shared:  newSharedWaits(),
		jobs:    make(jobWaits),
		lists:   newListWaits(),
		steps:   make(map[identity.UUID]step),
	}
}

// hasOpenDependency reports whether the waiting run e has a target that has not ended.
func hasOpenDependency(e *store.Entry) bool {
	return e.Waiting.Plan != nil && e.Record.Run.After != identity.UUID{} && e.Waiting.AfterEnd == nil
}

// targetOf returns what the run r depends on: the list or batch with the id r.After, the run with that id and all its
// descendants (ofTree), or that run alone. w.Plan is nil if r has no scheduling options.
func targetOf(r *journal.Run, w *queue.Waiting) target {
	t := target{ofRun, r.After, spread.OwnerOf(r.By)}
	switch {
	case runopt.IsList(r.After):
		t.kind = ofList
	case w.IsAfterBatch:
		t.kind = ofBatch
	case w.Plan != nil && w.Plan.AfterTree:
		t.kind = ofTree
	}
	return t
}

// add records that the run e waits for its dependency (target), if it has an unfinished one. A new target is marked as
// due for a check, because it may have ended already.
func (wt *waitTable) add(e *store.Entry) {
	if !hasOpenDependency(e) {
		return
	}
	t := targetOf(&e.Record.Run, e.Waiting)
	if wt.waiting[t] == nil {
		wt.waiting[t], wt.due[t] = make(map[identity.UUID]identity.UUID), true
	}
	// The search for cycles needs the batch, which cannot end before this run.
	wt.waiting[t][e.ID()] = e.Record.Run.Batch
	wt.dependents++
	if t.kind == ofList {
		wt.keepList(t)
	}
}

// remove stops tracking the dependency of the run e, if it has an unfinished one.
func (wt *waitTable) remove(e *store.Entry) {
	wt.removeRun(targetOf(&e.Record.Run, e.Waiting), e.ID())
}

// removeRun records that run no longer waits for t, and forgets t after its last waiting run. It may be repeated.
func (wt *waitTable) removeRun(t target, run identity.UUID) {
	if _, ok := wt.waiting[t][run]; ok {
		delete(wt.waiting[t], run)
		wt.dependents--
	}
	if len(wt.waiting[t]) == 0 {
		wt.forget(t)
	}
}

// forget removes the dependency t from all indexes, once no run waits for it.
func (wt *waitTable) forget(t target) {
	wt.shared.forget(t)
	delete(wt.waiting, t)
	delete(wt.due, t)
	delete(wt.polled, t)
}

// markDue marks the dependency t to be checked in the next round, if any run waits for it.
func (wt *waitTable) markDue(t target) {
	if wt.waiting[t] != nil {
		wt.due[t] = true
	}
}

// hasDue reports whether a target may have ended, and has not been looked at.
func (wt *waitTable) hasDue() bool { return len(wt.due) > 0 }

// memory returns roughly how many bytes the table takes.
func (wt *waitTable) memory() int {
	return afterCost*(wt.dependents+wt.shared.count) + memberCost*wt.lists.members
}

// poll is called periodically. It schedules a check of the dependencies in wt.polled, which can end without the
// dispatcher noticing. A job that waits for a run and its descendants asks about them repeatedly, so poll also forgets
// the jobs that have stopped asking.
func (wt *waitTable) poll() {
	for t := range wt.polled {
		wt.markDue(t)
	}
	clear(wt.polled)
	wt.pollLists()
	wt.jobs.expire(wt.round.now)
}

// isAfterBatch reports whether r.After, the dependency of the new run r, names a batch of its owner. A run with that id
// takes precedence. The run's own batch and open batches are known in memory, so only other ids need the history.
func (wt *waitTable) isAfterBatch(ctx context.Context, r *journal.Run) (bool, error) {
	switch owner := spread.OwnerOf(r.By); {
	case runopt.IsList(r.After), wt.round.ownRun(r.After, owner) != nil:
		return false, nil
	case r.After == r.Batch || wt.order.IsOpen(order.BatchKey{ID: r.After, Owner: owner}):
		return true, nil
	default:
		return wt.cfg.Past.HasBatch(ctx, r.After, owner)
	}
}

// check refuses the new run r if it could never begin: the work that it waits for does not exist, or waits for r in
// turn. Otherwise it returns the zero Answer.
func (wt *waitTable) check(r *journal.Run, w *queue.Waiting) (refused queue.Answer) {
	if r.After != (identity.UUID{}) {
		switch {
		// The plan has the scheduling options. Without one, the dependency would be ignored.
		case w.Plan == nil:
			return refusal(queue.Invalid, "a run that waits for others needs a plan")
		case runopt.IsList(r.After):
			if refused := wt.checkList(r, targetOf(r, w)); refused.Refusal != 0 {
				return refused
			}
		// AfterTree asks to wait for a run and all its descendants.
		case w.IsAfterBatch && w.Plan.AfterTree:
			return refusal(queue.Invalid, "after-tree needs a run, and %v is a batch; use after", r.After)
		// A run that waits for itself is not stored yet, and is refused below as a cycle.
		case !w.IsAfterBatch && r.After != r.ID && wt.round.ownRun(r.After, r.By) == nil:
			return refusal(queue.Invalid, "after: %s has no run or batch %v; queue that first", spread.OwnerOf(r.By), r.After)
		}
	}
	if t, ok := wt.findCycle(r, w); ok {
		return refusal(queue.Invalid, "after: that is a cycle: the run would wait for %s %v, which cannot end before this run; change its after, group or batch", t.kind, t.id)
	}
	return refused
}

// findCycle reports whether the new run r would deadlock, and on what. It walks everything that cannot end before r:
// its batch, its trees (r or one of its ancestors, together with all descendants), and whatever waits for these. There
// is a cycle if the walk reaches the dependency of r, or a run ahead of r in its group.
//
// A run without a dependency can close a cycle only by waiting in a group while other runs have dependencies, so most
// starts skip the search.
func (wt *waitTable) findCycle(r *journal.Run, w *queue.Waiting) (_ target, isFound bool) {
	// The runs of a group start one after another. A run with Replace cancels those ahead instead of waiting for their
	// turns, so they cannot block it.
	waitsInGroup := r.Group != "" && !w.Replace
	if r.After == (identity.UUID{}) && (!waitsInGroup || wt.dependents == 0) {
		return target{}, false
	}
	dependency := targetOf(r, w)
	b := wt.newBlockedSearch(dependency.owner)
	b.addRun(r.ID, r.Batch)
	b.add(ofTree, r.Ancestors.IDs()...)
	for t := range b.walk {
		isAheadInGroup := waitsInGroup && t.kind == ofRun && wt.order.GroupOf(t.id) == r.Group
		if t == dependency || isAheadInGroup {
			return t, true
		}
	}
	return target{}, false
}

// resolveDue checks the dependencies (targets) that may have ended, and hands the runs that waited for finished ones to
// the queue. A target is a run, a batch, or a run with all its descendants. One that is known to be unfinished needs no
// read of the store.
//
// Both loops stop after reviewFor, so that requests are not held up. resolveDue must precede the changes of the current
// transaction (round), because the history sees only what is committed.
func (wt *waitTable) resolveDue(ctx context.Context) error {
	var targets []target
	var ids []identity.UUID
	began := time.Now()
	for t := range wt.due {
		// Targets beyond the limits of one round stay due for the next.
		if len(targets) == roundRuns || time.Since(began) > reviewFor {
			break
		}
		// The end of its last run makes the target due again.
		if wt.isOpen(t) {
			delete(wt.due, t)
			continue
		}
		if t.kind == ofList {
			delete(wt.due, t)
			if err := wt.resolveList(ctx, t); err != nil {
				return err
			}
			continue
		}
		// A job that starts a run may get an existing one instead. The target must wait for that run too, although it
		// is no descendant, so it is checked again periodically.
		if _, mustWait := wt.checkShared(t); mustWait {
			delete(wt.due, t)
			wt.polled[t] = true
			continue
		}
		targets, ids = append(targets, t), append(ids, t.id)
	}
	if len(targets) == 0 {
		return nil
	}
	entries, err := wt.round.store.Get(ctx, ids, false /* no bodies */)
	if err != nil {
		return err
	}
	// The outcome of several runs needs a search of the history, which must not hold up requests for long either.
	limited, stop := context.WithTimeout(ctx, pastTimeout)
	defer stop()
	began = time.Now()
	for i, t := range targets {
		delete(wt.due, t)
		// The outcome is nil if the target turns out to be unfinished.
		if end := wt.endOf(limited, t, entries[i]); end != nil {
			if err := wt.findCancel(ctx, end); err != nil {
				return err
			}
			wt.resolve(t, slices.Collect(maps.Keys(wt.waiting[t])), end)
		}
		if time.Since(began) > reviewFor {
			break
		}
	}
	return nil
}

// isOpen reports whether the dependency t, a batch or a run with all its descendants (ofTree), is known to include an
// unfinished run. That saves a read of the store.
func (wt *waitTable) isOpen(t target) bool {
	switch t.kind {
	case ofList:
		l := wt.lists.all[t]
		return l != nil && len(l.open) > 0
	case ofBatch:
		return wt.order.IsOpen(order.BatchKey{ID: t.id, Owner: t.owner})
	case ofTree:
		return wt.ancestry.Open(tree.Root{ID: t.id, Owner: t.owner}) > 0
	}
	// For a single run, only the store can tell.
	return false
}

// endOf returns the outcome of the dependency t, or nil if it is unfinished. e is the entry with the id of t, or nil.
// If the history fails or cannot tell yet, the
// next maintenance checks t again. A tree is a run with all its descendants. If it did not succeed, a cancel of the
// whole tree takes precedence over the failure of one run.
func (wt *waitTable) endOf(ctx context.Context, t target, e *store.Entry) (end *queue.Outcome) {
	var err error
	switch {
	case t.kind == ofBatch:
		end, err = wt.endOfBatch(ctx, t)
	case e == nil || e.Record == nil:
		return &queue.Outcome{State: journal.RunLost, Reason: "the history no longer has it"}
	case e.IsOpen():
		return nil
	case t.kind == ofTree:
		end, err = wt.endOfTree(ctx, t, &e.Record.Run)
	default:
		return e.Outcome()
	}
	if end == nil || err != nil {
		wt.polled[t] = true
		return nil
	}
	if t.kind == ofTree && end.State != journal.RunOK {
		return cmp.Or(wt.markers.outcomeOfTree(&e.Record.Run), end)
	}
	return end
}

// resolve ends the wait of the runs ids for their dependency t, whose outcome is end. The queue then releases or
// cancels them in id order, which is the oldest first.
func (wt *waitTable) resolve(t target, ids []identity.UUID, end *queue.Outcome) {
	slices.SortFunc(ids, compareIDs)
	for _, id := range ids {
		wt.removeRun(t, id)
	}
	wt.queue.endWaits(t, ids, end)
}

func compareIDs(a, b identity.UUID) int { return slices.Compare(a[:], b[:]) }

// noteEnd schedules a check of each dependency that may have ended with the run r: the run itself, its tree (r with all
// its descendants), its batch, and the trees of the ancestors in emptied, whose last unfinished descendant it was.
func (wt *waitTable) noteEnd(r *journal.Run, emptied []tree.Root) {
	// Other trees may wait for r as a shared run, one that their jobs got in place of a new run. They must no longer
	// count it as open.
	delete(wt.shared.isRootOpen, r.ID)
	delete(wt.steps, r.ID)
	wt.noteMemberEnd(r.ID)
	for _, root := range emptied {
		wt.markDue(target{ofTree, root.ID, root.Owner})
	}
	owner := spread.OwnerOf(r.By)
	wt.markDue(target{ofRun, r.ID, owner})
	wt.markDue(target{ofTree, r.ID, owner})
	wt.markDue(target{ofBatch, r.Batch, owner})
}
