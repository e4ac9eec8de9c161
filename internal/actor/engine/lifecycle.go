package engine

import (
	"context"
	"sync"
	"sync/atomic"
)

// A lifecycle says how far a node is on its way from serving to draining to closed. The parts of a node consult it
// before they begin new work.
type lifecycle struct {
	drains      atomic.Bool             // Set by the first Drain, which writes the journal event.
	notDraining context.Context         // Done when the node begins to drain.
	drain       context.CancelFunc      // Ends notDraining.
	accepting   context.Context         // Done when openings from other nodes are refused.
	refuse      context.CancelFunc      // Ends accepting.
	running     context.Context         // Done when End has canceled all actors.
	cancel      context.CancelCauseFunc // Ends running.

	service sync.WaitGroup // The heartbeat, the journal's publisher, and the handover of names.
	closed  atomic.Bool    // Set when End begins.
	// closeMu is locked to set closed. Code that registers something for which End waits holds it for reading, so that
	// End cannot miss the registration.
	closeMu sync.RWMutex
}

// init prepares the lifecycle of a new node, which stops running at the latest when ctx is done.
func (l *lifecycle) init(ctx context.Context) {
	l.running, l.cancel = context.WithCancelCause(ctx)
	l.notDraining, l.drain = context.WithCancel(context.Background())
	l.accepting, l.refuse = context.WithCancel(context.Background())
}

// setClosed makes the node refuse all new work.
func (l *lifecycle) setClosed() {
	l.closeMu.Lock()
	defer l.closeMu.Unlock()
	l.closed.Store(true)
}

// ifOpen calls f unless the node is closed, and keeps it from closing meanwhile. f must not block, nor call ifOpen,
// because a second read lock would deadlock with a waiting setClosed.
func (l *lifecycle) ifOpen(f func()) (isOpen bool) {
	l.closeMu.RLock()
	defer l.closeMu.RUnlock()
	if l.closed.Load() {
		return false
	}
	f()
	return true
}

// IsClosed reports whether End was called.
func (l *lifecycle) IsClosed() bool { return l.closed.Load() }

// IsDraining reports whether Drain was called.
func (l *lifecycle) IsDraining() bool { return l.notDraining.Err() != nil }

// OnDrain calls f on a goroutine of its own when the node begins to drain, until stop is
// called.
func (l *lifecycle) OnDrain(f func()) (stop func() bool) { return context.AfterFunc(l.notDraining, f) }

// isLeaving reports whether the node refuses openings from other nodes. It does once it is closed, or once Drain has
// deregistered the actors and waited for drainLinger.
func (l *lifecycle) isLeaving() bool { return l.accepting.Err() != nil || l.closed.Load() }

// closeCause returns the cause with which End cancels the work that still runs.
func (l *lifecycle) closeCause() error {
	if l.notDraining.Err() != nil {
		return errDrained
	}
	return errStopping
}

// Go calls f on a goroutine for which [Node.End] waits. Its ctx is done when the node closes. If the node is closed,
// Go does nothing.
func (l *lifecycle) Go(f func(context.Context)) {
	l.ifOpen(func() {
		l.service.Go(func() { f(l.running) })
	})
}
