package driver

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// CallersOf returns who has called the actors with that name on this node.
func (h *Host) CallersOf(actor string) *calls.Counts {
	h.localCalls.mu.Lock()
	defer h.localCalls.mu.Unlock()
	return h.localCalls.callers.Of(actor)
}

// ExpireCallers drops the counts that are too old. Each heartbeat calls it.
func (h *Host) ExpireCallers(now time.Time) {
	h.localCalls.mu.Lock()
	defer h.localCalls.mu.Unlock()
	h.localCalls.callers.Tick(now)
	h.localCalls.begun = 0
}

// CountAs says that the context stands for n calls instead of one. Only the last of them can fail.
func (s *Child) CountAs(n int) { s.extraCalls.Store(int32(n - 1)) }

// Ends returns the ended jobs of each name on this node; see [calls.Table.Ends].
func (h *Host) Ends() (byName map[string]work.Pool, isPartial bool) {
	h.localCalls.mu.Lock()
	defer h.localCalls.mu.Unlock()
	return h.localCalls.callers.Ends()
}

// CountPool keeps the counts of a pool with that name until stop is called; see [calls.Table.AddPool].
func (h *Host) CountPool(name string) (stop func()) {
	h.localCalls.mu.Lock()
	defer h.localCalls.mu.Unlock()
	h.localCalls.callers.AddPool(name)
	return sync.OnceFunc(func() {
		h.localCalls.mu.Lock()
		defer h.localCalls.mu.Unlock()
		h.localCalls.callers.RemovePool(name)
	})
}

// Began says that the work of the endpoint has begun only at that time, or never if it is zero. due is since when its run
// had been waiting, and zero if that is unknown or it is no run.
func (s *Child) Began(at, due time.Time) {
	if at.IsZero() {
		s.watch.set(reading{})
		return
	}
	s.watch.set(reading{at: at.Sub(s.host.Born), weight: 1})
	if !due.IsZero() {
		s.waitedMS.Store(1 + max(0, at.Sub(due).Milliseconds()))
	}
}

// IsOfService reports whether the endpoint belongs to the node itself, and so is no job.
func (s *Child) IsOfService() bool { return s.owner.IsService() }

// Progress says whether the endpoint waits for its turn in a mailbox, and since when it waits or runs. That time is zero
// if it is unknown.
func (s *Child) Progress() (since time.Time, isWaiting bool) {
	r := s.watch.get()
	if r.isWaiting || r.weight > 0 {
		since = s.host.Born.Add(r.at)
	}
	return since, r.isWaiting
}

// InTurn calls run in the turn t, which has joined its box. The wait for it does not count as time of the endpoint.
func (s *Child) InTurn(ctx context.Context, t *mailbox.Turn, run func(context.Context) error) error {
	ran := s.watch.pause(s.host, t)
	return t.Run(ctx, func(ctx context.Context) error {
		s.watch.resume(s.host, ran)
		return run(ctx)
	})
}

// count counts the end of the endpoint. All jobs of pools and Go actors are counted here, except for the calls that
// succeed without sides; see [LocalCall.finish]. It takes no lock if there is nothing to count.
func (s *Child) count(err error, isRefused bool) {
	ended, last := uint64(s.extraCalls.Load()+1), work.Succeeded
	if ended == 0 || s.IsOfService() {
		return
	}
	if isRefused {
		ended--
	} else if err != nil {
		last = s.outcomeOf(err)
	}
	if ended == 0 {
		return
	}
	var failed uint64
	if last == work.Failed {
		failed = 1
	}
	times := s.watch.stop(s.host)
	times.Timed *= int64(ended)
	if waited := s.waitedMS.Load(); waited > 0 {
		times.Runs, times.WaitedMS = 1, waited-1
	}
	about := s.trail.About
	s.host.localCalls.mu.Lock()
	defer s.host.localCalls.mu.Unlock()
	if function := s.host.localCalls.callers.Add(&about.Me, &about.Peer, about.Endpoint, ended, failed); function != nil {
		function.Add(times)
		s.trail.Series.Count(work.Succeeded, int64(ended-1))
		s.trail.Series.Count(last, 1)
	}
}

// CountFailure counts a job that has failed before it had a context. endpoint is empty if it is unknown.
func (h *Host) CountFailure(series *observe.Series, actor, caller *identity.ActorID, endpoint string) {
	h.localCalls.mu.Lock()
	defer h.localCalls.mu.Unlock()
	if h.localCalls.callers.Add(actor, caller, endpoint, 1, 1) != nil {
		series.Count(work.Failed, 1)
	}
}

// outcomeOf returns the outcome of a job that has ended with err. The caller's deadline arrives as a cancel, but is a
// failure.
func (s *Child) outcomeOf(err error) work.Outcome {
	c, isCancel := fault.Told(err)
	switch {
	case !isCancel && observe.IsSnooze(err):
		return work.Snoozed
	case !isCancel, c != nil && c.Canceller.Equal(s.Peer()) && errors.Is(c, context.DeadlineExceeded):
		return work.Failed
	}
	return work.Canceled
}
