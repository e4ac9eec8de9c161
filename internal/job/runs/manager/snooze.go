package manager

import (
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

// Any queued run may snooze, but nearly none does. So a run without retries is prepared for another attempt only when
// its job has asked for one. From then on, its end takes the way of one that may be retried.

var (
	errSnoozed       = errors.New(queue.SnoozeFailure)
	errSnoozeInput   = errors.New("the job has asked to snooze, but it has taken input or files, which are not kept; pass the data as an argument")
	errSnoozeTooMany = fmt.Errorf("the job has asked to snooze, but the run has had %d attempts; snooze for longer, or use a schedule", queue.MaxAttempts)
)

// prepareSnooze expects another attempt of r, if the snooze in a is granted. A cancel may still overrule it. m.mu is not
// held.
func (m *Manager) prepareSnooze(r *run, a answer) {
	m.mu.Lock()
	o := m.outcomeOf(r, a)
	m.mu.Unlock()
	if o.isSnooze() {
		m.expectAttempt(r)
	}
}

// expectAttempt lets the dispatcher decide whether the end of the queued run r is final, even if no retry is left. The
// goroutine of the work calls it after that has ended. m.mu is not held.
func (m *Manager) expectAttempt(r *run) {
	m.mu.Lock()
	if r.state.isFinal() { // The stop of the node has ended the run already.
		m.mu.Unlock()
		return
	}
	r.assignment.isRequeued = true
	r.Run.Attempt = max(r.Run.Attempt, 1)
	r.Run.Retries = max(r.Run.Retries, r.Run.Attempt)
	if !r.mayRetry() {
		r.decided = make(chan struct{})
	}
	id := runs.LogID(&r.Run)
	m.attempts[id] = r
	m.mu.Unlock()
	// Under the id of the run, a reader would take the end of this attempt for that of the run.
	if id != r.logID {
		m.logs.dir.Rename(r.logID, id)
		m.logs.dir.Rename(withText.logID(r.logID), withText.logID(id))
		r.renamedLog.Store(&id)
	}
}

// currentLogID returns the id under which the output of r is kept now. It needs no lock.
func (r *run) currentLogID() identity.UUID {
	if id := r.renamedLog.Load(); id != nil {
		return *id
	}
	return r.logID
}

// takeRequeue returns what the dispatcher needs if the ended run is to wait again, and otherwise nil. It frees the
// request, because the node keeps an ended run for a while. The manager's lock is held.
func (a *assignment) takeRequeue() (q *queue.Requeue) {
	if a.isRequeued {
		q = &queue.Requeue{Run: a.run, Waiting: a.waiting}
		// The function's timeout has replaced the default, and may differ at the next attempt.
		if l := a.waiting.Limits; l != nil && !a.hasOwnTimeout {
			q.Waiting.Limits = &queue.Limits{LostAfter: l.LostAfter, Timeout: runs.DefaultTimeout, IsDefault: true}
		}
	}
	a.waiting.Request = nil
	return q
}
