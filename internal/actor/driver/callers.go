package driver

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
)

// CallersOf returns who has called the actors with that name on this node.
func (h *Host) CallersOf(actor string) *calls.Counts {
	h.localCalls.mu.Lock()
	defer h.localCalls.mu.Unlock()
	return h.localCalls.callers.Of(actor)
}

// ExpireCallers drops the counts that are too old.
func (h *Host) ExpireCallers(now time.Time) {
	h.localCalls.mu.Lock()
	defer h.localCalls.mu.Unlock()
	h.localCalls.callers.Tick(now)
}

// CountAs says that the context stands for n calls instead of one. Only the last of them can fail.
func (s *Child) CountAs(n int) { s.extraCalls.Store(int32(n - 1)) }

// countCall counts the end of the endpoint for its caller. It takes no lock if there is nothing to count.
func (s *Child) countCall(err error, isRefused bool) {
	ended, failed := uint64(s.extraCalls.Load()+1), uint64(0)
	if ended == 0 || s.owner.IsService() {
		return
	}
	if isRefused {
		ended--
	} else if err != nil && s.isFailure(err) {
		failed = 1
	}
	if ended == 0 {
		return
	}
	about := s.trail.About
	s.host.localCalls.mu.Lock()
	defer s.host.localCalls.mu.Unlock()
	s.host.localCalls.callers.Add(&about.Me, &about.Peer, about.Endpoint, ended, failed)
}

// isFailure reports whether err is more than a cancel. The caller's deadline arrives as a cancel, but is a failure.
func (s *Child) isFailure(err error) bool {
	c, isCancel := fault.Told(err)
	if c == nil || !isCancel {
		return !isCancel
	}
	return c.Canceller.Equal(s.Peer()) && errors.Is(c, context.DeadlineExceeded)
}
