package scheduler

import (
	"iter"

	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// Stats counts the workers by state, the jobs, and the slots that are suspect (their jobs keep failing) or asleep
// (emptied by the idle timeout). A slot is a worker's place in the pool.
func (m *Machine) Stats() Stats {
	g := m.current
	s := Stats{Capacity: g.Workers * g.Concurrency, Suspect: g.suspects, Queued: m.queue.Waiting()}
	for _, w := range m.workers {
		// A further worker is an extra one for work that running jobs wait for.
		if w.gen.isExtra {
			s.Further++
		}
		switch {
		case w.state == starting:
			s.Starting++
		case w.state >= stopping:
			s.Stopping++
		case len(w.jobs) == 0:
			s.Idle++
		default:
			s.Busy++
			s.Running += len(w.jobs)
		}
	}
	for i := range g.slots {
		if g.slots[i].asleep {
			s.Asleep++
		}
	}
	// The pool is down if no worker can start. isStuck covers the case that each slot had a failed start, or is blocked
	// by processes that have not ended yet. A closed pool reports no faults.
	s.Down = !m.closed && (g.down || m.isStuck())
	s.NoStorage = !m.closed && g.storageFailures >= maxFailures
	return s
}

// Waiters yields the jobs and callers that wait.
func (m *Machine) Waiters() iter.Seq[spread.Waiter] { return m.queue.Waiters }

// IsClosed reports whether the machine has closed, and so begins no more jobs.
func (m *Machine) IsClosed() bool { return m.closed }

// Ahead returns how many jobs and callers are served before the waiting job id. For an unknown id, it counts all.
func (m *Machine) Ahead(id uint64) int { return m.queue.Ahead(id) }
