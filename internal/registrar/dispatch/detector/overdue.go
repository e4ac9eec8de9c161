package detector

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// This file lets the wait for a lease outlast a term (V7). Renewals are not stored, so only the few leases that lack one
// are. The time between two terms does not count.

// overdueAfter is longer than the pause between the renewals of a node that works.
const overdueAfter = 15 * time.Second

func (m *Machine) isOverdue(w *watched) bool {
	return w.LostAfter > 0 && m.now-w.renewed >= overdueAfter
}

// HasOverdue reports whether a lease is overdue.
func (m *Machine) HasOverdue() bool {
	for _, w := range m.runs {
		if m.isOverdue(w) {
			return true
		}
	}
	return false
}

// StoreOverdue returns the time since the last renewal for at most limit overdue leases. The driver must replace the
// stored ones by these in its next commit, and must not modify them.
func (m *Machine) StoreOverdue(limit int) map[identity.UUID]time.Duration {
	m.stored, m.isStale = make(map[identity.UUID]time.Duration), false
	for id, w := range m.runs {
		if m.isOverdue(w) && len(m.stored) < limit {
			m.stored[id] = m.now - w.renewed
		}
	}
	return m.stored
}

// ResumeOverdue goes on with the leases that an earlier term has stored. Call it after Watch for the stored runs. The
// store must have lost no commit since.
func (m *Machine) ResumeOverdue(stored map[identity.UUID]time.Duration) {
	m.stored = stored
	for id, unrenewed := range stored {
		if w := m.runs[id]; w != nil {
			w.renewed = m.now - unrenewed
		}
	}
}

// IsStale reports whether the driver must call StoreOverdue before its next commit.
func (m *Machine) IsStale() bool { return m.isStale }

// touch notes that the lease of run may begin anew.
func (m *Machine) touch(run identity.UUID) {
	if _, isStored := m.stored[run]; isStored {
		m.isStale = true
	}
}
