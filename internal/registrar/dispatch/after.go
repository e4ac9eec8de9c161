package dispatch

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spread"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

const (
	afterCost = 448 // Roughly the bytes of memory that a run adds while it waits for others.
	// reviewFor is the time after which a round leaves further targets to the next one.
	reviewFor = 50 * time.Millisecond
)

// A target is what runs wait for (Q19).
type target struct {
	kind  string
	id    identity.UUID
	owner string
}

// The kinds of targets.
const (
	ofRun   = "run"
	ofBatch = "batch"
	ofTree  = "tree"
)

// afters has the runs that wait for targets.
type afters struct {
	waiting map[target]map[identity.UUID]identity.UUID // The batch of each run.
	count   int
	due     map[target]bool // These may have ended.
	polled  map[target]bool // These may end without a word to the dispatcher. They are due with the next chores.
	shared  sharedWaits
	jobs    jobWaits
}

func newAfters() afters {
	return afters{
		waiting: make(map[target]map[identity.UUID]identity.UUID), due: make(map[target]bool), polled: make(map[target]bool),
		shared: newSharedWaits(), jobs: make(jobWaits),
	}
}

// waitsAfter reports whether the waiting run e has a target that has not ended.
func waitsAfter(e *store.Entry) bool {
	return e.Waiting.Plan != nil && e.Record.Run.After != identity.UUID{} && e.Waiting.AfterEnd == nil
}

func targetOf(r *journal.Run, w *queue.Waiting) target {
	t := target{ofRun, r.After, spread.OwnerOf(r.By)}
	if w.IsAfterBatch {
		t.kind = ofBatch
	} else if w.Plan != nil && w.Plan.AfterTree {
		t.kind = ofTree
	}
	return t
}

// add notes that the run e waits for its target, if it has one. A new target is due, because it may have ended already.
func (a *afters) add(e *store.Entry) {
	if !waitsAfter(e) {
		return
	}
	t := targetOf(&e.Record.Run, e.Waiting)
	if a.waiting[t] == nil {
		a.waiting[t], a.due[t] = make(map[identity.UUID]identity.UUID), true
	}
	a.waiting[t][e.ID()] = e.Record.Run.Batch
	a.count++
}

func (a *afters) remove(e *store.Entry) {
	if !waitsAfter(e) {
		return
	}
	a.removeRun(targetOf(&e.Record.Run, e.Waiting), e.ID())
}

func (a *afters) removeRun(t target, run identity.UUID) {
	if _, ok := a.waiting[t][run]; ok {
		delete(a.waiting[t], run)
		a.count--
	}
	if len(a.waiting[t]) == 0 {
		a.forget(t)
	}
}

func (a *afters) forget(t target) {
	a.shared.forget(t)
	delete(a.waiting, t)
	delete(a.due, t)
	delete(a.polled, t)
}

// review has the next round look at t, if runs wait for it.
func (a *afters) review(t target) {
	if a.waiting[t] != nil {
		a.due[t] = true
	}
}

// poll makes the polled targets due.
func (a *afters) poll() {
	for t := range a.polled {
		a.review(t)
	}
	clear(a.polled)
}

// isAfterBatch reports whether the new run r waits for a batch of its owner.
func (s *queueState) isAfterBatch(ctx context.Context, r *journal.Run) (bool, error) {
	switch owner := spread.OwnerOf(r.By); {
	case s.round.ownRun(r.After, owner) != nil:
		return false, nil
	case r.After == r.Batch || s.order.IsOpen(order.BatchKey{ID: r.After, Owner: owner}):
		return true, nil
	default:
		return s.cfg.Past.HasBatch(ctx, r.After, owner)
	}
}

// checkAfter refuses the new run r if it could never begin: the work that it waits for does not exist, or waits for r in
// turn. Otherwise it returns the zero Answer.
func (s *queueState) checkAfter(r *journal.Run, w *queue.Waiting) (refused queue.Answer) {
	if r.After != (identity.UUID{}) {
		switch {
		case w.Plan == nil:
			return refusal(queue.Invalid, "a run that waits for others needs a plan")
		case w.IsAfterBatch && w.Plan.AfterTree:
			return refusal(queue.Invalid, "after-tree needs a run, and %v is a batch; use after", r.After)
		case !w.IsAfterBatch && r.After != r.ID && s.round.ownRun(r.After, r.By) == nil:
			return refusal(queue.Invalid, "after: %s has no run or batch %v; queue that first", spread.OwnerOf(r.By), r.After)
		}
	}
	if t, ok := s.findCycle(r, w); ok {
		return refusal(queue.Invalid, "after: that is a cycle: the run would wait for %s %v, which cannot end before this run; change its after, group or batch", t.kind, t.id)
	}
	return refused
}

// findCycle goes through all that would wait for the new run r, and returns something for which r would wait in turn.
func (s *queueState) findCycle(r *journal.Run, w *queue.Waiting) (_ target, isFound bool) {
	waitsInGroup := r.Group != "" && !w.Replace
	if r.After == (identity.UUID{}) && (!waitsInGroup || s.afters.count == 0) {
		return target{}, false
	}
	own := targetOf(r, w)
	b := s.newBlockage(own.owner)
	b.addRun(r.ID, r.Batch)
	b.add(ofTree, r.Ancestors.IDs()...)
	for t := range b.spread {
		isAheadInGroup := waitsInGroup && t.kind == ofRun && s.order.GroupOf(t.id) == r.Group
		if t == own || isAheadInGroup {
			return t, true
		}
	}
	return target{}, false
}

// reviewTargets lets the runs go on whose targets have ended. It comes before the changes of the round, which the past
// does not have yet.
func (s *queueState) reviewTargets(ctx context.Context) error {
	var targets []target
	var ids []identity.UUID
	began := time.Now()
	for t := range s.afters.due {
		if len(targets) == roundRuns || time.Since(began) > reviewFor {
			break
		}
		if s.isOpen(t) {
			delete(s.afters.due, t)
			continue
		}
		if _, mustWait := s.checkShared(t); mustWait {
			delete(s.afters.due, t)
			s.afters.polled[t] = true
			continue
		}
		targets, ids = append(targets, t), append(ids, t.id)
	}
	if len(targets) == 0 {
		return nil
	}
	entries, err := s.round.term.Get(ctx, ids, false)
	if err != nil {
		return err
	}
	ctx, stop := context.WithTimeout(ctx, pastTimeout)
	defer stop()
	began = time.Now()
	for i, t := range targets {
		delete(s.afters.due, t)
		if end := s.endOf(ctx, t, entries[i]); end != nil {
			s.resolve(t, slices.Collect(maps.Keys(s.afters.waiting[t])), end)
		}
		if time.Since(began) > reviewFor {
			break
		}
	}
	return nil
}

// isOpen reports whether s knows of an open run in the batch or below the root t.
func (s *queueState) isOpen(t target) bool {
	switch t.kind {
	case ofBatch:
		return s.order.IsOpen(order.BatchKey{ID: t.id, Owner: t.owner})
	case ofTree:
		return s.ancestry.Open(tree.Root{ID: t.id, Owner: t.owner}) > 0
	}
	return false
}

// endOf returns how t has ended, or nil. e is the entry with its id, or nil. If that is open, s follows it from now on. If
// the past cannot tell yet, t is polled.
func (s *queueState) endOf(ctx context.Context, t target, e *store.Entry) (end *queue.Outcome) {
	var err error
	switch {
	case t.kind == ofBatch:
		end, err = s.cfg.Past.BatchEnd(ctx, t.id, t.owner)
	case e == nil || e.Record == nil:
		return &queue.Outcome{State: journal.RunLost, Reason: "the history no longer has it"}
	case e.IsOpen():
		s.discover(e)
		return nil
	case t.kind == ofTree:
		end, err = s.endOfTree(ctx, t, &e.Record.Run)
	default:
		return e.Outcome()
	}
	if end == nil || err != nil {
		s.afters.polled[t] = true
		return nil
	}
	if t.kind == ofTree && end.State != journal.RunOK {
		return cmp.Or(s.markers.outcomeOfTree(&e.Record.Run), end)
	}
	return end
}

// outcomeOfTree returns the outcome of a tree that was canceled as a whole, or nil. That goes before the failure of one of
// its runs, which the cancel may have kept from a retry.
func (mt *markerTable) outcomeOfTree(root *journal.Run) *queue.Outcome {
	m := mt.findTree(root.By, append(root.Ancestors.IDs(), root.ID)...)
	if m == nil {
		return nil
	}
	return &queue.Outcome{State: journal.RunCanceled, Canceller: m.Cancel.By, Reason: m.Cancel.Reason}
}

// resolve starts a sweep of the runs ids, whose target t has ended. They go on if it has succeeded or any end will do,
// and are otherwise canceled.
func (s *queueState) resolve(t target, ids []identity.UUID, end *queue.Outcome) {
	slices.SortFunc(ids, compareIDs)
	for _, id := range ids {
		s.afters.removeRun(t, id)
	}
	how := ending{state: journal.RunCanceled, canceller: end.Canceller}
	how.reason = fmt.Sprintf("it has waited for %s %s, which has ended as %s", t.kind, journal.Short(t.id), end.State)
	if how.canceller.IsZero() {
		how.canceller = identity.ActorID{Name: t.owner, UUID: t.id}
	}
	s.sweeps = append(s.sweeps, &sweep{ids: ids, isInOrder: true, apply: func(e *store.Entry) bool {
		if !s.stillWaits(e) || !waitsAfter(e) || e.Restored { // The release of a run on hold lets it wait anew.
			return true
		}
		if end.State == journal.RunOK || e.Waiting.Plan.AfterAny {
			s.advance(e, func(w *queue.Waiting) { w.AfterEnd = end })
		} else {
			s.end(e, how)
		}
		return true
	}})
}

func compareIDs(a, b identity.UUID) int { return slices.Compare(a[:], b[:]) }
