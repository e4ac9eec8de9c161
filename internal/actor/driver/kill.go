package driver

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/fault"
)

// A killError is the cause of a cancel that leaves no time to clean up. It adds nothing to the text.
type killError struct{ error }

// Unwrap returns the reason.
func (e killError) Unwrap() error { return e.error }

// Kill wraps cause, which may be nil, so that a cancel made from it has [fault.Canceled].Kill set.
func Kill(cause error) error {
	if cause = fault.Sane(cause); cause == nil {
		// A killError needs an error to wrap. NewCancel treats this one as no reason.
		cause = context.Canceled
	}
	return killError{cause}
}

// isKill reports whether cause leaves no time to clean up: it comes from [Kill], or from a cancel that was a kill. So
// a kill stays one along a chain of cancels.
func isKill(cause error) bool {
	if c, ok := errors.AsType[*fault.Canceled](cause); ok && c.Kill {
		return true
	}
	_, ok := errors.AsType[killError](cause)
	return ok
}

// Killed returns a channel that is closed when the endpoint that runs in ctx is killed, or nil if
// ctx is not that of an endpoint.
func Killed(ctx context.Context) <-chan struct{} {
	s, ok := ctx.Value(endpointKey{}).(*Child)
	if !ok {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.killed == nil {
		s.killed = make(chan struct{})
	}
	return s.killed
}

// Kill tells a canceled endpoint to stop without cleaning up; see [Killed]. It reports false if the endpoint
// has ended or was killed before.
func (s *Child) Kill() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.settled && s.kill()
}

// kill closes the channel of [Killed], and reports whether it was open. s.mu is held.
func (s *Child) kill() bool {
	if s.killed == nil {
		s.killed = make(chan struct{})
	}
	select {
	case <-s.killed:
		return false
	default:
		close(s.killed)
		return true
	}
}

// IsRunning reports whether the endpoint has neither returned nor been abandoned.
func (s *Child) IsRunning() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.settled
}
