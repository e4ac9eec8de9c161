package manager

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file answers the questions of registrars about the runs of a manager.

// Runs returns the state of this node's runs for the registrars, without private texts. It implements
// [journal.RunKeeper]. It leaves out starts that have not begun, because their actors may still refuse them.
func (m *Manager) Runs() []journal.Run {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := make([]journal.Run, 0, len(m.all))
	for _, r := range m.all {
		if r.state != starting {
			all = append(all, r.listed())
		}
	}
	return append(all, m.consumer.mismatched...)
}

// RunsWith returns the state of the runs with these ids, for the registrars. It leaves out starts that have not begun,
// because their actors may still refuse them.
func (m *Manager) RunsWith(ids []identity.UUID) (found []journal.Run) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range ids {
		if r := m.all[id]; r != nil && r.state != starting {
			found = append(found, r.listed())
		} else if returning, ok := m.consumer.findMismatched(id); ok {
			found = append(found, returning)
		} else if m.consumer.holds(id) {
			// The run was evicted from m.all, but its end still waits for the dispatcher's confirmation. It is left out
			// if it has a retry left, because only the dispatcher knows whether that end is final.
			found = m.consumer.appendFinalEnds(found, id)
		}
	}
	return found
}
