package dispatch

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/stored/records"
)

const (
	// Limit (runs): Time for which a retry waits for another machine: {}. Then the same machine may take it.
	avoidFor = 10 * time.Second
	// clockStep is how far the clock must go back before the delays are checked.
	clockStep = 2 * time.Second
)

var expired = ending{state: journal.RunDeadline, reason: "it has expired before it could begin"}

// An alarmTable knows when each waiting run must be looked at again: its delay ends, it expires, or its retry may go
// back to the node where it failed.
type alarmTable struct {
	round *round

	pending order.Alarms
	// monotonicDue has the monotonic ends of the pauses that the clock would prolong, because it has gone back.
	monotonicDue map[identity.UUID]time.Time
	lastRead     time.Time // The last reading of the clock.
}

func newAlarmTable(rd *round) *alarmTable {
	return &alarmTable{round: rd, monotonicDue: make(map[identity.UUID]time.Time), lastRead: rd.now}
}

// isLater reports whether the waiting run e must not start yet: it is delayed, depends on unfinished work, needs a
// later release, or is about to fail because its stored options were lost.
func isLater(e *store.Entry) bool {
	waitsForRun := hasOpenDependency(e) || isFollower(e)
	lacksOptions := records.HasLostPlan(e.Waiting) || needsLaterRelease(e.Waiting)
	return e.Waiting.IsDelayed || waitsForRun || lacksOptions
}

// allowAlarms gives w an empty plan if it has none, because only runs with a plan have alarms.
func allowAlarms(w *queue.Waiting) {
	if w.Plan == nil {
		w.Plan = new(queue.Plan)
	}
}

// expiryOf returns the deadline for starting r, or zero if there is none. The deadline applies only to the first
// attempt, so a retry never expires.
func expiryOf(r *journal.Run) time.Time {
	// Attempts lists the earlier attempts, so only a retry has it.
	if r.Attempts != nil {
		return time.Time{}
	}
	return r.Expires
}

// setTimes turns the delay and expiry options of a new run into absolute times. A duration counts from now, and
// overrides the corresponding absolute option. setTimes refuses a run that is too far in the future or could never
// start, and otherwise returns the zero Answer.
func (at *alarmTable) setTimes(r *journal.Run, w *queue.Waiting) (refused queue.Answer) {
	p := w.Plan
	// The plan holds these options, and a run without any has none.
	if p == nil {
		return refused
	}
	r.NotBefore, r.Expires = p.At.UTC(), p.ExpiresAt.UTC()
	if p.Delay > 0 {
		// Pause keeps the relative delay, which bounds the wait if the clock is set back.
		r.NotBefore, w.Pause = at.round.timeAfter(p.Delay), p.Delay
	}
	if p.ExpiresIn > 0 {
		r.Expires = at.round.timeAfter(p.ExpiresIn)
	}
	w.IsDelayed = r.NotBefore.After(at.round.now)
	switch {
	case r.NotBefore.After(at.round.timeAfter(runopt.MaxDelay)):
		return refusal(queue.Invalid, "the run would be due in more than ten years; give an earlier time")
	case w.IsDelayed && !r.Expires.IsZero() && !r.Expires.After(r.NotBefore):
		return refusal(queue.Invalid, "the run would expire before it is due; let it expire later, counted from now")
	}
	return refused
}

// set schedules the next time at which the waiting run e needs attention. A run whose scheduling options were lost
// must fail at once, or it could start too early. A delayed run wakes when it is due, and
// a retry when it may return to the node where it failed. Any other run wakes only if it has an expiry.
func (at *alarmTable) set(e *store.Entry) {
	r, w := &e.Record.Run, e.Waiting
	when := expiryOf(r)
	switch {
	case records.HasLostPlan(w):
		when = at.round.now
	case w.IsDelayed:
		when = at.endOfDelay(e)
	case w.Avoid != "":
		when = at.round.now.Add(avoidFor)
	}
	if w.Deploy.IsWaiting && (when.IsZero() || w.Deploy.Until.Before(when)) {
		when = w.Deploy.Until
	}
	if !when.IsZero() {
		at.pending.Add(r.ID, when)
	}
}

// endOfDelay returns when the delayed run e is due. If more time is left than the whole relative delay, the wall clock
// was set back. endOfDelay then fixes a deadline on the monotonic clock, one delay from now, so that the run does not
// wait for the wall clock to catch up.
func (at *alarmTable) endOfDelay(e *store.Entry) time.Time {
	r, pause := &e.Record.Run, e.Waiting.Pause
	left := r.NotBefore.Sub(at.round.now)
	// pause is zero if the client named an absolute time. Differences below clockStep are tolerated.
	if pause > 0 && left > pause+clockStep && at.monotonicDue[r.ID].IsZero() {
		at.monotonicDue[r.ID] = at.round.now.Add(pause)
	}
	if latest, ok := at.monotonicDue[r.ID]; ok {
		left = min(left, latest.Sub(at.round.now))
	}
	return at.round.now.Add(left)
}

// remove forgets when to wake the run e, which no longer waits, including any deadline on the monotonic clock. Only a
// delay, an expiry or a retry sets such a time. These all come with a Plan, so runs without one are skipped.
func (at *alarmTable) remove(e *store.Entry) {
	if e.Waiting.Plan != nil {
		at.pending.Remove(e.ID())
		delete(at.monotonicDue, e.ID())
	}
}

// checkClock makes all alarms due if the wall clock has been set back, so that their times are computed again. It
// notices that when the monotonic clock has advanced further than the wall clock.
func (at *alarmTable) checkClock() {
	last := at.lastRead
	at.lastRead = at.round.now
	// Round(0) strips the monotonic reading, so the second difference is that of the wall clock.
	if at.round.now.Sub(last)-at.round.now.Round(0).Sub(last) >= clockStep {
		at.pending.MoveAll(at.round.now)
	}
}

// takeDue removes and returns the runs whose alarms are due, as many as fit into a round.
func (at *alarmTable) takeDue() []identity.UUID {
	at.checkClock()
	return at.pending.TakeDue(at.round.now, roundRuns)
}

// postpone makes the alarm of a run due again in the next round.
func (at *alarmTable) postpone(run identity.UUID) { at.pending.Add(run, at.round.now) }

// next returns the time of the earliest alarm, if there is one.
func (at *alarmTable) next() (time.Time, bool) { return at.pending.Next() }

// memory returns roughly how many bytes the alarms take.
func (at *alarmTable) memory() int { return at.pending.Size() }
