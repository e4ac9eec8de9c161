package lease

import (
	"errors"
	"time"

	"github.com/tandem-actors/tandem/internal/link/finding"
)

// A news is what a copy has heard from the shared voter. It asks as nodes do, so it learns what its nodes would.
type news struct {
	asked time.Duration
	heard time.Duration // When the last answer has come.
	last  *answer       // nil before the first one.
}

// grants reports whether the voter grants new names, by its last answer.
func (n *news) grants() bool { return n.last != nil && n.last.Wait == 0 }

// isDue reports whether it is time to ask. While the voter is silent or grants no name, it always is, because a start
// may wait for that.
func (n *news) isDue(now time.Duration) bool {
	if n.grants() && !n.isSilent() && now-n.asked < rollInterval {
		return false
	}
	n.asked = now
	return true
}

// hear notes an answer of the voter, and reports whether that is the first sign of a wait.
func (n *news) hear(now time.Duration, a *answer) (beginsToWait bool) {
	beginsToWait = a.Wait > 0 && (n.last == nil || n.grants())
	n.heard, n.last = now, a
	return beginsToWait
}

// isSilent reports whether the voter has not answered for longer than it takes another copy to become the host.
func (n *news) isSilent() bool { return n.asked-n.heard >= rollTimeout }

// IsStarting reports whether the nodes of this copy get no new name yet: the host has not answered, or it waits for
// earlier leases to expire.
func (s *Shared) IsStarting() (isStarting bool) {
	s.do(func(instant) { isStarting = !s.news.grants() || s.news.isSilent() })
	return isStarting
}

// LacksMajority reports whether the nodes of this copy get no names. [Shared.Check] then says what to do.
func (s *Shared) LacksMajority() bool { return s.Check() != nil }

// Check returns why the nodes of this copy get no names, and what to do about it, or nil. The wait after a crash is no
// problem.
func (s *Shared) Check() (err error) {
	s.do(func(now instant) {
		problem, row := s.host.problem(now.since), s.host.seen.Row
		if problem == "" && !s.news.isSilent() {
			return
		}
		switch {
		case problem != "":
			err = errors.New(problem)
		case s.failure != nil:
			err = finding.Finding{Code: finding.WithoutVoter}.Errorf("no copy grants leases, so entities and singletons stop: %w", s.failure)
		case row.Host != 0 && row.Name != s.cfg.Name:
			err = finding.About(finding.NoVote, row.Name).Errorf(
				"registrar %s grants the leases, but its NATS is not linked to that of %s; link them, or stop one", row.Name, s.cfg.Name)
		default:
			err = finding.Finding{Code: finding.WithoutVoter}.Errorf(
				"no copy grants leases, so entities and singletons stop; check that the database commits within a second")
		}
	})
	return err
}
