package manager

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/refusals"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// Nothing can kill a goroutine. So a run whose Go handler outlasts the grace period of a stop is overdue: it stays open
// until that handler returns, and so keeps its unique text, its group and its retry (R21).

// overdueAfter lets the report of a handler's return arrive, in case the handler has itself returned a TooSlow.
const overdueAfter = 100 * time.Millisecond

const askHandler = cluster.Func[[]byte, []byte](goworker.HandlerEndpoint)

// awaitHandler waits for the return of the handler in s, whose call has ended with slow. It reports false if this node
// stops or loses that of the actor first.
func (m *Manager) awaitHandler(r *run, s goworker.Slot, slow *cluster.TooSlow) (hasReturned bool) {
	r.isCallOver.Store(true)
	m.mu.Lock()
	r.overdueSlot = s
	m.mu.Unlock()
	defer time.AfterFunc(overdueAfter, func() {
		if !s.Report().HasEnded {
			m.markOverdue(r, slow)
		}
	}).Stop()
	return s.AwaitReturn(m.left)
}

// markOverdue tells the cancels of r and the registrars that its handler goes on. Later calls do nothing.
func (m *Manager) markOverdue(r *run, slow *cluster.TooSlow) {
	m.begin(r) // A cancel in its first moments has kept it from counting as begun.
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.state != running || r.tooSlow != nil {
		return
	}
	r.tooSlow = &cluster.TooSlow{Actor: slow.Actor, Grace: slow.Grace}
	r.Run.IsOverdue = true
	r.Run.Reason = fmt.Sprintf("its handler has not returned within %s of %s; the run ends when it does, or when its process ends", slow.Grace, r.describeStop())
	m.report(r)
	r.wakeReaders()
	close(r.overdueSignal())
}

// isOverdue reports whether r has been overdue. m.mu is not held.
func (m *Manager) isOverdue(r *run) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return r.tooSlow != nil
}

// describeStop names what has stopped the attempt of r. The manager's lock is held.
func (r *run) describeStop() string {
	switch stop := context.Cause(r.ctx); {
	case errors.As(stop, new(timeoutError)):
		return "its timeout"
	case errors.As(stop, new(*leaseError)):
		return "the end of its lease"
	case r.canceledBy != nil:
		return "its cancel by " + r.canceledBy.By.String()
	}
	return "its cancel"
}

// overdueSignal returns a channel that is closed when r becomes overdue. The manager's lock is held.
func (r *run) overdueSignal() chan struct{} {
	if r.overdue == nil {
		r.overdue = make(chan struct{})
	}
	return r.overdue
}

// mayHandlerRun asks the node of a Go actor whether the handler of r has yet to return, and marks r as overdue if so. A
// search for its call cannot tell that, because it misses a handler that the node has abandoned.
func (m *Manager) mayHandlerRun(r *run, actor identity.ActorID) bool {
	if r.inGo == nil {
		return false
	}
	ctx, stop := context.WithTimeout(m.left, goneTimeout)
	defer stop()
	probing, end := refusals.Probing(ctx)
	defer end()
	running, err := askHandler.Call(probing, m.node.Portal(actor), r.id[:])
	if len(running) > 0 {
		m.markOverdue(r, &cluster.TooSlow{Actor: actor, Grace: r.inGo.Grace.String()})
	}
	// All nodes have just answered the search, so one that does not answer now is gone.
	return len(running) > 0 || errors.Is(err, cluster.ErrBusy)
}
