package manager

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// This file returns a run whose worker says that it does not fit the code there. A pool does not know when a function
// begins, so the run may count as running by then.

// mayGoToOtherCode reports whether r returns to the queue after its work. Input is not stored, and a value shows that a
// handler has worked after all. The manager's lock is held.
func (r *run) mayGoToOtherCode() bool {
	t := r.assignment
	if !r.isMismatch || t == nil || t.isForEntity() {
		return false
	}
	hasWorked := r.hadInput.Load() || r.output.last > runs.FramesBefore(&r.Run)
	isStopped := r.ctx.Err() != nil || r.noRetry
	return t.mayMismatch && !hasWorked && !isStopped
}

// prepareMismatch makes r a queued run again, and describes its mismatch for the dispatcher. m.mu is held.
func (m *Manager) prepareMismatch(r *run) {
	t := r.assignment
	t.mismatch = &queue.Mismatch{Code: t.code, Wait: r.deployWait}
	if r.Run.State == journal.RunRunning {
		t.isRequeued = true
		t.mismatch.Waiting = &t.takeRequeue().Waiting
	}
	r.Run.State, r.Run.Begun = journal.RunQueued, time.Time{}
	r.Run.Progress = nil
	// Hooks may have printed text. If the run comes here again, its log has the same name.
	r.textLog.Remove()
	m.resetUnattended(r)
}

// awaitMismatch waits briefly while a mismatch of the run id is on its way to the dispatcher. Until then, a client that
// misses the run on this node would not find it in the queue. c.mu is not held.
func (c *consumer) awaitMismatch(ctx context.Context, id identity.UUID) {
	const pause = 10 * time.Millisecond
	for range queue.AnswerTimeout / pause {
		c.mu.Lock()
		isPending := slices.ContainsFunc(c.returned, func(r queue.Return) bool { return r.Run == id && r.Mismatch != nil })
		c.mu.Unlock()
		if !isPending || sleep.For(ctx, pause) != nil {
			return
		}
	}
}

// nextReturns returns the first of c.returned whose requests fit into room bytes, but at least one. c.mu is held.
func (c *consumer) nextReturns(room int) []queue.Return {
	for i, r := range c.returned {
		if r.Mismatch == nil {
			continue
		}
		if room -= len(queue.Marshal(r)); room < 0 {
			return slices.Clone(c.returned[:cmp.Or(i, 1)])
		}
	}
	return slices.Clone(c.returned)
}
