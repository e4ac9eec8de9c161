package scheduler

import (
	"slices"
	"time"
)

// cancel ends a waiting job at once. If the job runs, its worker is asked to end it, or is stopped.
//
// A worker that is already stopping can only be hurried by a kill. There is no point in asking a worker whose only job
// is killed, or one that is not reused after a cancel, for example because the pool cannot verify that nothing is left
// running. The job's deadline is then set to now, which stops the worker. Any other worker is asked once, and has
// CancelTimeout to answer.
func (m *Machine) cancel(id uint64, kill bool) {
	if m.queue.Remove(id) {
		m.end(id, JobCanceled)
		return
	}
	for _, w := range m.workers {
		i := w.find(id)
		if i < 0 {
			continue
		}
		j := &w.jobs[i]
		j.killed = j.killed || kill
		switch {
		case w.state == stopping:
			if kill {
				m.order(Order{Action: Kill, Worker: w.id})
			}
		case !w.keepable || kill && len(w.jobs) == 1: // The job is overdue at once.
			j.deadline = m.now
		case !j.canceled:
			j.deadline = m.now.Add(w.gen.CancelTimeout)
			m.order(Order{Action: Ask, Worker: w.id, Job: id})
		}
		j.canceled = true
		return
	}
}

// enforceCancels stops w if it has an overdue job: one that was canceled, and did not end cleanly by its deadline. Only
// the end of the worker can end such a job. The stop waits for the other jobs, but at most DrainTimeout beyond that
// deadline, and not at all if the overdue job was killed. If the overdue job ends meanwhile, w is kept.
func (m *Machine) enforceCancels(w *worker) {
	var culprit *job // The overdue job with the earliest drainDeadline.
	mayWait := false
	// A new job would die with the worker. So w takes none (it drains) while all its jobs are canceled, or one is
	// overdue or settling, which means that its handler returned and its cleanup goes on.
	w.draining = w.hasOnlyCanceledJobs()
	for i := range w.jobs {
		j := &w.jobs[i]
		isOverdue := m.isPast(j.deadline)
		w.draining = w.draining || isOverdue || j.settling
		// A job is worth waiting for if it is not canceled, and so has no deadline, or if it still has time to end.
		// settleDeadline includes the extra time that a job gets for its cleanup.
		mayWait = mayWait || !m.isPast(w.settleDeadline(*j))
		if isOverdue && (culprit == nil || w.drainDeadline(*j).Before(w.drainDeadline(*culprit))) {
			culprit = j
		}
	}
	// drainDeadline is when the wait for the other jobs ends.
	if culprit == nil || mayWait && !m.isPast(w.drainDeadline(*culprit)) {
		return
	}
	// A killed job gets no time to clean up, so the gentle steps of the stop are skipped.
	if slices.ContainsFunc(w.jobs, func(j job) bool { return j.killed }) {
		m.order(Order{Action: Kill, Worker: w.id})
	}
	m.stop(w, Cancel, culprit.id)
}

// hasOnlyCanceledJobs reports whether w has room for more jobs, but all that it has are canceled.
func (w *worker) hasOnlyCanceledJobs() bool {
	return len(w.jobs) > 0 && len(w.jobs) < w.gen.Concurrency && !slices.ContainsFunc(w.jobs, func(j job) bool { return !j.canceled })
}

// settleDeadline returns until when w is kept for the sake of the canceled job j, or the zero time if j is not
// canceled. A settling job, whose handler has returned but whose cleanup goes on, gets a second CancelTimeout unless it
// was killed.
func (w *worker) settleDeadline(j job) time.Time {
	if j.settling && !j.killed {
		return j.deadline.Add(w.gen.CancelTimeout)
	}
	return j.deadline
}

// drainDeadline returns when w is stopped if its canceled job j has still not ended. After j.deadline, by which j
// should have ended, the worker's other jobs get DrainTimeout to finish. A kill does not wait for them.
func (w *worker) drainDeadline(j job) time.Time {
	if j.killed {
		return j.deadline
	}
	return j.deadline.Add(w.gen.DrainTimeout)
}
