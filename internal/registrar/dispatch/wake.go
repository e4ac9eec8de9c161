package dispatch

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// wakeDue handles the runs whose alarms are due. Those that do not fit into this round stay due.
func (s *queueState) wakeDue(ctx context.Context) error {
	due := s.alarms.takeDue()
	if err := s.round.read(ctx, slices.Clone(due)); err != nil {
		return err
	}
	for _, id := range due {
		if s.round.isFull() {
			s.alarms.postpone(id)
		} else if e := s.round.runAt(id); s.stillWaits(e) {
			s.wake(e)
		}
	}
	return nil
}

// wake handles the alarm of the waiting run e. It ends a run that has expired or lost its plan. Otherwise it ends the
// delay, or the time in which a retry avoids its last node. An alarm that has come early is set again.
func (s *queueState) wake(e *store.Entry) {
	switch r, w := &e.Record.Run, e.Waiting; {
	case hasLostPlan(w):
		s.end(e, planLost)
	case s.round.hasCome(expiryOf(r)):
		if !e.Restored { // A run on hold may have begun since the backup. Its release sets a new alarm.
			s.end(e, expired)
		}
	case w.IsDelayed && s.round.hasCome(s.alarms.endOfDelay(e)):
		hasOther := slices.ContainsFunc(s.pools.actorsOf(r.Actor.Name), func(a identity.ActorID) bool { return a.Node.Name != w.Avoid })
		s.advance(e, func(w *queue.Waiting) {
			w.IsDelayed = false
			if !hasOther {
				w.Avoid = ""
			}
		})
	case !w.IsDelayed && w.Avoid != "":
		s.advance(e, func(w *queue.Waiting) { w.Avoid = "" })
	default:
		s.alarms.set(e)
	}
}

// endWaits starts a bulk change of the runs ids, whose target t has ended. They go on if it has succeeded or any end will do,
// and are otherwise canceled.
func (s *queueState) endWaits(t target, ids []identity.UUID, end *queue.Outcome) {
	how := ending{state: journal.RunCanceled, canceller: end.Canceller}
	how.reason = fmt.Sprintf("it has waited for %s %s, which has ended as %s", t.kind, journal.Short(t.id), end.State)
	if how.canceller.IsZero() {
		how.canceller = identity.ActorID{Name: t.owner, UUID: t.id}
	}
	s.bulk.start(&bulkChange{ids: ids, isInOrder: true, apply: func(e *store.Entry) bool {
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

// advance stores the waiting run e after change has removed one thing for which it waits. Its time in the queue counts
// anew.
func (s *queueState) advance(e *store.Entry, change func(*queue.Waiting)) {
	s.dequeue(e)
	e = revise(e, 1)
	change(e.Waiting)
	// A clock that is behind must not shorten the wait.
	e.Waiting.Due = slices.MaxFunc([]time.Time{s.round.now, e.Record.Run.NotBefore, e.Record.Run.Since}, time.Time.Compare).Truncate(time.Second)
	s.round.write(e)
	s.enqueue(e)
}
