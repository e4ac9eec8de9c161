package fitness

import "sync/atomic"

// A Verdict is what a server has concluded about itself. The zero value finds no fault.
type Verdict struct {
	// Trouble says why the server has not served the queue and the history for some seconds, or is nil.
	Trouble error
	// IsUnready says that load balancers should avoid the server because of Trouble.
	IsUnready bool
	// IsFailing says that the cause of Trouble was still there at the last check, so nodes should look for another server.
	IsFailing bool
	// Works says that the server has served for some seconds, so nodes may move to it.
	Works bool
}

// A State passes the verdict of a registrar to the other parts of its process. Its methods never block. The zero value
// and nil have the zero verdict.
type State struct {
	verdict  atomic.Pointer[Verdict]
	required atomic.Pointer[func() error]
}

// Require makes [State.Ready] also fail while check does, whatever the other servers do. check must not block, and s must
// not be nil.
func (s *State) Require(check func() error) { s.required.Store(&check) }

// Set replaces the verdict. s must not be nil.
func (s *State) Set(v Verdict) { s.verdict.Store(&v) }

// Verdict returns the latest verdict.
func (s *State) Verdict() Verdict {
	if s == nil || s.verdict.Load() == nil {
		return Verdict{}
	}
	return *s.verdict.Load()
}

// Trouble returns why clients should try another server first, or nil. All servers may have trouble at once, so it is no
// reason to refuse a call.
func (s *State) Trouble() error { return s.Verdict().Trouble }

// Ready returns why /readyz must fail, or nil: the check of [State.Require] fails, the disk has failed, or there is trouble
// and another server works.
func (s *State) Ready() error {
	if s != nil && s.required.Load() != nil {
		if err := (*s.required.Load())(); err != nil {
			return err
		}
	}
	if v := s.Verdict(); v.IsUnready {
		return v.Trouble
	}
	return nil
}
