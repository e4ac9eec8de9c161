package dispatch

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// release lets the selected runs start. Queued runs from a backup need this approval by an operator, because
// they may have run already. A single run is released at once, if it matches the rest of the selection and no cancel
// took it out of the dispatch order. Any other selection is released in portions over the next commits, unless an
// earlier copy of the request already began that.
func (s *queueState) release(of queue.Selection) queue.Answer {
	selects := func(k *order.Kind) bool { return k.IsOnHold && matches(of, k) }
	release := func(e *store.Entry) bool { // Only its record tells the entity of a run.
		isOfOtherKey := actorname.IsEntity(of.Actor) && isQueued(e) && e.Record.Run.Actor.Name != actorname.Canonical(of.Actor)
		return !isOfOtherKey && s.releaseOne(e)
	}
	if of.Run == (identity.UUID{}) {
		if s.bulk.find(of) == nil {
			s.bulk.start(&bulkChange{ids: s.order.List(selects), key: of, apply: release})
		}
		// The request is accepted. Its progress is added to this answer later.
		return queue.Answer{}
	}
	e := s.round.runAt(of.Run)
	if e == nil {
		return refusal(queue.Unknown, "the queue has no run %v", of.Run)
	}
	if selects(&orderOf(e).Kind) && s.order.Has(orderOf(e)) && release(e) {
		return queue.Answer{Count: 1}
	}
	return queue.Answer{}
}

// isHeld reports whether e is a waiting run that is on hold.
func isHeld(e *store.Entry) bool { return e.IsWaiting() && e.Restored }

// awaitsRelease reports whether e is on hold, or waits in a group whose first run is.
func (s *queueState) awaitsRelease(e *store.Entry) bool {
	return isHeld(e) || e.IsWaiting() && s.order.IsGroupHeld(e.ID())
}

// matches reports whether the runs of k have the batch, the actor and the owner of a selection, as far as these are
// set.
func matches(of queue.Selection, k *order.Kind) bool {
	if of.Batch != (identity.UUID{}) && k.Batch != of.Batch {
		return false
	}
	if of.Actor != "" && k.Actor != actorname.Queue(actorname.Canonical(of.Actor)) {
		return false
	}
	return of.Owner == "" || journal.IsOwnedBy(k.By, of.Owner)
}

// releaseOne lets the run e start, and reports whether it did. A queued run from a backup (Restored) needs this
// approval by an operator, because it may have run already. releaseOne skips a run that no longer waits, needs no
// approval, or was taken out of the dispatch order by a cancel.
func (s *queueState) releaseOne(e *store.Entry) bool {
	if !isQueued(e) || !e.Restored || !s.order.Has(orderOf(e)) {
		return false
	}
	s.dequeue(e)
	// Change a copy with the next version, which supersedes the stored entry.
	e = revise(e, 1)
	e.Restored = false
	e.Waiting.Released = true
	s.round.write(e)
	s.enqueue(e)
	return true
}
