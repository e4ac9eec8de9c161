package scheduler

import (
	"slices"

	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// A cordoned pool finishes the jobs that it has or has invited, and the work that they wait for. To other callers it
// looks like a pool without workers, so their jobs go to other pools, or wait.

// IsCordoned reports whether the pool takes no new work.
func (m *Machine) IsCordoned() bool { return m.queue.IsPaused }

// refuseIfCordoned ends the job id, which has just arrived, if it is new work for a cordoned pool.
func (m *Machine) refuseIfCordoned(id uint64) {
	if !m.IsCordoned() || m.queue.WasInvited(id) {
		return
	}
	if !slices.ContainsFunc(m.lending.loans, func(l *loan) bool { return l.Job == id }) {
		m.queue.Remove(id)
		m.end(id, Refused)
	}
}

// withoutWorkers returns s without all that would make a backlog send jobs unasked, or stop looking for other pools.
func withoutWorkers(s spread.Status) spread.Status {
	return spread.Status{Invitations: s.Invitations, Prefetch: s.Prefetch, Jobs: s.Jobs, Full: s.Full}
}
