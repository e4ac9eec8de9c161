package dispatch

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// lostPause is how long a group waits after a run of it is lost. Nobody has seen its processes end, but those of a
// dead node are killed at once, and a pool ends work whose caller is gone within its ladder.
const lostPause = 5 * time.Second

// applyReports stores the ends that a node reports, and takes back the runs that it returns. A node that may have missed an
// answer is also told which of its runs are not known to have begun.
func (s *queueState) applyReports(x *queue.Exchange) (a queue.Answer) {
	for i := range x.Ended {
		record := &x.Ended[i]
		if !record.Run.IsOver() {
			continue
		}
		record.Run.Node = x.Node
		record.Run.Kept = false
		record.Run.Attached = 0
		e := &store.Entry{Record: record, Source: store.FromReport}
		if record.Partial { // The node reports the rest in its own time.
			e.Source = store.FromList
		}
		if s.endAttempt(e) {
			a.Retried = append(a.Retried, e.ID())
		}
	}
	for _, r := range x.Returned {
		s.takeBack(x.Node, r)
	}
	if x.IsUnsure {
		a.Unbegun = s.assigned.unbegunOn(x.Node)
	}
	return a
}

// endAttempt stores the end of an attempt as that of its run, or queues the next attempt. Both take one commit, so no
// client sees an end that is retried later. It reports whether the run goes on, also for the repeat of an earlier
// report. The round must have read a run that has retries.
func (s *queueState) endAttempt(end *store.Entry) (isRetried bool) {
	r := &end.Record.Run
	stored, a := s.round.runAt(r.ID), s.assigned.of(r.ID)
	if stored != nil && stored.Record.Run.Attempts != nil && stored.Record.Run.Moves > r.Moves {
		return true
	}
	if a == nil || a.run.Node != r.Node { // The store decides.
		s.round.write(store.Merge(s.round.entries[r.ID], end))
		return false
	}
	t := s.retries.of(r.ID)
	if t != nil && r.Attempt <= t.Run.Attempt { // After a restore, it may be of an earlier attempt.
		r.Inherit(&t.Run)
	}
	isCanceled := a.cancel != nil || s.markers.cancelOf(r) != nil
	r.Drained = r.Drained && !isCanceled
	merged := store.Merge(stored, end) // The answers of this round must agree with the store.
	wasOpen := stored != nil && stored.IsOpen()
	if isCanceled || !wasOpen || !t.wantsRetry(end.Record) {
		s.round.write(merged)
		s.finish(a, end.Record)
		return false
	}
	s.noteHealth(a, end.Record)
	s.retries.keepAttempt(merged.Record)
	next := s.retries.nextAttempt(t, merged.Record)
	next.Restored = stored.Restored // That attempt, or a cancel, may have come since the backup (Q7).
	s.requeue(next)
	return true
}

// lose ends the attempts of a node that has ended, as many as fit into the round.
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

// finish frees what an assigned run has occupied, now that it is over. A lost run occupies its group for lostPause more,
// so maintenance calls finish again for it.
func (s *queueState) finish(a *assignment, end *journal.RunRecord) {
	r := &end.Run
	s.parts.release(slices.Concat(a.parts, s.retries.remove(r.ID)))
	a.parts = nil
	s.detector.Forget(r.ID)
	s.noteHealth(a, end)
	s.closed(&a.run)
	if a.run.Stored && r.State == journal.RunLost && a.run.Group != "" {
		if a.freeAt.IsZero() {
			a.freeAt = s.round.now.Add(lostPause)
		}
		if s.round.now.Before(a.freeAt) {
			return
		}
	}
	s.assigned.remove(r.ID)
	s.order.End(r.ID)
}

// noteHealth records the end of an attempt, if that says something about its node.
func (s *queueState) noteHealth(a *assignment, end *journal.RunRecord) {
	r := &end.Run
	hasFailed := isFailure(r.State) && !end.NoRetry && end.RetryIn == 0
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
	if e == nil || !e.IsOpen() || e.Waiting == nil { // It is over, or has begun.
		return
	}
	if e.Record.Run.Node != node {
		return
	}
	since := e.Record.Run.Moves - r.Version
	if since < 0 || since > queue.CancelVersionStep { // It is about an earlier assignment.
		return
	}
	s.requeue(revise(e, queue.ReturnVersionStep-since))
}

// requeue takes the run e from its node, and lets it wait unless it is canceled. It modifies e.
func (s *queueState) requeue(e *store.Entry) {
	run := &e.Record.Run
	run.Node = identity.NodeID{}
	run.To = identity.NodeID{}
	run.Actor = identity.ActorID{Name: run.Actor.Name}
	run.LostAfter, run.KilledAfter = 0, 0
	s.untrack(run.ID)
	s.retries.remove(run.ID)
	s.round.write(e)
	s.enqueue(e) // First, so that its batch keeps its limit.
	s.order.End(run.ID)
	c := e.Waiting.Cancel
	if c == nil && !s.bulk.joinCancel(e) {
		c = s.markers.cancelOf(run)
	}
	if c != nil {
		s.end(e, canceledBy(c))
	}
}

// checkAssigned learns from the store what has become of the runs that nodes have. entries has their entries. It finishes
// those that are over, reminds nodes of those that have not begun, and repeats cancels.
func (s *queueState) checkAssigned(ids []identity.UUID, entries []*store.Entry) {
	for i, e := range entries {
		a := s.assigned.of(ids[i])
		switch {
		case e == nil && !a.run.Stored && s.round.now.Sub(a.since) < joinWithin:
			continue
		case e == nil || e.Record == nil: // Only runs that are over are removed.
			s.finish(a, &journal.RunRecord{Run: journal.Run{ID: ids[i], State: journal.RunLost}})
			continue
		case !e.IsOpen():
			s.finish(a, e.Record)
			continue
		case e.Waiting == nil:
			s.noteBegun(a)
		case s.round.now.Sub(a.since) >= maintainEvery:
			if n := s.round.noticeFor(a.run.Node); len(n.Unbegun) < roundRuns {
				n.Unbegun = append(n.Unbegun, queue.Return{Run: ids[i], Version: a.version})
			}
		}
		a.run.Node = e.Record.Run.Node
		s.losses.watch(&e.Record.Run)
		if m := s.markers.ofTreeWith(&a.run); m != nil && a.cancel == nil {
			a.cancel = cancelFor(ids[i], &m.Cancel)
		}
		s.assigned.sendCancel(a)
	}
}

// noteBegun records that the run of a has begun, and still works. It removes the parts of the request, unless a retry
// needs them.
func (s *queueState) noteBegun(a *assignment) {
	if !s.retries.of(a.run.ID).mayRetry() {
		s.parts.release(a.parts)
	}
	a.parts, a.run.State = nil, journal.RunRunning
	if a.run.Stored {
		s.health.Works(s.round.now, order.Subqueue(subqueueOf(&a.run)), a.run.Actor.Node, a.since)
	}
}
