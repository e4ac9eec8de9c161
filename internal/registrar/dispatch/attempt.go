package dispatch

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// lostPause is how long a group waits after a run of it is lost. Nobody has seen its processes end, but those of a
// dead node are killed at once, and a pool ends work whose caller is gone within its ladder.
const lostPause = 5 * time.Second

// endAttempt either stores the result of an attempt as final, or queues a retry, and reports whether the run is
// retried. Both take one commit, so no client sees a result that is retried later. The round must have read
// its entry.
//
// If the stored run has earlier attempts and a higher version (Moves), the report is a duplicate whose retry is already
// queued. A canceled or already
// finished run is never retried.
func (s *queueState) endAttempt(end *store.Entry) (isRetried bool) {
	r := &end.Record.Run
	stored, a := s.round.runAt(r.ID), s.assigned.of(r.ID)
	if stored != nil && stored.Record.Run.Attempts != nil && stored.Record.Run.Moves > r.Moves {
		return true
	}
	s.nameCancel(end.Record)
	if !a.isAttempt(r.Node, r) {
		s.takeStray(end)
		return false
	}
	template := s.retries.of(r.ID)
	// The template is the run as it was assigned, and supplies the fields that only the queue knows. After a restore
	// from a backup, it may be older than the reported attempt, and is then not used.
	if template != nil && r.Attempt <= template.Run.Attempt {
		r.Inherit(&template.Run)
	}
	cancel := s.cancelOfAssigned(a)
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

// finish releases everything that an assigned run occupied, now that the run is over.
//
// The processes of a lost run may live a little longer, and runs with the same Group must not overlap. So a lost run
// from the queue keeps its assignment, and blocks its group, for lostPause. Maintenance frees it then.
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
	if a.run.Stored && r.State == journal.RunLost && a.run.Group != "" {
		if a.freeGroupAt.IsZero() {
			a.freeGroupAt = s.round.now.Add(lostPause)
		}
		if s.round.now.Before(a.freeGroupAt) {
			return
		}
	}
	s.freePlace(a)
}

// freePlace frees the place of an ended run in its group, and in the limit of its batch.
func (s *queueState) freePlace(a *assignment) {
	s.assigned.remove(a.run.ID)
	s.order.End(a.run.ID)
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
	c := e.Cancel
	e.Cancel = nil
	// Forget that a node has the run, and drop the copy that was kept for building a retry.
	s.untrack(run.ID)
	s.retries.remove(run.ID)
	s.noteAhead(e)
	s.round.write(e)
	// Enqueue the run before ending its attempt. Otherwise its batch could be empty for a moment, and lose its limit.
	s.enqueue(e)
	s.order.End(run.ID)
	if c == nil && !s.bulk.joinCancel(e) {
		c = s.markers.cancelOf(run)
	}
	if c != nil {
		s.end(e, canceledBy(c))
	}
}
