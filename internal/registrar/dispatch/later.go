package dispatch

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// legacyPlanSuffix follows the endpoint of a run that release 0.5.0 has stored with a plan. It hid the run from dispatchers
// that knew no plans. It is no longer written.
const legacyPlanSuffix = " (needs newer registrars)"

const (
	// Limit (runs): Time for which a retry waits for another machine: {}. Then the same machine may take it.
	avoidFor = 10 * time.Second
	// oldID is the age from which an id does not tell when its run was queued.
	oldID = time.Minute
	// clockStep is how far the clock must go back before the delays are checked.
	clockStep = 2 * time.Second
)

var (
	expired  = ending{state: journal.RunDeadline, reason: "it has expired before it could begin"}
	planLost = ending{state: journal.RunFailed, reason: "a registrar of release 0.4 has dropped its options; update all registrars, and start it again"}
)

// later has the times for which runs wait.
type later struct {
	alarms order.Alarms
	// latest has the monotonic ends of the pauses that the clock would prolong, because it has gone back.
	latest map[identity.UUID]time.Time
	read   time.Time // The last reading of the clock.
}

// endpointOf returns the endpoint that the actor must declare.
func endpointOf(w *queue.Waiting) string { return strings.TrimSuffix(w.Endpoint, legacyPlanSuffix) }

// isLater reports whether the waiting run e is not due.
func isLater(e *store.Entry) bool {
	return e.Waiting.IsDelayed || waitsAfter(e) || hasLostPlan(e.Waiting)
}

// hasLostPlan reports whether w has had a plan, which a registrar of release 0.4 has dropped.
func hasLostPlan(w *queue.Waiting) bool {
	return w.Plan == nil && strings.HasSuffix(w.Endpoint, legacyPlanSuffix)
}

// expiryOf returns when r expires, or zero. A run that has had an attempt does not.
func expiryOf(r *journal.Run) time.Time {
	if r.Attempts != nil {
		return time.Time{}
	}
	return r.Expires
}

// hasCome reports whether t is set, and not in the future.
func (rd *round) hasCome(t time.Time) bool { return !t.IsZero() && !rd.now.Before(t) }

// timeAfter returns the time after d, as the store keeps it.
func (rd *round) timeAfter(d time.Duration) time.Time {
	return rd.now.Add(d + time.Millisecond - 1).UTC().Truncate(time.Millisecond)
}

// setTimes sets the times of a new run. It returns its refusal, or the zero Answer.
func (s *queueState) setTimes(r *journal.Run, w *queue.Waiting) (refused queue.Answer) {
	p := w.Plan
	if p == nil {
		return refused
	}
	r.NotBefore, r.Expires = p.At.UTC(), p.ExpiresAt.UTC()
	if p.Delay > 0 {
		r.NotBefore, w.Pause = s.round.timeAfter(p.Delay), p.Delay
	}
	if p.ExpiresIn > 0 {
		r.Expires = s.round.timeAfter(p.ExpiresIn)
	}
	w.IsDelayed = r.NotBefore.After(s.round.now)
	switch {
	case r.NotBefore.After(s.round.timeAfter(queue.MaxDelay)):
		return refusal(queue.Invalid, "the run would be due in more than ten years; give an earlier time")
	case w.IsDelayed && !r.Expires.IsZero() && !r.Expires.After(r.NotBefore):
		return refusal(queue.Invalid, "the run would expire before it is due; let it expire later, counted from now")
	}
	return refused
}

// setAlarm sets the alarm of the waiting run e, if it needs one.
func (s *queueState) setAlarm(e *store.Entry) {
	r, w := &e.Record.Run, e.Waiting
	at := expiryOf(r)
	switch {
	case hasLostPlan(w):
		at = s.round.now
	case w.IsDelayed:
		at = s.endOfDelay(e)
	case w.Avoid != "":
		at = s.round.now.Add(avoidFor)
	}
	if !at.IsZero() {
		s.later.alarms.Add(r.ID, at)
	}
}

// endOfDelay returns when the delayed run e is due. It waits no longer than its pause, whatever the clock does.
func (s *queueState) endOfDelay(e *store.Entry) time.Time {
	r, pause := &e.Record.Run, e.Waiting.Pause
	left := r.NotBefore.Sub(s.round.now)
	if pause > 0 && left > pause+clockStep && s.later.latest[r.ID].IsZero() {
		s.later.latest[r.ID] = s.round.now.Add(pause)
	}
	if latest, ok := s.later.latest[r.ID]; ok {
		left = min(left, latest.Sub(s.round.now))
	}
	return s.round.now.Add(left)
}

// dropAlarm undoes setAlarm.
func (s *queueState) dropAlarm(e *store.Entry) {
	if e.Waiting.Plan != nil {
		s.later.alarms.Remove(e.ID())
		delete(s.later.latest, e.ID())
	}
}

// checkClock has the runs that wait for a time looked at again, if the clock has gone back. It compares the monotonic time
// since its last call with that of the wall clock.
func (s *queueState) checkClock() {
	last := s.later.read
	s.later.read = s.round.now
	if s.round.now.Sub(last)-s.round.now.Round(0).Sub(last) >= clockStep {
		s.later.alarms.MoveAll(s.round.now)
	}
}

// wakeDue changes some runs whose alarms are due (Q16).
func (s *queueState) wakeDue(ctx context.Context) error {
	s.checkClock()
	due := s.later.alarms.TakeDue(s.round.now, roundRuns)
	if err := s.round.read(ctx, slices.Clone(due)); err != nil {
		return err
	}
	for _, id := range due {
		if s.round.isFull() {
			s.later.alarms.Add(id, s.round.now)
		} else if e := s.round.runAt(id); s.stillWaits(e) {
			s.wake(e)
		}
	}
	return nil
}

// stillWaits reports whether e is a run that waits, and that no sweep is about to end. e may be nil.
func (s *queueState) stillWaits(e *store.Entry) bool {
	return e != nil && isQueued(e) && s.order.Has(orderOf(e))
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
	case w.IsDelayed && s.round.hasCome(s.endOfDelay(e)):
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
		s.setAlarm(e)
	}
}

// advance stores the waiting run e after change has removed one thing for which it waits. Its time in the queue counts
// anew.
func (s *queueState) advance(e *store.Entry, change func(*queue.Waiting)) {
	s.unwait(e)
	e = revise(e, 1)
	change(e.Waiting)
	// A clock that is behind must not shorten the wait.
	e.Waiting.Due = slices.MaxFunc([]time.Time{s.round.now, e.Record.Run.NotBefore, e.Record.Run.Since}, time.Time.Compare).Truncate(time.Second)
	s.round.write(e)
	s.wait(e)
}
