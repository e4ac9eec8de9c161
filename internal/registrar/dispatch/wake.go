package dispatch

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/stored/records"
)

// wakeDue handles the waiting runs whose timers (alarms) fired, such as for a delay or an expiry. Runs that no longer
// wait are skipped, and those that do not fit into the current transaction (s.round) stay due for the next.
func (s *queueState) wakeDue(ctx context.Context) error {
	due := s.alarms.takeDue()
	// read loads the entries that runAt returns below. It modifies its argument.
	if err := s.round.read(ctx, slices.Clone(due)); err != nil {
		return err
	}
	for _, id := range due {
		if s.round.isFull() {
			s.alarms.postpone(id)
		} else if e := s.round.runAt(id); s.stillWaits(e) && !s.wakeFollower(e) {
			s.wake(e)
		}
	}
	return nil
}

// wake handles the timer (alarm) of the waiting run e. A run that expired or lost its stored options ends. A delayed
// run becomes due; if it is a retry, it keeps avoiding the node where it failed (w.Avoid) only if another node has the
// actor. The next alarm lets that node take it too, so that it does not wait forever for the others. An alarm that
// fired early is set again.
func (s *queueState) wake(e *store.Entry) {
	switch r, w := &e.Record.Run, e.Waiting; {
	case records.HasLostPlan(w):
		s.end(e, ending{state: journal.RunFailed, reason: records.PlanLost})
	case s.round.hasCome(expiryOf(r)):
		// A run restored from a backup may have begun in time, so it does not expire. It waits until a user releases
		// it, which sets a new alarm.
		if !e.Restored {
			s.end(e, expired)
		}
	case w.Deploy.IsWaiting && s.round.hasCome(w.Deploy.Until):
		s.endDeployWait(e)
	case w.IsDelayed && s.round.hasCome(s.alarms.endOfDelay(e)):
		hasOther := slices.ContainsFunc(s.pools.actorsOf(subqueueOf(r).Actor), func(a identity.ActorID) bool { return a.Node.Name != w.Avoid })
		// advance stores the change, and queues the run again.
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

// endWaits ends the wait of the runs ids, whose dependency t finished with the outcome end. A run goes on if t
// succeeded or the run accepts any outcome. Otherwise it is canceled in the name of whoever canceled t, or else of t
// itself. Runs that stop waiting before their turn are skipped.
func (s *queueState) endWaits(t target, ids []identity.UUID, end *queue.Outcome) {
	if t.kind == ofList && end.Run != (identity.UUID{}) { // Users do not know the id of a list.
		t.kind, t.id = ofRun, end.Run
	}
	how := canceledBy(&queue.Cancel{
		By:     cmp.Or(end.Canceller, identity.ActorID{Name: t.owner, UUID: t.id}),
		Reason: fmt.Sprintf("it has waited for %s %s, which has ended as %s", t.kind, journal.Short(t.id), end.State),
		Wave:   end.Cancel.Wave,
		Span:   end.Cancel.Span,
	})
	how.after = t.kind
	// The runs may not fit into one commit, so they are changed in portions. Meanwhile they can keep their places in
	// the queue (isInOrder), because they cannot start while they still wait. The result of apply only feeds a count,
	// which nobody reads here.
	s.bulk.start(&bulkChange{ids: ids, isInOrder: true, apply: func(e *store.Entry) bool {
		// A run restored from a backup may not start until a user releases it. Its dependency is checked again then.
		if !s.stillWaits(e) || !hasOpenDependency(e) || e.Restored {
			return true
		}
		if end.State == journal.RunOK || e.Waiting.Plan.AfterAny {
			// Storing the outcome marks the dependency as met, and advance queues the run again.
			s.advance(e, func(w *queue.Waiting) { w.AfterEnd = end })
		} else {
			s.end(e, how)
		}
		return true
	}})
}

// advance applies change, which lifts a delay, dependency or other restriction, to the waiting run e, and stores and
// requeues the run. Its age in the queue counts anew from here.
func (s *queueState) advance(e *store.Entry, change func(*queue.Waiting)) {
	s.dequeue(e)
	// Work on a copy whose version is higher by 1, so that it replaces the stored entry.
	e = revise(e, 1)
	change(e.Waiting)
	// If this clock is behind the time when the run was requested (Since) or may start (NotBefore), counting from now
	// would make the run look older than it is.
	e.Waiting.Due = slices.MaxFunc([]time.Time{s.round.now, e.Record.Run.NotBefore, e.Record.Run.Since}, time.Time.Compare).Truncate(time.Second)
	s.round.write(e)
	s.enqueue(e)
}
