package scheduler

import "time"

// supervise enforces the deadlines of w after each event. A busy worker is stopped if a canceled job does not end in
// time, or if a cancel broke the worker and its other jobs have had their time to finish. An idle worker is stopped if
// it is due for replacement, or a reload needs its place in the pool (yielding). The idle timeout applies only while no
// job waits, except to an extra worker for nested calls, which never serves the queue.
//
// A worker that was silent for too long gets a ping, and is stopped if it does not answer in time.
func (m *Machine) supervise(w *worker) {
	if w.state >= stopping {
		return
	}
	// enforceCancels sets this again while a canceled job should keep new jobs away.
	w.draining = false
	switch {
	case len(w.jobs) > 0:
		m.enforceCancels(w)
		// stopAt is set only if a cancel has damaged the worker. A worker that runs one job at a time may finish that
		// job first. The 0 in each stop says that no job is to blame.
		if w.state < stopping && m.isPast(w.stopAt) && w.gen.Concurrency > 1 {
			m.stop(w, Damaged, 0)
		}
	// Jobs have failed after a cancel, which may have broken the worker.
	case w.mayBeDamaged:
		m.stop(w, Damaged, 0)
	case w.retiring != 0:
		m.stop(w, w.retiring, 0)
	case w.yielding:
		m.stop(w, Outdated, 0)
	case m.isPast(w.idleDeadline()) && (m.queue.Demand() == 0 || w.gen.isExtra):
		// The slot stays empty until a job needs it.
		w.gen.slots[w.slot].asleep = true
		m.stop(w, Idle, 0)
	}
	if !m.isPast(w.pingDeadline()) {
		return
	}
	if w.pinged.IsZero() {
		w.pinged = m.now
		m.order(Order{Action: Ping, Worker: w.id})
	} else {
		m.recordFailure(w)
		m.stop(w, Unresponsive, 0)
	}
}

// idleDeadline returns when w is stopped if it gets no job. It returns the zero time if w is not ready, has a job or is
// reserved for one, or if the pool has no idle timeout.
func (w *worker) idleDeadline() time.Time {
	if w.state != ready || len(w.jobs)+w.reservedPlaces > 0 || w.gen.IdleTimeout == 0 {
		return time.Time{}
	}
	return w.lastUsedAt.Add(w.gen.IdleTimeout)
}

// pingDeadline returns when w gets a ping or must have answered it, or the zero time.
//
// A busy worker is pinged only with PingBusy, because a job may block it for good reasons. A worker that is reserved
// for work that a running job waits for is not pinged, because it could take no job until it answered.
func (w *worker) pingDeadline() time.Time {
	// pingable says that the worker has declared that it answers pings. An interval of zero turns them off.
	getsPings := w.state == ready && w.pingable && w.gen.PingInterval != 0
	isTooBusy := len(w.jobs) > 0 && !w.gen.PingBusy
	switch {
	case !getsPings || isTooBusy || w.reservedPlaces > 0:
		return time.Time{}
	// No ping is outstanding.
	case w.pinged.IsZero():
		return w.lastHeardAt.Add(w.gen.PingInterval)
	}
	return w.pinged.Add(w.gen.PingTimeout)
}

// Wake returns the earliest future deadline, at which the machine needs a [Tick], or the zero time if there is none. An
// earlier tick does no harm.
func (m *Machine) Wake() (at time.Time) {
	consider := func(t time.Time) {
		isAhead := !t.IsZero() && t.After(m.now)
		if isAhead && (at.IsZero() || t.Before(at)) {
			at = t
		}
	}
	for _, w := range m.workers {
		consider(w.idleDeadline())
		consider(w.pingDeadline())
		// stopAt is when a worker that a cancel broke is stopped, even if it still has jobs.
		consider(w.stopAt)
		for _, j := range w.jobs {
			// The deadlines of a cancel decide when to stop the worker, so they do not matter once it is stopping.
			if j.canceled && w.state == ready {
				// These are the times by which the canceled job, the worker's other jobs, and the job's cleanup must
				// end.
				consider(j.deadline)
				consider(w.drainDeadline(j))
				consider(w.settleDeadline(j))
			}
		}
	}
	g := m.current
	for i := range g.slots {
		s := &g.slots[i]
		// A slot is a worker's place in the pool. After its worker fails, it pauses before it starts another.
		consider(s.backoff.until)
		// A slot whose jobs keep failing gets a trial job after a while.
		if s.suspect {
			consider(g.retryTime(s))
		}
	}
	// The whole pool pauses when no slot can start a worker.
	consider(g.backoff.until)
	consider(m.queue.Wake())
	// Requests for workers for nested calls have deadlines of their own.
	m.wakeForLoans(consider)
	return at
}

// isPast reports whether the deadline t is set and has come.
func (m *Machine) isPast(t time.Time) bool { return !t.IsZero() && !m.now.Before(t) }
