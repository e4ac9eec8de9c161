package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// cancel cancels a run in the name of the caller, forbids a retry, and returns the run's state when its work has ended.
// If the run went back to the queue instead, that state names no node. If it is overdue, the error is a [*cluster.TooSlow].
func (m *Manager) cancel(ctx context.Context, c runs.Cancellation) (journal.Run, error) {
	// The run may still be on its way from the dispatcher, so the lookup waits for a pending delivery.
	r, err := m.findStarting(ctx, c.ID)
	if err != nil {
		return journal.Run{}, err
	}
	traced := m.traceCancel(m.causeOf(ctx, &c), telemetry.ScopeRun)
	m.mu.Lock()
	why := traced.reach(r)
	m.reportCancel(r, why)
	m.cancelForGood(r, why)
	m.mu.Unlock()
	traced.end()
	err = m.awaitCanceled(ctx, r, why)
	return m.stateForClient(r), err
}

// reportCancel has the dispatcher store the first cancel of r, if a crash could otherwise start r again, or a start with its
// unique text could get it. The canceller may be this node, or have found no dispatcher. m.mu is held.
func (m *Manager) reportCancel(r *run, why error) {
	cause, ok := errors.AsType[*cluster.Canceled](why)
	isFirst := ok && !r.isCanceled && m.left.Err() == nil
	isNeeded := r.Run.Unique != "" || r.Run.MayRetry()
	if !isFirst || !isNeeded || r.Run.IsOver() {
		return
	}
	c := queue.Cancel{ID: identity.New(), Run: r.id, By: cause.Origin().Canceller, Reason: cause.Origin().Reason(), Wave: cause.Wave, Span: cause.Span}
	m.working.Go(func() {
		for {
			_, err := m.dispatcher.Cancel(m.left, c)
			if err == nil || sleep.For(m.left, storePause) != nil || !m.hasOpen(r) {
				return
			}
		}
	})
}

// hasOpen reports whether r is still on this node, and has no final end. m.mu is not held.
func (m *Manager) hasOpen(r *run) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.all[r.id] == r && !r.Run.IsOver()
}

// awaitCanceled waits until r, which was canceled with why, ends or returns to the queue. If r has a retry left, it
// also waits for the dispatcher to confirm that no attempt follows.
func (m *Manager) awaitCanceled(ctx context.Context, r *run, why *cluster.Canceled) error {
	// why.Kill tells the work to skip its cleanup. r.ctx keeps only its first cause, so after another cancel or the
	// timeout, that demand must be sent separately.
	if why.Kill && !errors.Is(context.Cause(r.ctx), why) {
		m.kill(ctx, r, why)
	}
	m.mu.Lock()
	overdue := r.overdueSignal()
	m.mu.Unlock()
	select {
	case <-r.done:
	case <-overdue:
		select {
		case <-r.done:
		case <-time.After(overdueAfter): // The canceller may know that the handler has just returned.
			return r.tooSlow
		}
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return r.awaitDecision(ctx)
}

// kill ends the work of r without time to clean up. r has been canceled before, so its ctx cannot carry the kill.
// Instead, the kill is sent to the run's id, with why as its cause.
func (m *Manager) kill(ctx context.Context, r *run, why error) {
	if state := m.snapshot(r); state.State == journal.RunRunning {
		_, _ = runs.Client{Node: m.node}.StopWork(ctx, state, m.node.CancelID, why) // If it fails, the earlier cancel still ends the work.
	}
}

// cancelBatch cancels the runs of a batch on this node, and returns when they have ended.
func (m *Manager) cancelBatch(ctx context.Context, b runs.BatchCancellation) (answer runs.BatchCanceled, err error) {
	if b.Batch == (identity.UUID{}) {
		return answer, fmt.Errorf("%w: a batch needs an id", cluster.ErrMisuse)
	}
	// The wave is an id that marks the cancels of all these runs as one operation.
	c := runs.Cancellation{Reason: b.Reason, Kill: b.Kill, Wave: cmp.Or(b.Wave, identity.New()), Proof: b.Proof}
	traced := m.traceCancel(m.causeOf(ctx, &c), telemetry.ScopeBatch)
	filter := queue.Cancel{Batch: b.Batch, Owner: b.Owner}
	causes := make(map[*run]*cluster.Canceled)
	stop := func(r *run) {
		// Count only the runs for which this changes something: it is their first cancel, or cuts their cleanup short.
		if r.ctx.Err() == nil || b.Kill && r.isCleaningUp() {
			answer.Runs++
			if r.assignment != nil {
				answer.Queued = append(answer.Queued, r.id)
			}
		}
		causes[r] = traced.reach(r)
		// This also forbids a retry.
		m.cancelForGood(r, causes[r])
	}
	// If this node is asking the queue for work, wait for the answer. It may bring more runs of the batch to cancel.
	m.consumer.awaitRequest(ctx)
	m.mu.Lock()
	for _, r := range m.all {
		// An ended attempt whose retry is undecided counts as open, because the cancel must prevent that retry.
		isOpen := !r.state.isFinal() || r.undecidedEnd != nil
		if isOpen && filter.Selects(&r.Run) {
			stop(r)
		}
	}
	m.mu.Unlock()
	traced.end()
	for r, why := range causes {
		if answer.Overdue != nil && m.isOverdue(r) {
			continue
		}
		err := m.awaitCanceled(ctx, r, why)
		if slow, ok := errors.AsType[*cluster.TooSlow](err); ok {
			answer.Overdue = &runs.OverdueError{Run: r.id, Slow: *slow}
		} else if err != nil {
			return answer, err
		}
	}
	m.awaitStored(slices.Collect(maps.Keys(causes))...)
	return answer, nil
}

// isCleaningUp reports whether r was canceled with time to clean up, which a kill would cut short.
func (r *run) isCleaningUp() bool {
	cause, ok := errors.AsType[*cluster.Canceled](context.Cause(r.ctx))
	return ok && !cause.Kill
}

// applyCancels cancels the open runs that the dispatcher names, which repeats each cancel until the run ends. It forbids
// their retries, and does not wait. A stopped manager has canceled all runs already. m.mu is not held.
func (m *Manager) applyCancels(cancels []queue.Cancel) {
	if len(cancels) == 0 {
		return
	}
	traced, end := m.traceCancels(cancels)
	defer end()
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range cancels {
		if r := m.all[cancels[i].Run]; r != nil && !r.Run.IsOver() && m.stopped.Err() == nil {
			m.applyCancel(r, &cancels[i], traced[i].reach(r))
		}
	}
}

// applyCancel cancels r for c. A run is reported as replaced by a newer one only if that was the reason for its first
// cancel. A ctx can be canceled only once, so a later kill is sent to the work separately. m.mu is held.
func (m *Manager) applyCancel(r *run, c *queue.Cancel, why *cluster.Canceled) {
	if r.ctx.Err() == nil {
		r.isReplaced = c.Replaces
	} else if why.Kill {
		m.working.Go(func() { m.kill(m.stopped, r, why) })
	}
	m.cancelForGood(r, why)
}
