package manager

import (
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// This file connects a manager with the queue of the registrars.

// TakesQueued reports whether the node still takes runs from the queue. The journal tells the registrars.
func (m *Manager) TakesQueued() bool { return m.consumer.isOpen() }

// receiveNotice handles a message from the dispatcher: offers of runs, questions about assigned runs, cancels, or the
// request for a stand-in. A stopped manager ignores it. A stand-in is a request that does no work, but has the id and
// owner of a queued run, so that cancels which search only nodes find the run. The node confirms on the subject reply
// that it opened the stand-in.
func (m *Manager) receiveNotice(_, reply string, data []byte) {
	var n queue.Notice
	if queue.Unmarshal(data, &n) != nil {
		return
	}
	traced, end := m.traceCancels(n.Cancels)
	defer end()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped.Err() != nil {
		return
	}
	// The consumer, which takes runs from the queue, handles the offers and the questions.
	m.consumer.notify(m.stopped, &n)
	for i := range n.Cancels {
		m.applyCancel(&n.Cancels[i], traced[i])
	}
	if n.StandIn != nil {
		m.standIns.open(m.stopped, *n.StandIn, reply)
	}
}

// TakeLent asks the queue for the run of l, for which a pool of this node holds a worker. It does not wait.
func (m *Manager) TakeLent(l lend.Loan, worker lend.Hold) { m.consumer.takeLent(l, worker) }

// stopTaking makes the node take no more runs from the queue. m.mu is held.
func (m *Manager) stopTaking() {
	m.consumer.close()
	m.endTaking()
	m.node.Internal(door.Key{}).Journal().KeepRuns(m) // This tells the registrars.
}
