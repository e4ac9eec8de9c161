package driver

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/actor/stacks"
	"github.com/tandem-actors/tandem/internal/journal"
)

// settle marks the endpoint's outcome as decided, and reports whether this call was the first to do so. An
// endpoint can return and be abandoned at the same time, and only one outcome may be sent. s.mu is held.
func (s *Child) settle() (first bool) {
	first = !s.settled
	s.settled = true
	if s.overdue != nil {
		s.overdue.Stop()
	}
	return first
}

// startGrace starts the timer that abandons a canceled endpoint if it does not end in time.
func (s *Child) startGrace() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.settled && s.overdue == nil {
		since := time.Now()
		s.overdue = time.AfterFunc(s.graceLeft(since), func() { s.abandonOverdue(since) })
	}
}

// graceLeft returns how much time remains for an endpoint that was canceled at since. The endpoint gets a
// Heartbeat more than the things it waits for, so that it can report which of them was too slow.
func (s *Child) graceLeft(since time.Time) time.Duration {
	return time.Until(since.Add(s.gracePeriod() + s.host.Cfg.Heartbeat))
}

// gracePeriod returns how long the child may take to end after a cancel. It is zero once the node is aborted.
func (s *Side) gracePeriod() time.Duration {
	if s.host.Hard.Err() != nil {
		return 0
	}
	return max(s.host.Cfg.CancelGrace, time.Duration(s.grace.Load()))
}

// stallAfter is how late the timer of a grace period may fire. Beyond that, the process was frozen, and the child has not
// had its time. It then gets the period anew.
const stallAfter = time.Second

// abandonOverdue abandons an endpoint that was canceled at since and still runs (scenario J-22). If its grace
// period has grown meanwhile, it restarts the timer instead. The opener gets an error, the task's slot is
// released, and neither the actor nor the node waits for the endpoint any more. Its goroutine keeps running,
// because Go cannot stop one.
func (s *Child) abandonOverdue(since time.Time) {
	h := s.host
	if h.Closing.Err() != nil { // Node.End reports the endpoints that still run.
		return
	}
	s.mu.Lock()
	cause := s.m.Cause()
	left := s.graceLeft(since)
	if left < -stallAfter && s.gracePeriod() > 0 {
		since = time.Now()
		left = s.graceLeft(since)
	}
	if left > 0 && !s.settled {
		s.overdue = time.AfterFunc(left, func() { s.abandonOverdue(since) })
	}
	s.mu.Unlock()
	if left > 0 {
		return
	}
	g := s.Goroutine(&fault.TooSlow{Actor: s.Me(), Grace: s.gracePeriod().String()})
	// Add comes before finish, because from then on the endpoint may return and call endedLate, which removes it.
	h.Abandoned.Add(g.Label, g.Slow)
	if !s.finish(nil, shutdown.Join(cause, g.Slow)) { // The endpoint has just returned.
		h.Abandoned.Remove(g.Label)
		return
	}
	s.trail.Record(journal.ContextAbandoned, cause)
	h.Abandoned.Report(g)
}

// endedLate records that an abandoned endpoint has returned err after all.
func (s *Child) endedLate(err error) {
	s.host.Abandoned.Remove(stacks.Label(s.label.Load()))
	s.logUnreported(err, context.Cause(s.scope.Context))
}

// Goroutine describes the endpoint's goroutine, which is abandoned because of slow.
func (s *Child) Goroutine(slow *fault.TooSlow) shutdown.Goroutine {
	return shutdown.Goroutine{Label: stacks.Label(s.label.Load()), Slow: slow, Endpoint: s.Endpoint()}
}

// extendGrace records that something inside the endpoint may take d to end. The endpoint and its actor then get
// d plus CancelGrace.
func (s *Child) extendGrace(d time.Duration) {
	d = shutdown.Clamp(d) + s.host.Cfg.CancelGrace
	shutdown.Raise(&s.grace, d)
	s.owner.Raise(d)
}
