package manager

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

const (
	stopTimeout = 500 * time.Millisecond // How long CancelAll waits for readers to learn why their runs ended.
	// groupTimeout is how long Leave waits for the end of runs that others wait for, beyond the ladders of its pools. A
	// run of a group that takes longer is lost.
	groupTimeout    = 5 * time.Second
	graceMargin     = 2 * time.Second       // How long after the grace period of a Go handler its end may arrive.
	concludeTimeout = 5 * time.Second       // How long a drain waits for the outcomes of runs whose calls have ended.
	keepUnread      = time.Minute           // How long after its end an unread run holds up a drain.
	drainPoll       = 20 * time.Millisecond // How often a drain checks whether it is done.
)

// Drain stops taking queued runs, and waits until the node's work has ended and the dispatcher knows that. Then it
// gives clients a minute to read results and output that the history lacks. It may be called several times.
func (m *Manager) Drain(ctx context.Context) error {
	m.mu.Lock()
	m.beginStop()
	m.mu.Unlock()
	err := m.node.Drain(ctx)
	// An EndError only says that actors failed as they ended. The drain goes on, to save the results of runs.
	if err != nil && !errors.As(err, new(*cluster.EndError)) {
		return err
	}
	// The call of a run ends a moment before the run has its outcome. The stop would cancel that finished work.
	concluding, stopConcluding := context.WithTimeout(ctx, concludeTimeout)
	defer stopConcluding()
	m.await(concluding, func() bool { return m.hasNone(func(r *run) bool { return !r.state.isFinal() }) })
	m.mu.Lock()
	mustWait := slices.ContainsFunc(m.ended, m.holdsUpDrain)
	m.mu.Unlock()
	if mustWait { // The node may be killed meanwhile.
		m.noteResults(ctx)
	}
	// Wait for the dispatcher to confirm the runs that ended, and the unstarted ones that this node gave back to the
	// queue. They would otherwise count as lost.
	returning, stop := context.WithTimeout(ctx, keepUnread)
	defer stop()
	m.await(returning, m.consumer.isDone)
	hasWaited := false
	m.await(ctx, func() bool {
		isDone := !slices.ContainsFunc(m.ended, m.holdsUpDrain)
		hasWaited = hasWaited || !isDone
		return isDone
	})
	if hasWaited && ctx.Err() == nil {
		// Drain again, because the reader that was awaited may still have its stream open.
		return m.node.Drain(ctx)
	}
	return err
}

// beginStop notes when the stop has begun, and takes no more queued runs. m.mu is held.
func (m *Manager) beginStop() {
	if m.stopBegan.IsZero() {
		m.stopBegan = time.Now()
	}
	m.stopTaking()
}

// holdsUpDrain reports whether r has just ended, and its result or output would be lost with the node. That is also so
// while no registrar has stored its record. m.mu is held.
func (m *Manager) holdsUpDrain(r *run) bool {
	// Nothing is lost once a client has read the result and the output. Clients get keepUnread to do so.
	if r.isRead || time.Since(r.Run.Ended) >= keepUnread {
		return false
	}
	if r.large != nil { // The servers are away.
		return true
	}
	return !r.fitsRecord || m.consumer.awaitsStore(r.id)
}

// await returns when isDone, which is called with m.mu held, returns true, or when ctx is done.
func (m *Manager) await(ctx context.Context, isDone func() bool) {
	for {
		m.mu.Lock()
		done := isDone()
		m.mu.Unlock()
		if done || sleep.For(ctx, drainPoll) != nil {
			return
		}
	}
}

// errAbandoned ends a run that must be alone, if its work has outlasted its node.
var errAbandoned = errors.New("its node has stopped, and has not seen the canceled work end")

// Stop cancels all runs with why as the cause, gives each an end, and waits briefly for the registrars to store these.
func (m *Manager) Stop(why error) {
	m.CancelAll(why)
	m.Leave(context.Background())
}

// CancelAll cancels all runs in the name of the node, with why as the cause, and refuses new ones. Runs are reported as
// ended at once, unless that could let a retry or a waiting run start while their work is still stopping, or their work
// is over already. CancelAll then waits briefly, so that readers learn why their runs ended.
func (m *Manager) CancelAll(why error) {
	why = m.canceledByNode(why)
	m.mu.Lock()
	// This refuses new runs, and ends the background work that a stopping node does not need. Ends are still delivered,
	// and leases renewed.
	m.stop()
	// The first cause is kept, to recognize later which runs were ended only by the stop.
	m.stopCause = cmp.Or(m.stopCause, why)
	// Tell the registrars to assign no more queued runs to this node.
	m.beginStop()
	for _, r := range m.all {
		r.stop(why)
		// transition reports false for a run that is over, and for one that bypassed the queue and has not begun.
		if !r.isAwaited() && r.transition(nodeStopped) {
			m.conclude(r, new(m.outcomeOf(r, answer{err: context.Cause(r.ctx)}))) // Now, since the node may be gone before the work has ended.
		}
	}
	m.mu.Unlock()
	leaving, stop := context.WithTimeout(context.Background(), stopTimeout)
	defer stop()
	m.await(leaving, func() bool { return m.readers == 0 })
}

// isAwaited reports whether a stopping node waits for the work of r to end, before it gives r an end. The manager's lock is
// held.
func (r *run) isAwaited() bool {
	isFinishing := r.tracker.IsFinishing() || r.large != nil // The work has returned, and its result is being stored.
	return r.holdsUpOthers() || !r.state.isFinal() && isFinishing
}

// holdsUpOthers reports whether the end of r may let another run or attempt begin. Any queued run may be set to start
// after r, which only the dispatcher knows. So the result is true for every unfinished run from the queue in a local
// pool of processes or a Go actor. The manager's lock is held.
func (r *run) holdsUpOthers() bool {
	// Only an open run from the queue can hold up others.
	if r.state.isFinal() || r.assignment == nil {
		return false
	}
	// For other actors, it is assumed if a retry, or a run with the same Group or Unique, must not overlap with r, or
	// if r is in a batch, whose runs may wait for a free place.
	hasKnownEnd := r.pool != nil || r.inGo != nil // Its work may also turn out to be done.
	return hasKnownEnd || r.mustBeAlone() || r.Run.Batch != identity.UUID{}
}

// mustBeAlone reports whether other work takes the place of r after its end, and must not overlap with it.
func (r *run) mustBeAlone() bool { return r.Run.Group != "" || r.Run.Unique != "" || r.mayRetry() }

// hasNone reports whether selects returns false for every run of m. m.mu is held.
func (m *Manager) hasNone(selects func(*run) bool) bool {
	for _, r := range m.all {
		if selects(r) {
			return false
		}
	}
	return true
}

// Leave is called after [Manager.CancelAll], and gives every remaining run an end. It first waits for work whose end
// lets other runs begin: in local pools until ctx is done, which means that the pools stopped, and then for
// groupTimeout, or for the longer grace period of a Go handler. A run that is still working becomes lost if a retry, or a run
// with the same Group or Unique, must not overlap with it. Finally Leave saves the large results that the history lacks,
// and waits briefly for the registrars to store the records.
func (m *Manager) Leave(ctx context.Context) {
	begun, graces := time.Now(), m.graces()
	m.await(ctx, func() bool {
		return m.hasNone(func(r *run) bool { return r.isAwaited() && r.pool != nil })
	})
	ending, stop := context.WithTimeout(context.Background(), groupTimeout)
	defer stop()
	m.await(ending, func() bool { return m.hasNone((*run).isAwaited) })
	m.await(context.Background(), func() bool {
		waited := time.Since(begun) - graceMargin
		return m.hasNone(func(r *run) bool { return r.isAwaited() && waited < graces[r] })
	})
	m.mu.Lock()
	for _, r := range m.all {
		// transition reports false for a run that is over, and for one that bypassed the queue and has not begun. The
		// latter is returned when its call has ended.
		if r.transition(nodeStopped) {
			m.conclude(r, new(m.outcomeOf(r, r.unseenEnd())))
		}
	}
	m.mu.Unlock()
	m.leaveResults()
	// This timeout stands still while a large transfer makes progress, for at most MaxSlack.
	flushing, stop := m.transfers.WithTimeout(context.Background(), flushTimeout, lag.MaxSlack)
	defer stop()
	m.await(flushing, m.consumer.isDone)
	// Stop talking to the dispatcher, which has confirmed all ends or is out of time.
	m.stopExchanges()
}

// graces returns how long the Go handlers may take to end, except for those that are overdue already.
func (m *Manager) graces() map[*run]time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	graces := make(map[*run]time.Duration)
	for _, r := range m.all {
		if r.inGo != nil && r.tooSlow == nil {
			graces[r] = r.inGo.Grace
		}
	}
	return graces
}

// unseenEnd returns the answer for r, whose work outlasts its node. The manager's lock is held.
func (r *run) unseenEnd() answer {
	a := answer{err: context.Cause(r.ctx)}
	if r.mustBeAlone() {
		a.err = errAbandoned // This records the run as lost, which says that its work may still be running.
	}
	if r.overdueSlot != nil {
		report := r.overdueSlot.Report()
		seen := report.Facts()
		a.Stop, a.IsClosing = seen.Stop, seen.IsClosing
	}
	return a
}

// Wait waits until the work of all runs has ended, and forgets them.
func (m *Manager) Wait() {
	m.working.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.all {
		m.forget(r)
	}
	for _, r := range m.attempts {
		m.forget(r)
	}
}

// CloseNotes closes the file in the state directory that records this node's runs, so that after a restart the node can
// report the outcomes that the registrars have not stored. It is called once, after [Manager.Wait]. haveEnded says that
// all processes of the node's pools are gone; otherwise the next start must kill them.
func (m *Manager) CloseNotes(haveEnded bool) error {
	// Settled means that each run assigned to this node began or was returned. Otherwise the file must stay.
	m.mu.Lock()
	isSettled := m.consumer.isSettled()
	m.mu.Unlock()
	return m.outbox.close(haveEnded, isSettled)
}
