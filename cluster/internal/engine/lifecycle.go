package engine

import "context"

// IsClosed reports whether End was called.
func (n *Node) IsClosed() bool { return n.closed.Load() }

// IsDraining reports whether Drain was called.
func (n *Node) IsDraining() bool { return n.notDraining.Err() != nil }

// OnDrain calls f on a goroutine of its own when the node begins to drain, until stop is
// called.
func (n *Node) OnDrain(f func()) (stop func() bool) { return context.AfterFunc(n.notDraining, f) }

// isLeaving reports whether the node refuses openings from other nodes. It does once it is closed, or once Drain has
// deregistered the actors and waited for drainLinger.
func (n *Node) isLeaving() bool { return n.accepting.Err() != nil || n.closed.Load() }

// closeCause returns the cause with which End cancels the work that still runs.
func (n *Node) closeCause() error {
	if n.notDraining.Err() != nil {
		return errDrained
	}
	return errStopping
}

// Go calls f on a goroutine for which [Node.End] waits. Its ctx is done when the node closes. If the node is closed,
// Go does nothing.
func (n *Node) Go(f func(context.Context)) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if !n.closed.Load() {
		n.service.Go(func() { f(n.running) })
	}
}
