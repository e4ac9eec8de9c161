package dispatch

import (
	"cmp"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// This file has the runs that bypass the queue. Their nodes add them, and return those that their actors refuse (W1 to W3).

// addOutside handles a start from sender that queues no run.
func (s *queueState) addOutside(a *queue.Add, sender identity.UUID) queue.Answer {
	r := &a.Record.Run
	if a.Way == queue.Lookup {
		answer, _ := s.answerRepeat(a)
		return answer
	}
	if r.ID == (identity.UUID{}) || r.Node.UUID != sender || sender == (identity.UUID{}) {
		return refusal(queue.Invalid, "a run that bypasses the queue needs an id, and must come from its node")
	}
	s.contacts.hear(r.Node, s.round.now)
	answer, isRepeat := s.keys.findEarlier(a)
	switch at := s.assigned.of(r.ID); {
	case !isRepeat:
		return s.addAtNode(a)
	case answer.Run == nil:
		return answer
	case answer.Run.ID == r.ID && at.isStartingAt(r.Node): // The first answer was lost.
		s.detector.Renew(sender, r.ID)
		return answer
	}
	// The node may be a machine that has no right to see that run.
	return refusal(queue.Repeated, "an earlier request has started a run with this key or id")
}

// addAtNode stores the new run of a as assigned to its node.
func (s *queueState) addAtNode(a *queue.Add) queue.Answer {
	r := &a.Record.Run
	r.State, r.Stored = journal.RunQueued, false
	r.Moves, r.To = s.round.entries[r.ID].FirstMoves(), r.Node
	r.Unique, r.After = "", identity.UUID{}
	if err := a.Record.Check(r.Node); err != nil {
		return refusal(queue.Invalid, "%v", err)
	}
	if refused := s.trees.setAncestors(r); refused.Refusal != 0 {
		return refused
	}
	if !s.keys.hasRoomFor(&a.Record) {
		return s.keys.refuseKey()
	}
	e := &store.Entry{Record: &a.Record, Source: store.FromReport}
	s.keys.markKeyTaken(&a.Record)
	s.round.write(e)
	s.track(e)
	s.assigned.of(r.ID).isNew = true
	s.bulk.joinCancel(e)
	return queue.Answer{Run: publicRun(e)}
}

// markShown keeps the run e from being withdrawn, also in a later term.
func (s *queueState) markShown(e *store.Entry) {
	if !e.IsShown {
		shown := revise(e, 0)
		shown.IsShown = true
		s.round.write(shown)
	}
}

// withdraw frees the id and the key of the run e, which its node has returned. A run that somebody has canceled, or has
// been given, must stay, and so ends as never begun.
func (s *queueState) withdraw(a *assignment, e *store.Entry) {
	if a.cancel == nil && !e.IsShown {
		s.round.write(store.Withdrawal(&e.Record.Run))
		s.keys.free(e.Record)
		s.untrack(a.run.ID)
		s.unindexEndedRun(&a.run)
		return
	}
	e = revise(e, queue.ReturnVersionStep)
	e.Cancel = nil
	r := &e.Record.Run
	r.State, r.Reason = journal.RunFailed, "never begun: its actor has refused it"
	r.Ended, r.To = s.round.now.UTC(), identity.NodeID{}
	if c := a.cancel; c != nil {
		r.State, r.Reason = journal.RunCanceled, cmp.Or(c.Reason, "requested")
		r.Canceller = c.By
		s.spans.add(e.Record, c)
	}
	s.round.write(e)
	s.finish(a, e.Record)
}
