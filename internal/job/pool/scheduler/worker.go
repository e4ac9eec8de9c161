package scheduler

import (
	"slices"
	"time"
)

// A state is a stage in the life of a worker.
type state int

const (
	starting state = iota
	ready
	stopping  // It was ordered to stop.
	lingering // It has exited, but some of its processes have survived.
)

// A worker is a process as the machine sees it.
type worker struct {
	id    uint64
	gen   *generation
	slot  int
	state state
	born  time.Time

	keepable, pingable bool // See Input.

	jobs           []job
	reservedPlaces int       // For how many loans it is held.
	jobsGiven      int       // How many jobs it has got.
	turn           uint64    // When it last got or ended a job, by Machine.turn.
	lastUsedAt     time.Time // When it became ready, or last ended a job.
	lastHeardAt    time.Time // When it last proved that it is responsive.
	// pinged is when it got the ping that it has not answered yet, or zero.
	pinged time.Time

	// For each of these reasons, the worker gets no new jobs.
	retiring Cause // If it is not 0, the worker is stopped for this cause when its jobs have ended.
	draining bool  // See enforceCancels.
	yielding bool  // The trial needs its slot.

	history      history
	mayBeDamaged bool      // A job has failed after a cancel; see damage.go.
	stopAt       time.Time // When it is stopped with its jobs, if it is retired as damaged.

	reason Reason // How its jobs end, unless they are canceled, once it is stopping.
}

// A job is a job that has a worker.
type job struct {
	id    uint64
	owner string
	began time.Time
	probe bool // It tests a suspect slot, and its failure counts as proof.

	canceled, killed bool
	settling         bool      // See Input.
	deadline         time.Time // When a canceled job becomes overdue.

	lender  uint64    // The job whose seat it has, or 0.
	depth   int       // That of its loan, or 0.
	turnEnd time.Time // When a stream gives that seat back.
}

// find returns the index of a job in w.jobs, or -1.
func (w *worker) find(id uint64) int {
	return slices.IndexFunc(w.jobs, func(j job) bool { return j.id == id })
}

// handleWorker handles an event about w.
func (m *Machine) handleWorker(w *worker, in Input) {
	switch {
	case in.Event == Exited:
		m.exit(w, in)
	// The program for the worker's job could not be started.
	case in.Event == Unstarted:
		m.refuse(w)
	// The files of the job could not be stored. IsFull says that the disk is full or broken.
	case in.Event == Unstored:
		m.storageFailed(w, in.IsFull)
	case w.state < stopping: // Once a worker is stopping, only its exit counts.
		m.handleLiveWorker(w, in)
	}
}

// handleLiveWorker handles an event about w, which is starting or ready.
//
// A worker that retires and names a canceled job reports that the cancel broke it.
func (m *Machine) handleLiveWorker(w *worker, in Input) {
	switch {
	case in.Event == Ready && w.state == starting:
		m.markReady(w, in)
	case in.Event == Answered:
		m.answer(w, in)
	// The worker asks to be replaced when its jobs have ended.
	case in.Event == Retired:
		// Retiring before the first job counts as a failure, whose backoff prevents a loop of restarts. It counts only
		// once: w.retiring is zero until there is a cause to replace w.
		if w.jobsGiven == 0 && w.retiring == 0 {
			m.recordFailure(w)
		}
		w.retiring = Recycled
		if i := w.find(in.Job); i >= 0 && w.jobs[i].canceled {
			m.retireDamaged(w)
		}
	case in.Event == Ponged:
		w.lastHeardAt, w.pinged = m.now, time.Time{}
	// The worker violated the protocol or closed its pipe. No job is to blame for the stop.
	case in.Event == Broken:
		m.recordFailure(w)
		m.stop(w, Fault, 0)
	}
}

// answer handles a worker's report that a job ended, which also proves that the worker is responsive. A worker above
// MaxMemory is then replaced.
//
// A canceled job that left threads or processes running (Dirty) does not end yet. Its deadline moves to now, so that
// the pool goes on to stop the worker, unless the worker will report the end of its cleanup (Settling).
func (m *Machine) answer(w *worker, in Input) {
	i := w.find(in.Job)
	// Ignore an answer about a job that w does not have.
	if i < 0 {
		return
	}
	// Clearing pinged ends the wait for the answer to a ping.
	w.lastHeardAt, w.pinged = m.now, time.Time{}
	j := w.jobs[i]
	switch {
	case j.canceled && in.Dirty:
		w.jobs[i].settling = in.Settling
		if j.deadline.After(m.now) && !in.Settling {
			w.jobs[i].deadline = m.now
		}
		return
	case j.canceled:
		m.end(j.id, JobCanceled)
	default:
		// Only jobs that were not canceled count for the average duration and for the health of the slot. That is the
		// worker's place in the pool, which may have a faulty device.
		m.queue.Took(m.now, m.now.Sub(j.began))
		m.end(j.id, Done)
		m.recordOutcome(w, in.Outcome, j)
	}
	w.jobs = slices.Delete(w.jobs, i, i+1)
	// turn is a counter that orders the workers by their latest use.
	w.lastUsedAt, w.turn = m.now, m.nextTurn()
	// A finished job shows that the program works, so earlier failed starts are forgotten.
	w.gen.resetStartBackoff(w.slot)
	if limit := w.gen.MaxMemory; limit > 0 && in.Memory > limit {
		w.retiring = Recycled
	}
	// If jobs keep failing after a cancel, the cancel may have broken the worker, which is then replaced.
	m.assessCancelDamage(w, in, j.canceled)
}

// stop orders w to stop. culprit is the job whose cancel is the cause, or 0.
func (m *Machine) stop(w *worker, cause Cause, culprit uint64) {
	// w.reason is what the jobs that are not canceled are told when w exits. Collateral blames the cancel of another
	// job, which either did not end cleanly (Cancel) or seems to have broken the worker (Damaged).
	switch cause {
	case Cancel, Damaged:
		w.reason = Collateral
	case Closing:
		w.reason = PoolClosed
	default:
		w.reason = Died
	}
	w.state = stopping
	m.order(Order{Action: Stop, Worker: w.id, Job: culprit, Cause: cause})
}

// exit ends the jobs of w, which has exited, and frees its place in the pool (slot) unless some of its processes have
// survived. Jobs that were not canceled end with w.reason, which says why the worker is gone.
func (m *Machine) exit(w *worker, in Input) {
	// Nobody ordered this worker to stop.
	if w.state < stopping {
		m.recordOwnExit(w, in.Outcome)
	}
	for _, j := range w.jobs {
		if j.canceled {
			m.end(j.id, JobCanceled)
		} else {
			m.end(j.id, w.reason)
		}
	}
	// With surviving processes, w lingers in its slot until a second exit event reports their end.
	w.jobs, w.state = nil, lingering
	if !in.Survivors {
		// The turn records the order in which slots were freed, so that the oldest is reused first.
		w.gen.slots[w.slot].occupied, w.gen.slots[w.slot].turn = false, m.nextTurn()
		w.gen.live--
		m.workers = slices.DeleteFunc(m.workers, func(o *worker) bool { return o == w })
	}
}

// recordOwnExit records that w exited without being stopped. With PerJob, a process runs exactly one job, and completes
// it by exiting. For any other worker, the exit is a failure.
func (m *Machine) recordOwnExit(w *worker, outcome Outcome) {
	if !w.gen.PerJob {
		m.recordFailure(w)
		return
	}
	w.reason = Done
	// Update the average duration of jobs.
	m.queue.Took(m.now, m.now.Sub(w.jobs[0].began))
	// The program did start, so forget earlier failed starts in this slot, the worker's place in the pool.
	w.gen.resetStartBackoff(w.slot)
	// Only slots with their own environment variables, which may select a device, can differ in health.
	if w.gen.Variables != nil {
		m.recordOutcome(w, outcome, w.jobs[0])
	}
}
