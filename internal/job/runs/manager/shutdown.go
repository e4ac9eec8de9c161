package manager

import (
	"context"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

const (
	stopTimeout = 500 * time.Millisecond // How long Stop waits for readers to learn why their runs ended.
	// groupTimeout is how long Stop waits for the end of runs that others wait for. A run of a group that takes longer is
	// lost.
	groupTimeout = 5 * time.Second
	keepUnread   = time.Minute           // How long after its end an unread run holds up a drain.
	drainPoll    = 20 * time.Millisecond // How often a drain checks whether it is done.
)

// Drain is [cluster.Node.Drain] for a node with runs. The node takes no more queued runs. Finally it gives clients a
// minute to read results and output that the history lacks. It may be called several times.
func (m *Manager) Drain(ctx context.Context) error {
	m.mu.Lock()
	m.closeTaker()
	m.mu.Unlock()
	if err := m.node.Drain(ctx); err != nil {
		return err
	}
	returning, stop := context.WithTimeout(ctx, keepUnread) // Runs that the node does not return count as lost.
	defer stop()
	m.await(returning, m.taker.isSettled)
	hasWaited := false
	m.await(ctx, func() bool {
		isDone := !slices.ContainsFunc(m.ended, m.holdsUpDrain)
		hasWaited = hasWaited || !isDone
		return isDone
	})
	if hasWaited && ctx.Err() == nil {
		return m.node.Drain(ctx) // The last reader may still be reading.
	}
	return nil
}

// holdsUpDrain reports whether r has just ended, and its result or output would be lost with the node. That is also so
// while no registrar has stored its record. m.mu is held.
func (m *Manager) holdsUpDrain(r *run) bool {
	if r.isRead || time.Since(r.Run.Ended) >= keepUnread {
		return false
	}
	return !r.fitsRecord || !m.node.Journal().IsReported(r.id) || m.taker.held[r.id]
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

// Stop cancels all runs in the name of the node, with why as the cause, and refuses new ones. It waits briefly for
// the readers to leave and for the registrars to store the records. It waits only for the work of groups and queued batches.
func (m *Manager) Stop(why error) {
	why = m.canceledByNode(why)
	m.mu.Lock()
	m.stop()
	m.closeTaker()
	var awaited []*run
	for _, r := range m.all {
		r.stop(why)
		if r.Run.Group != "" || r.assignment != nil && r.Run.Batch != (identity.UUID{}) { // Its end may let another run begin.
			awaited = append(awaited, r)
		} else if r.step(nodeStopped) {
			m.conclude(r, runs.End{}, why) // Now, since the node may be gone before the work has ended.
		}
	}
	m.mu.Unlock()
	leaving, stop := context.WithTimeout(context.Background(), stopTimeout)
	defer stop()
	m.await(leaving, func() bool { return m.readers == 0 })
	ending, stop := context.WithTimeout(context.Background(), groupTimeout)
	defer stop()
	m.await(ending, func() bool {
		return !slices.ContainsFunc(awaited, func(r *run) bool { return r.state == assigned || r.state == running })
	})
	m.mu.Lock()
	for _, r := range awaited {
		if r.Run.Group == "" && r.step(nodeStopped) {
			m.conclude(r, runs.End{}, why)
		}
	}
	m.reportEnded()
	m.mu.Unlock()
	flushing, stop := context.WithTimeout(context.Background(), flushTimeout)
	defer stop()
	m.await(flushing, func() bool { return m.taker.isSettled() && len(m.taker.ended) == 0 })
	m.stopExchanges()
	_ = m.node.Journal().AwaitReports(flushing) // The node must stop even without registrars.
}

// Wait waits until the work of all runs has ended, and forgets them.
func (m *Manager) Wait() {
	m.working.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.all {
		m.forget(r)
	}
}
