package manager

// StopTaking makes the node take no more runs from the queue, ahead of [Manager.Drain]. Its other work goes on.
func (m *Manager) StopTaking() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopTaking()
}
