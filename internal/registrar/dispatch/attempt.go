package dispatch

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// lostPause is how long a group waits after a run of it is lost. Nobody has seen its processes end, but those of a
// dead node are killed at once, and a pool ends work whose caller is gone within its ladder.
const lostPause = 5 * time.Second

// applyReports stores the results that a node reports, and requeues the runs that the node returns unstarted. Records
// of unfinished runs are ignored, and the fields that describe a live run are cleared. The answer lists the runs that
// will be retried. A node that may have missed an earlier answer (IsUnsure) also learns which unstarted runs are
// assigned to it.
func (s *queueState) applyReports(x *queue.Exchange) (a queue.Answer) {
	s.takeRequeues(x)
	for i := range x.Ended {
		record := &x.Ended[i]
		if !record.Run.IsOver() {
			continue
		}
		record.Run.Node = x.Node
		record.Run.Kept = false
		record.Run.Attached = 0
		e := &store.Entry{Record: record, Source: store.FromReport}
		// The record lacks result and output. The lower-ranking source lets the node's full report replace it later.
		if record.Partial {
			e.Source = store.FromList
		}
		by := record.Run.Canceller
		if s.endAttempt(e) {
			a.Retried = append(a.Retried, e.ID())
		} else if record.Run.MayRetry() {
			s.noteCrossed(&a, e.ID(), by)
		}
	}
	for _, r := range x.Returned {
		s.takeBack(x.Node, r)
	}
	if in := x.Input; in != nil && !s.retries.noteInput(x.Node, in) {
		a.Over = append(a.Over, in.Run)
	}
	if x.IsUnsure {
		a.Unbegun = s.assigned.unbegunOn(x.Node)
	}
	return a
}

// endAttempt either stores the result of an attempt as final, or queues a retry, and reports whether the run is
// retried. Both take one commit, so no client sees a result that is retried later. If a retry may follow, the current
// transaction (s.round) must have read its entry.
//
// If the stored run has earlier attempts and a higher version (Moves), the report is a duplicate whose retry is already
// queued. A report from a node that does not hold the assignment is only merged into the store. A canceled or already
// finished run is never retried.
func (s *queueState) endAttempt(end *store.Entry) (isRetried bool) {
	r := &end.Record.Run
	stored, a := s.round.runAt(r.ID), s.assigned.of(r.ID)
	if stored != nil && stored.Record.Run.Attempts != nil && stored.Record.Run.Moves > r.Moves {
		return true
	}
	s.nameCancel(end.Record)
	// Merge keeps whichever state is the later one.
	if a == nil || a.run.Node != r.Node {
		s.round.write(store.Merge(s.round.entries[r.ID], end))
		return false
	}
	template := s.retries.of(r.ID)
	// The template is the run as it was assigned, and supplies the fields that only the queue knows. After a restore
	// from a backup, it may be older than the reported attempt, and is then not used.
	if template != nil && r.Attempt <= template.Run.Attempt {
		r.Inherit(&template.Run)
	}
	cancel := s.cancelOfAssigned(a, r)
	isCanceled := cancel != nil
	// Drained says that nothing but the shutdown of its node stopped the run, which is untrue after a cancel.
	r.Drained = r.Drained && !isCanceled
	// Merge as the store will, so that the answers of this transaction agree with it.
	merged := store.Merge(stored, end)
	wasOpen := stored != nil && stored.IsOpen()
	var next *store.Entry
	if wasOpen {
		next = s.requeued(a, merged.Record, cancel)
	}
	if mayRetry := wasOpen && !isCanceled; mayRetry && next == nil && template.wantsRetry(end.Record) {
		// Store the record of the attempt separately, before the retry replaces it.
		s.retries.keepAttempt(merged.Record)
		next = s.retries.nextAttempt(template, merged.Record)
	}
	if next == nil {
		s.round.write(merged)
		s.finish(a, end.Record)
		return false
	}
	// Count the attempt in its node's failure statistics.
	s.noteHealth(a, end.Record)
	// The retry of a run from a backup waits for an operator to release it, because it may have run or been canceled
	// since the backup.
	next.Restored = stored.Restored || template.IsHeld
	next.SortID = stored.SortID
	// The delay of the retry does not protect the group, because a cancel or a newer run may end the retry.
	if r.State == journal.RunLost && a.run.Group != "" {
		s.resumeLater(s.order.PauseGroup(orderOf(next)))
	}
	s.requeue(next)
	return true
}

// lose marks the listed attempts of a dead node as lost, which may queue retries, and answers with their number. It
// skips runs that finished or moved to another node meanwhile, and stops when the current transaction has grown too
// large.
func (s *queueState) lose(l *queue.Loss) (a queue.Answer) {
	for _, id := range l.Runs {
		if s.round.isFull() {
			break
		}
		if e := s.round.runAt(id); e != nil && e.IsOpen() && e.Record.Run.Node.UUID == l.Node {
			s.endAttempt(e.Lose(s.round.now, l.How))
			a.Count++
		}
	}
	return a
}

// finish releases everything that an assigned run occupied, now that the run is over.
//
// The processes of a lost run may live a little longer, and runs with the same Group must not overlap. So a lost run
// from the queue keeps its assignment, and blocks its group, for lostPause. Maintenance calls finish again until that
// time is up.
func (s *queueState) finish(a *assignment, end *journal.RunRecord) {
	r := &end.Run
	// Delete the stored pieces of the run's request, including those kept for a retry.
	s.endAssignedRequest(a, r.State)
	// Stop watching for the loss of the run, and count its outcome in the failure statistics of its node.
	s.detector.Forget(r.ID)
	s.noteHealth(a, end)
	s.pools.noteSuccess(r)
	// Let a new run use the text that prevented duplicates of this one (Unique), and wake whatever waits for the run.
	if r.State != journal.RunLost {
		s.uniques.noteGone(r.ID, s.round.now)
	}
	s.unindexEndedRun(&a.run)
	s.readers.noteEnd(r.ID)
	if a.run.Stored && r.State == journal.RunLost && a.run.Group != "" {
		if a.freeGroupAt.IsZero() {
			a.freeGroupAt = s.round.now.Add(lostPause)
		}
		if s.round.now.Before(a.freeGroupAt) {
			return
		}
	}
	s.assigned.remove(r.ID)
	// Free the run's place in its group and in the limit of its batch.
	s.order.End(r.ID)
}

// noteHealth feeds the result of an attempt into the failure statistics of its node. Only successes, errors and
// timeouts of queued runs count. A failure that is marked as final, or that asks for its own retry, is deliberate and
// says nothing about the node. The node of a preceding failure is passed on, because a success elsewhere points to that
// node rather than to the input.
func (s *queueState) noteHealth(a *assignment, end *journal.RunRecord) {
	r := &end.Run
	if lease.IsEntity(r.Actor.Name) { // Its key decides where it works, not the node that takes it.
		return
	}
	hasFailed := isFailure(r.State) && !end.NoRetry && end.RetryIn == 0
	// Stored says that the run came through the queue.
	if !a.run.Stored || !hasFailed && r.State != journal.RunOK {
		return
	}
	outcome := order.Outcome{Began: a.since, HasFailed: hasFailed}
	if earlier := r.Earlier(); len(earlier) > 0 && isFailure(earlier[len(earlier)-1].State) {
		outcome.FailedOn = earlier[len(earlier)-1].Node
	}
	s.health.Ended(s.round.now, order.Subqueue(subqueueOf(&a.run)), a.run.Actor.Node, outcome)
}

func isFailure(state string) bool { return state == journal.RunFailed || state == journal.RunDeadline }

// takeBack lets a run wait again that node has returned without beginning it. A return may arrive twice or late, so it
// counts only if the stored version is that of its assignment, or has only gained a cancel since.
func (s *queueState) takeBack(node identity.NodeID, r queue.Return) {
	e := s.round.runAt(r.Run)
	if r.Mismatch != nil && e != nil {
		e = s.undoBegin(e, r)
	}
	// Only a run that is neither over nor started can return. Starting clears Waiting.
	if e == nil || !e.IsOpen() || e.Waiting == nil {
		return
	}
	if e.Record.Run.Node != node {
		return
	}
	// Moves is the stored version.
	gained := e.Record.Run.Moves - r.Version
	if gained < 0 || gained > queue.CancelVersionStep { // It is about an earlier assignment.
		return
	}
	// The new version is always ReturnVersionStep above that of the assignment, with or without a cancel in between.
	// The higher version wins in the store, and the steps are fixed because the node and the dispatcher write without
	// asking each other.
	e = revise(e, queue.ReturnVersionStep-gained)
	if !r.IsBlameless {
		s.round.delayReturned(e)
	}
	if r.Mismatch != nil {
		s.noteMismatch(e, r.Mismatch)
	}
	s.requeue(e)
}

// requeue takes the run e from its node and puts it back into the queue, because the node returned it unstarted or for
// a retry. It modifies e.
//
// The run may have been canceled while it was away. A cancel stored with the run, or one of its ancestors, batch or
// owner, ends the run at once. If a cancel of many runs selects it and is still under way, that cancel ends and counts
// the run instead.
func (s *queueState) requeue(e *store.Entry) {
	run := &e.Record.Run
	// Clear what the assignment set: the node, the actor instance, and the limits that this node enforced.
	run.Node = identity.NodeID{}
	run.To = identity.NodeID{}
	run.Actor = identity.ActorID{Name: run.Actor.Name}
	run.LostAfter, run.KilledAfter = 0, 0
	// Forget that a node has the run, and drop the copy that was kept for building a retry.
	s.untrack(run.ID)
	s.retries.remove(run.ID)
	s.noteAhead(e)
	s.round.write(e)
	// Enqueue the run before ending its attempt. Otherwise its batch could be empty for a moment, and lose its limit.
	s.enqueue(e)
	s.order.End(run.ID)
	c := e.Waiting.Cancel
	if c == nil && !s.bulk.joinCancel(e) {
		c = s.markers.cancelOf(run)
	}
	if c != nil {
		s.end(e, canceledBy(c))
	}
}

// checkAssigned periodically compares the runs ids, which the dispatcher believes to be on nodes, with their stored
// entries (nil if missing), because nodes also report directly to the store.
//
// A run that bypassed the queue (Stored is false) gets joinWithin to appear in the store. Any other run that is missing
// or over releases what it occupied. An entry without Waiting shows that the run started. If it has not after
// maintainEvery, the node gets a reminder, because the answer with the assignment may have been lost. For each open
// run, checkAssigned updates the time limits after which it counts as lost, applies any cancel that it inherits from an
// ancestor, and resends a pending cancel.
func (s *queueState) checkAssigned(ids []identity.UUID, entries []*store.Entry) {
	for i, e := range entries {
		a := s.assigned.of(ids[i])
		switch {
		case e == nil && !a.run.Stored && s.round.now.Sub(a.since) < joinWithin:
			continue
		case e == nil || e.Record == nil:
			// The store removes only finished runs, so this one is over, with an unknown outcome.
			s.finish(a, &journal.RunRecord{Run: journal.Run{ID: ids[i], State: journal.RunLost}})
			continue
		case !e.IsOpen():
			s.finish(a, e.Record)
			continue
		case e.IsWaiting(): // An outdated report has named a run that has snoozed since.
			s.untrack(ids[i])
			continue
		case e.Waiting == nil:
			s.noteBegun(a)
		case s.round.now.Sub(a.since) >= maintainEvery:
			// One message reminds a node of at most roundRuns runs.
			if n := s.round.noticeFor(a.run.Node); len(n.Unbegun) < roundRuns {
				n.Unbegun = append(n.Unbegun, queue.Return{Run: ids[i], Version: a.version})
			}
		}
		// The store has the last word on which node has the run.
		a.run.Node = e.Record.Run.Node
		a.run.IsOverdue = e.Record.Run.IsOverdue
		s.losses.watch(&e.Record.Run)
		if m := s.markers.ofTreeWith(&a.run); m != nil && a.cancel == nil {
			a.cancel = cancelFor(ids[i], &m.Cancel)
		}
		s.assigned.sendCancel(a)
	}
}

// noteBegun records that the run of a started and is still running. It deletes the stored parts of the request, unless
// its template has them. A run from the queue that keeps running also counts as evidence that its node is healthy.
func (s *queueState) noteBegun(a *assignment) {
	if s.retries.of(a.run.ID).request() == nil {
		s.parts.release(a.parts)
	}
	a.parts, a.run.State = nil, journal.RunRunning
	if a.run.Stored {
		s.health.Works(s.round.now, order.Subqueue(subqueueOf(&a.run)), a.run.Actor.Node, a.since)
	}
}
