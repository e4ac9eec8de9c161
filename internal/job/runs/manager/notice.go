package manager

import (
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// This file connects a manager with the queue of the registrars.

// TakesQueued reports whether the node still takes runs from the queue. The journal tells the registrars.
func (m *Manager) TakesQueued() bool { return m.consumer.isOpen() }

// receiveNotice handles a message from the dispatcher: offers of runs, questions about assigned runs, or cancels. A
// stopped manager takes no offers.
func (m *Manager) receiveNotice(_, _ string, data []byte) {
	var n queue.Notice
	if queue.Unmarshal(data, &n) != nil {
		return
	}
	m.applyCancels(n.Cancels)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped.Err() != nil {
		n.Offers = nil
	}
	m.consumer.notify(m.stopped, &n)
}

// TakeLent asks the queue for the run of l, for which a pool of this node holds a worker. It does not wait.
func (m *Manager) TakeLent(l lend.Loan, worker lend.Hold) { m.consumer.takeLent(l, worker) }

// stopTaking makes the node take no more runs from the queue. m.mu is held.
func (m *Manager) stopTaking() {
	m.consumer.close()
	m.endTaking()
	m.node.Internal(door.Key{}).Journal().KeepRuns(m) // This tells the registrars.
}
