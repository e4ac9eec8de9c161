package dispatch

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// This file lets a run wait again without using up a retry, after a snooze, a drain or a loss (Q30). The attempt keeps its
// number, because its output and its span are found by that. So the run gets one more retry instead.

// drainPause keeps a run from going straight back to an actor whose drain is not yet known everywhere.
const drainPause = time.Second

// takeRequeues makes templates of the requests that the node of x gives back, and notes the cancels that it has got.
func (s *queueState) takeRequeues(x *queue.Exchange) {
	for i := range x.Requeues {
		q := &x.Requeues[i]
		a, stored := s.assigned.of(q.Run.ID), s.round.runAt(q.Run.ID)
		if a == nil || stored == nil || !a.isOf(x.Node, &q.Run) {
			continue
		}
		if gained := stored.Record.Run.Moves - q.Run.Moves; gained < 0 || gained > queue.ReportVersionStep { // It is about another assignment.
			continue
		}
		a.cancel = cmp.Or(a.cancel, q.Cancel)
		// Only a template keeps the parts of a large request.
		isSmall := len(q.Waiting.Parts) == 0 && len(q.Waiting.Request) <= queue.MaxInline
		if isSmall && s.retries.of(q.Run.ID).request() == nil {
			s.retries.restore(q)
		}
	}
}

// isOf reports whether a is the assignment of the queued run r to node, so that a node cannot queue other work by
// giving it back.
func (a *assignment) isOf(node identity.NodeID, r *journal.Run) bool {
	isSameWork := a.run.By == r.By && a.run.Actor.Name == r.Actor.Name
	return isSameWork && a.run.Stored && a.run.Node == node
}

// restore makes a template from q. It is not stored, because the same round ends the attempt. It does not take the
// node's word for the fields by which the queue finds and counts its runs.
func (rt *retryTable) restore(q *queue.Requeue) {
	rt.remove(q.Run.ID)
	t := &retryTemplate{Run: q.Run, Kept: &q.Waiting}
	t.Run.State, t.Run.Stored = journal.RunQueued, true
	t.Run.Kept = false
	t.Kept.Cancel = nil
	t.Kept.Size, t.Kept.Follows = len(t.Kept.Request), identity.UUID{}
	rt.templates[q.Run.ID] = t
	rt.reserved += t.cost()
}

// cancelOfAssigned returns the cancel of the run of a, or nil.
func (s *queueState) cancelOfAssigned(a *assignment) *queue.Cancel {
	return cmp.Or(a.cancel, s.markers.cancelOf(&a.run))
}

// requeued returns the entry with which the run of a waits again if the attempt end uses up no retry, and otherwise nil.
// cancel is that of the run, or nil. A run that has snoozed gets an entry with it, and so ends in the queue in its
// canceller's name.
func (s *queueState) requeued(a *assignment, end *journal.RunRecord, cancel *queue.Cancel) *store.Entry {
	r, t := &end.Run, s.retries.of(a.run.ID)
	if t.request() == nil || r.Moves != t.Run.Moves+queue.ReportVersionStep {
		return nil
	}
	if !queue.IsSnooze(end) {
		return s.afterInterruption(t, end, cancel != nil)
	}
	if end.NoRetry && cancel == nil {
		return nil
	}
	snoozed := *end
	snoozed.Run.State, snoozed.Run.Reason = queue.Snoozed, "the job has asked to run again after "+end.RetryIn.String()
	next := s.retries.nextFreeAttempt(t, snoozed, end.RetryIn)
	next.Cancel = cancel
	return next
}

// afterInterruption is like requeued for an attempt that has not snoozed. t is the template of its run.
func (s *queueState) afterInterruption(t *retryTemplate, end *journal.RunRecord, isCanceled bool) *store.Entry {
	r := &end.Run
	switch {
	case isCanceled, !t.allowsRepeat(end), r.Attempt >= queue.MaxAttempts:
		return nil
	case r.Drained && t.Rules.RequeueOnDrain:
		return s.retries.nextFreeAttempt(t, *end, drainPause)
	case r.State == journal.RunLost && t.request().Losses < t.Rules.Losses:
		next := s.retries.nextFreeAttempt(t, *end, end.RetryIn)
		next.Waiting.Losses++
		return next
	}
	return nil
}

// nextFreeAttempt stores the record end, and returns the entry of an attempt that is due after pause, and that has as
// many retries left as end had.
func (rt *retryTable) nextFreeAttempt(t *retryTemplate, end journal.RunRecord, pause time.Duration) *store.Entry {
	end.RetryIn = pause
	rt.keepAttempt(&end)
	next := rt.nextAttempt(t, &end)
	next.Waiting.Requeues++
	r := &next.Record.Run
	if t.mayRetry() {
		r.Retries++
	} else {
		r.Retries = r.Attempt - 1
	}
	return next
}

// listAttempt returns the last maxAttempts attempts of r, ending with last. The record of a snooze goes when it leaves
// that list, so that a job which polls does not push other runs out of the history.
func (rt *retryTable) listAttempt(r *journal.Run, last journal.Attempt) *[]journal.Attempt {
	all := append(slices.Clip(r.Earlier()), last) // Clip keeps append from changing the list of r.
	excess := max(0, len(all)-maxAttempts)
	for _, a := range all[:excess] {
		if a.State == queue.Snoozed {
			rt.round.write(&store.Entry{Note: &store.Note{ID: queue.AttemptID(r.ID, a.Number), Kind: store.NoteAttempt, Owner: r.By}, Released: true})
		}
	}
	return new(all[excess:])
}
