package manager

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/worker"
)

// Limit (runs): Time between two reports of progress to a reader: {}. The reader gets only the latest.
const progressPause = 100 * time.Millisecond

// track registers the new run r with its pool. The job learns its attempt number, when it was due, and how the work
// that it waited for ended. In turn, the pool reports the job's progress and printed text. track returns nil if the
// actor is not a local pool. m.mu is held.
func (m *Manager) track(r *run) *pool.Tracker {
	p := m.actors.pool(r.Run.Actor.UUID)
	if p == nil {
		return nil
	}
	// The first attempt may have the number 0.
	a := pool.Attempt{Number: max(r.Run.Attempt, 1), Retries: r.Run.Retries, Tick: r.Run.Tick, Due: r.due()}
	a.OnOutput = func(o job.Output) { m.print(r, o) }
	a.OnProgress = func(latest journal.Progress) { m.setProgress(r, latest) }
	a.After, a.Awaited = r.after(), r.awaited()
	a.MayMove = r.mayMove()
	a.IsStrict = r.deployWait > 0
	return p.Track(r.Run.By, r.id, a)
}

// due returns since when r waits: since it was submitted, unless it was delayed. The manager's lock is held.
func (r *run) due() time.Time {
	if r.Run.NotBefore.After(r.Run.Since) {
		return r.Run.NotBefore
	}
	return r.Run.Since
}

// after says how the work has ended for which r has waited. It is zero if there was none. The manager's lock is held.
func (r *run) after() (a worker.After) {
	if t := r.assignment; t != nil && t.after != nil {
		a = worker.After{ID: r.Run.After.String(), State: t.after.State, Reason: t.after.Reason}
		if by := t.after.Canceller; !by.IsZero() {
			a.Canceller = by.String()
		}
	} else if inputs := r.awaited(); inputs != nil {
		a = worker.After{ID: identity.UUID(inputs.ID).String(), State: inputs.State}
	}
	return a
}

// awaited names the work for which r has waited, or is nil. The manager's lock is held.
func (r *run) awaited() *attempt.Awaited {
	if r.assignment == nil {
		return nil
	}
	return r.assignment.awaited
}

// awaitedBy names the work for which an assigned run or its original has waited, or returns nil.
func awaitedBy(a *queue.Assignment, spec *job.Spec) *attempt.Awaited {
	var work *attempt.Awaited
	switch end := a.Waiting.AfterEnd; {
	case end != nil:
		work = &attempt.Awaited{ID: a.Run.After, IsTree: spec.AfterTree, IsBatch: a.Waiting.IsAfterBatch, State: end.State, Reason: end.Reason}
		work.Jobs, work.Shared = end.Jobs, end.Shared
	case spec.Inputs != queue.Inputs{}:
		work = &attempt.Awaited{ID: spec.Inputs.ID, IsTree: spec.Inputs.IsTree, IsRetry: true}
		if spec.Inputs.HasSucceeded {
			work.State = journal.RunOK
		}
	default:
		return nil
	}
	work.Waiter, work.IsHidden = a.Run.ID, spec.HideResults
	return work
}

// setProgress records the progress of r. Lists show it at once. Readers get only the latest value after a pause, so
// that frequent updates do not flood them. While the two values differ, a timer is already pending.
func (m *Manager) setProgress(r *run, latest journal.Progress) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.state.isFinal() {
		return
	}
	// r.progress is the value for readers, and r.Run.Progress the one for lists.
	isScheduled := r.progress != r.Run.Progress
	r.Run.Progress = &latest
	if isScheduled {
		return
	}
	time.AfterFunc(progressPause, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		r.progress = r.Run.Progress
		r.wakeReaders()
	})
}

// publicProgress returns the progress of r for the history, or nil if there is none. For a private run it omits the
// text, which may quote arguments. The manager's lock is held.
func (r *run) publicProgress() *journal.Progress {
	if p := r.Run.Progress; p != nil && r.private {
		return &journal.Progress{Done: p.Done, Total: p.Total}
	}
	return r.Run.Progress
}
