package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// start starts a run, and returns when its actor has taken the work or has refused it. If the caller leaves first, it
// cancels the run.
//
// It also waits briefly until the store has the begin or the refusal. So a list shows the run as its client has seen it, and
// the id of a refused run is free for another node.
func (m *Manager) start(ctx context.Context, s runs.StartRequest) (journal.Run, error) {
	s.Spec.Format = work.ReceivedFormat(ctx)
	if err := grant.CheckCaller(ctx, m.node); err != nil {
		return journal.Run{}, err
	}
	// A direct start has no assignment from the queue, hence nil.
	r, err := m.admit(ctx, caller(ctx).Name, &s, nil)
	if err != nil {
		return journal.Run{}, err
	}
	select {
	case <-r.begun:
	case <-r.done:
		// r.err is nil if the work began before it ended.
		err = r.err
	case <-ctx.Done():
	}
	if ctx.Err() == nil {
		m.awaitStored(r)
	}
	// The caller left, perhaps during that wait, and will never learn of the run. Cancel it, and wait briefly for its
	// end.
	if ctx.Err() != nil {
		err = context.Cause(ctx)
		r.stop(err)
		select {
		case <-r.done:
		case <-time.After(abandonWait):
		}
	}
	return m.stateForClient(r), err
}

// abandonWait is how long a start that has been given up waits for the end of its work.
const abandonWait = time.Second

// admit checks a run against the node's limits, registers it, and starts the goroutine that does its work and records
// its end. The work acts in the name by, under the id of the run, and outlives ctx. t is nil unless the run is from the
// queue.
//
// If the end of the run may let other work begin, it is recorded only when the work is really gone.
func (m *Manager) admit(ctx context.Context, by string, s *runs.StartRequest, t *assignment) (*run, error) {
	size := s.Spec.Size()
	if err := runs.CheckSpec(&s.Spec); err != nil {
		return nil, err
	}
	if t == nil && s.Spec.NeedsQueue() {
		return nil, fmt.Errorf("%w: only a queued run can have a priority, a group or a limit, or retries, times, unique or after", cluster.ErrMisuse)
	}
	// localPool is nil unless the actor is a pool of this node. Only then can the node promise to kill the work at its
	// timeout, or after too long without contact to the registrars.
	localPool := m.actors.enforcer(s.Actor.UUID)
	inGo, err := m.actors.goEndpointOf(ctx, s, t)
	if err != nil {
		return nil, err
	}
	if err := checkLimits(localPool, inGo, s, t); err != nil {
		return nil, err
	}
	// isLent says that the run got its worker on behalf of a running job that waits for it. A drain waits for that job,
	// so it must still admit the run.
	isLent := t != nil && t.reserver.isLent()
	leaving := m.isLeaving() && !isLent
	// A private run keeps its arguments, result and output out of the history.
	private := t != nil && t.isPrivate || m.actors.isPrivate(s.Actor)
	if keyed := m.keyedPool(t); keyed != nil && keyed.Private {
		private = true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch earlier := m.all[s.ID]; {
	case leaving || m.stopped.Err() != nil:
		return nil, cluster.ErrDraining
	case t == nil && (earlier != nil || m.consumer.holds(s.ID)):
		return nil, &queue.RefusedError{Refusal: queue.Repeated, Why: fmt.Sprintf("run %v exists already", s.ID)}
	case earlier == nil:
		if err := m.checkRoom(size); err != nil {
			return nil, err
		}
	case earlier.state == over: // The store was restored from a backup, and the run is queued again.
		m.forget(earlier)
	default: // The registrars have given up an earlier attempt, whose handler has yet to return.
		return nil, fmt.Errorf("%w: an earlier attempt of run %v has not ended", cluster.ErrBusy, s.ID)
	}
	// Besides the limits of the whole node, each owner has a quota of runs and of bytes of arguments.
	if err := m.checkOwner(by, size); err != nil {
		return nil, err
	}
	r := &run{
		state: starting, argSize: size, pool: localPool, inGo: inGo,
		begun: make(chan struct{}), done: make(chan struct{}),
		unattended: s.Spec.Unattended, output: m.outputs.open(), private: private, assignment: t,
	}
	r.openInput()
	if t == nil {
		m.consumer.held[s.ID] = true
	}
	// Fill in the run's record, its state from the queue, and the defaults of its endpoint.
	m.describe(r, s, by)
	runs.SetTrace(r.record, trace.SpanContextFromContext(ctx))
	m.prepareAttempt(r, &s.Spec)
	r.ctx, r.stop = context.WithCancelCause(m.node.Internal(door.Key{}).As(detached(ctx), by, s.ID))
	m.all[s.ID] = r
	m.argBytes += size
	if t != nil && t.isPrefetched {
		m.consumer.prefetch.add(r, s)
	} else {
		m.launch(r, s)
	}
	return r, nil
}

// launch sets the deadlines of the new run r, and starts the goroutine that does its work. m.mu is held.
func (m *Manager) launch(r *run, s *runs.StartRequest) {
	t, by := r.assignment, r.Run.By
	m.enforceDeadlines(r, &s.Spec)
	release := r.applyTimeout(&s.Spec)
	// Note the run on disk for crash recovery. The tracker then brings its progress and printed text from the pool.
	if !t.isForEntity() { // That is noted when its entity is found.
		m.outbox.addBegin(r)
	}
	r.tracker = m.track(r)
	// A retry or the next run of a group must not overlap with this work (mustBeAlone). The end of a queued run in a
	// local pool may also let another run begin.
	awaitsWork := r.mustBeAlone() || t != nil && r.pool != nil
	m.working.Go(func() {
		defer close(r.done)
		defer release()
		if t != nil {
			// Hand over the reserved worker now. Only the cleanup is deferred.
			defer useWorker(r, by)()
		}
		m.do(r, s, awaitsWork)
	})
}

// do does the work of r, and records its end. With awaitsWork, it first waits until that work is gone.
func (m *Manager) do(r *run, s *runs.StartRequest, awaitsWork bool) {
	perform := m.work
	if r.assignment.isForEntity() {
		perform = m.workAtEntity
	} else if r.inGo != nil {
		perform = m.workInSlot
	}
	var a answer
	if err := m.storeRun(r, &s.Spec); err != nil {
		a = refused(err)
	} else {
		a = perform(r, m.node.Portal(s.Actor), &s.Spec)
	}
	r.isCallOver.Store(true)
	if awaitsWork {
		a.err = m.awaitGone(r, &a)
	}
	if r.tracker != nil {
		a.Facts = r.tracker.Facts()
		m.takeOwnEnd(r, &a)
		r.tracker.Close()
	}
	r.closePrinted()
	m.unguard(r, &s.Spec, &a)
	m.takeLateResult(r, &a)
	m.storeLarge(r, &a)
	m.finish(r, a)
}

// storeRun has the dispatcher store r as assigned to this node, unless it is from the queue (W1).
func (m *Manager) storeRun(r *run, spec *job.Spec) error {
	if r.assignment != nil {
		return nil
	}
	m.mu.Lock()
	add := &queue.Add{Way: queue.AtNode, Record: r.currentRecord()}
	m.mu.Unlock()
	add.Record.Args = r.record.Args
	add.Record.Run.Since = time.Now().UTC()
	add.Record.Trim()
	a, err := m.dispatcher.Ask(r.ctx, add)

	m.mu.Lock()
	defer m.mu.Unlock()
	r.mayBeStored, r.version = a.Run != nil || errors.Is(err, queue.ErrUnanswered), queue.AnyVersion
	switch {
	case a.Run != nil:
		r.version, r.Run.Moves = a.Run.Moves, a.Run.Moves+queue.ReportVersionStep
		r.Run.Parent, r.Run.Ancestors = a.Run.Parent, a.Run.Ancestors
		spec.Parent, spec.Ancestors = a.Run.Parent, a.Run.Ancestors
		return nil
	case r.ctx.Err() != nil:
		return context.Cause(r.ctx)
	case a.Refusal != 0 && !r.mayBeStored:
		return err
	}
	return &queue.RefusedError{Refusal: queue.Unserved, Why: cmp.Or(err, queue.ErrUnanswered).Error()}
}

// isLeaving reports whether the node drains or closes. m.mu is not held.
func (m *Manager) isLeaving() bool { return errors.Is(m.node.Err(), cluster.ErrClosed) }

// noteTaken records that the actor of r takes the work now. It may still refuse it.
func (m *Manager) noteTaken(r *run) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r.taken = time.Now()
}

// begin marks r as running, since the moment at which its actor took the work. For a function, that is up to
// refusalTimeout ago. Later calls do nothing.
func (m *Manager) begin(r *run) {
	if at, ok := m.markRunning(r); ok {
		m.traceWait(r.assignment, at) // An exporter may block, so the lock is not held.
	}
}

// markRunning changes the state of r, and returns the time of its begin. It reports false if r is past that.
func (m *Manager) markRunning(r *run) (at time.Time, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !r.transition(workBegun) {
		return at, false
	}
	r.Run.State, r.Run.Begun = journal.RunRunning, cmp.Or(r.tracker.Began(), r.taken, time.Now()).UTC()
	// Since is when the run was submitted. Only a queued run has that time already.
	if r.Run.Since.IsZero() {
		r.Run.Since = r.Run.Begun
	}
	if r.assignment == nil {
		m.node.Internal(door.Key{}).Journal().Add(new(r.Run.Event()))
	}
	m.reportBegin(r)
	// Start the countdown that cancels the run if no reader attaches.
	m.resetUnattended(r)
	r.wakeReaders()
	close(r.begun)
	return r.Run.Begun, true
}
