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

// This file applies what nodes say about their attempts (W5 to W8).

// HowMissing follows the name of a node that lacks a begun run, in the reason of that run.
const HowMissing = "no longer has it, and has not said how it ended"

// appendReported appends the ids of the runs that the round must read for x.
func (s *queueState) appendReported(ids []identity.UUID, x *queue.Exchange) []identity.UUID {
	for i := range x.States {
		if r := &x.States[i].Run; !s.assigned.of(r.ID).knows(x.Node, r) {
			ids = appendRun(ids, r)
		}
	}
	for i := range x.Ended {
		ids = appendRun(ids, &x.Ended[i].Run)
	}
	for _, returned := range x.Returned {
		ids = append(ids, returned.Run)
	}
	for _, id := range x.Renew {
		if a := s.assigned.of(id); a == nil || a.run.Node != x.Node || a.isLost() {
			ids = append(ids, id)
		}
	}
	return ids
}

// appendRun appends the id of r, and that of the note which says that r has repeated another run.
func appendRun(ids []identity.UUID, r *journal.Run) []identity.UUID {
	if r.Repeats != (identity.UUID{}) && !r.Stored {
		ids = append(ids, queue.RetryID(r.Repeats, r.By))
	}
	return append(ids, r.ID)
}

// applyFacts stores the begins and ends that a node reports, and takes back the runs that it returns. The answer lists the
// runs that will be retried. A node that may have missed an earlier answer (IsUnsure) also learns which unstarted runs are
// assigned to it.
func (s *queueState) applyFacts(x *queue.Exchange) (a queue.Answer) {
	if x.Seen != nil { // A successor, which speaks for a dead node, has none.
		a.Session = s.witnesses.sessionOf(x.Node)
	}
	if x.Seen != nil || len(x.Renew) > 0 {
		s.contacts.hear(x.Node, s.round.now)
	}
	for i := range x.States {
		s.applyState(x.Node, &x.States[i], &a)
	}
	s.takeRequeues(x)
	for i := range x.Ended {
		s.applyEnd(x.Node, &x.Ended[i], &a)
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

// entryOf returns the entry for a record from node, with the stored arguments, or nil if no node makes such a record.
func (s *queueState) entryOf(node identity.NodeID, record *journal.RunRecord) *store.Entry {
	if record.Check(node) != nil {
		return nil
	}
	stored := s.round.runAt(record.Run.ID)
	if stored != nil {
		record.Run.By = stored.Record.Run.By // No node may give a run to another owner.
	}
	if record.Partial { // The lower-ranking source lets the whole record replace it later.
		return &store.Entry{Record: record, Source: store.FromList}
	}
	if !record.NoArgs && record.Args == nil {
		record.NoArgs = true
		if stored != nil {
			record.Args, record.NoArgs = stored.Record.Args, stored.Record.NoArgs
		}
	}
	return &store.Entry{Record: record, Source: store.FromReport}
}

// applyState stores that an attempt has begun or changed, or an end that its node remembers.
func (s *queueState) applyState(node identity.NodeID, record *journal.RunRecord, answer *queue.Answer) {
	r := &record.Run
	a, stored := s.assigned.of(r.ID), s.round.runAt(r.ID)
	if a.knows(node, r) || r.State == journal.RunQueued {
		return
	}
	fact := s.entryOf(node, record)
	if fact == nil {
		return
	}
	switch {
	case r.IsOver():
		s.endAttempt(fact)
	case stored != nil && (stored.IsVerdict() || hasLostAttempt(stored, r)):
		answer.Cancels = append(answer.Cancels, queue.Cancel{ID: identity.New(), Run: r.ID, Reason: store.VerdictCancel})
	case a.isAttempt(node, r) && !a.isLost():
		fact.Cancel = a.cancel
		if stored != nil && !isFromQueue(stored) && r.Stored {
			fact.Source = store.FromList // As in takeStray.
		}
		if merged := store.Merge(stored, fact); merged != stored {
			s.round.write(merged)
		}
		s.noteBegun(a, r)
	default:
		s.takeStray(fact)
	}
}

// hasLostAttempt reports whether the stored run e lists the attempt r as lost.
func hasLostAttempt(e *store.Entry, r *journal.Run) bool {
	return slices.ContainsFunc(e.Record.Run.Earlier(), func(a journal.Attempt) bool {
		return a.State == journal.RunLost && a.Node == r.Node && a.Number == r.Attempt
	})
}

// noteBegun records that the attempt r of a works. It deletes the stored parts of the request, unless its template has them.
func (s *queueState) noteBegun(a *assignment, r *journal.Run) {
	if s.retries.of(r.ID).request() == nil {
		s.parts.release(a.parts)
	}
	a.parts, a.askAt = nil, s.round.now.Add(AskEvery)
	a.run.State, a.run.IsOverdue = r.State, r.IsOverdue
	s.losses.watch(r)
	if !r.Stored { // Until now, it may have been withdrawn.
		s.round.noteRetry(r)
	}
}

// applyEnd stores the end of an attempt.
func (s *queueState) applyEnd(node identity.NodeID, record *journal.RunRecord, answer *queue.Answer) {
	fact := s.entryOf(node, record)
	if fact == nil || fact.IsOpen() {
		return
	}
	if !record.Run.Stored {
		s.round.noteRetry(&record.Run)
	}
	by := record.Run.Canceller
	if s.endAttempt(fact) {
		answer.Retried = append(answer.Retried, fact.ID())
	} else if record.Run.MayRetry() {
		s.noteCrossed(answer, fact.ID(), by)
	}
}

// takeStray handles a fact about an attempt that is not assigned (W6). It counts only if the store lacks the run, or has
// an earlier state of it. The dispatcher then forgets that state.
func (s *queueState) takeStray(fact *store.Entry) {
	id := fact.ID()
	stored := s.round.entries[id]
	if fact.IsOpen() {
		fact.Cancel = s.cancelOfStray(stored)
		if !isFromQueue(stored) {
			fact.Source = store.FromList // It is only the word of its node; see assignment.isProof.
		}
	}
	merged := store.Merge(stored, fact)
	if merged == stored {
		return
	}
	if stored != nil && isQueued(stored) {
		s.dequeue(stored)
		s.conversions.endRequest(id, merged.State(), stored.Waiting)
	} else if a := s.assigned.of(id); a != nil {
		s.endAssignedRequest(a, merged.State())
		s.untrack(id)
		s.order.End(id)
	}
	s.round.write(merged)
	if merged.IsOpen() || stored == nil || stored.IsOpen() { // A run ends only once for those that wait for it.
		s.adopt(merged)
	}
}

// cancelOfStray returns the cancel that must reach a later attempt of the stored run e, or nil. e may be nil.
func (s *queueState) cancelOfStray(e *store.Entry) *queue.Cancel {
	if e == nil || e.Record == nil {
		return nil
	}
	r := &e.Record.Run
	if a := s.assigned.of(r.ID); a != nil {
		return a.cancel
	}
	if r.State != journal.RunCanceled {
		return nil
	}
	return &queue.Cancel{ID: identity.New(), Run: r.ID, By: r.Canceller, Reason: r.Reason}
}

// isFromQueue reports whether e, which may be nil, is an open run that the queue itself has accepted.
func isFromQueue(e *store.Entry) bool {
	isOpen := e != nil && e.IsOpen()
	return isOpen && e.Record.Run.Stored && e.Source == store.FromReport
}

// takeBack lets a run wait again that node has returned without beginning it. A return may arrive twice or late, so it
// counts only if it names the present assignment.
func (s *queueState) takeBack(node identity.NodeID, r queue.Return) {
	a, e := s.assigned.of(r.Run), s.round.runAt(r.Run)
	if e == nil || !e.IsOpen() || !a.isReturnedBy(node, r) {
		return
	}
	if r.Mismatch != nil {
		e = s.undoBegin(e, r)
	}
	// After a rollback of the store, a missing run may have come and gone. One from the queue is on hold then.
	mayHaveRun := !a.isUnbegun() || !a.run.Stored && !a.isNew
	switch {
	case r.IsMissing && mayHaveRun:
		// The zero end time tells clients that the run may have succeeded, so that they do not repeat it by themselves.
		s.endAttempt(e.Lose(time.Time{}, HowMissing))
	case a.mayBeWithdrawn():
		s.withdraw(a, e)
	case e.IsUnbegun() && e.Waiting != nil:
		s.requeueReturned(a, e, r)
	}
}

// requeueReturned lets e, the run of a, wait again.
func (s *queueState) requeueReturned(a *assignment, e *store.Entry, r queue.Return) {
	e = revise(e, a.version+queue.ReturnVersionStep-e.Record.Run.Moves)
	e.Cancel = cmp.Or(a.cancel, e.Cancel)
	if !r.IsBlameless {
		s.round.delayReturned(e, r.IsEarly)
	}
	if r.Mismatch != nil {
		s.noteMismatch(e, r.Mismatch)
	}
	s.requeue(e)
}
