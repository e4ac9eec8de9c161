package scheduler

import (
	"iter"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/spread"
)

// A Machine is the state of a pool. It has no workers until it gets the event [Configured].
type Machine struct {
	current *generation
	trial   *trial    // The rules that wait for their first worker, or nil.
	workers []*worker // All live workers, of all generations.
	lastID  uint64    // The id of the latest worker.
	closed  bool

	// queue has the jobs that wait, here or at their callers.
	queue spread.Queue
	// owners has the owner of each job that has arrived and not ended.
	owners map[uint64]string
	// surplus is how many jobs may wait beyond the limit, because a reload has lowered it since they came.
	surplus int
	lending lending

	turn   uint64    // A counter that orders workers and slots by their latest use.
	now    time.Time // The time of this step.
	orders []Order   // The orders of this step.
}

// New returns a machine without rules.
func New() *Machine { return &Machine{current: &generation{}, owners: make(map[uint64]string)} }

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

// Step handles an event and returns the orders that follow. They are valid until the next step.
//
// After any event, Step checks all deadlines and hands out free workers. The queue is trimmed last, so that a job that
// can start is never refused. With the setting Once, no worker is replaced, so the machine closes when none serves.
func (m *Machine) Step(now time.Time, in Input) []Order {
	m.now, m.orders = now, m.orders[:0]
	// Zero means that the event concerns no worker. Events about a worker that is already gone are ignored.
	if in.Worker == 0 {
		m.handle(in)
	} else if i := slices.IndexFunc(m.workers, func(w *worker) bool { return w.id == in.Worker }); i >= 0 {
		m.handleWorker(m.workers[i], in)
	}
	// If new settings are pending, try to start workers with them.
	m.advanceReload()
	for _, w := range m.workers {
		m.supervise(w)
	}
	if m.current.Once && !m.closed && !m.isServing() {
		m.close()
	}
	// A pool that starts a process for each job pauses after failed starts. Let it try again when the pause is over.
	m.endStartPause()
	m.dispatch()
	// A slot is a worker's place in the pool. One in which only the jobs of one owner keep failing may still serve
	// other owners.
	m.dispatchToSuspects()
	// Find workers for the work that running jobs wait for.
	m.serveLoans()
	m.startMissingWorkers()
	m.limitQueue(in)
	return m.orders
}

// handle handles an event that is not about a worker.
func (m *Machine) handle(in Input) {
	// The owner is needed again when the job gets a worker.
	if in.Event == Submitted {
		m.owners[in.Job] = in.Caller.Owner
	}
	// A loan is a request for a worker for work that a running job waits for. Borrowed adds one, and other events may
	// update or withdraw it.
	m.noteForLoans(in)
	switch in.Event {
	case Borrowed:
		m.borrow(in)
	// A job arrives, or a caller lines up to send its job once the pool has a worker for it.
	case Submitted, Joined:
		m.submit(in)
	// A caller that was offered a worker confirms that it sends its job. Here in.Job is the entry that holds the
	// caller's place in the queue. If the job arrived first, it takes that place, and the entry ends.
	case Confirmed:
		if m.queue.ConfirmFor(in.Job, in.Caller.ID) {
			m.end(in.Job, Done)
		}
	// The caller wants its job back, which works only while the job waits.
	case Revoked:
		if m.queue.Remove(in.Job) {
			m.end(in.Job, Returned)
		}
	// A caller with many waiting jobs reports its demand.
	case Updated:
		m.update(in)
	case Canceled, Killed:
		m.cancel(in.Job, in.Event == Killed)
	case Configured:
		m.configure(*in.Rules)
	// The files of a job were stored, so the disk has room.
	case Stored:
		m.current.resetStorageFailures()
	// The settings of a pending reload are no longer wanted.
	case Aborted:
		m.abortReload()
	case Cordoned, Uncordoned:
		m.queue.IsPaused = in.Event == Cordoned
	case Closed:
		m.close()
	default: // A tick changes only the time.
	}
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

// supervise enforces the deadlines of w after each event. A busy worker is stopped if a canceled job does not end in
// time, or if a cancel broke the worker and its other jobs have had their time to finish. An idle worker is stopped if
// it is due for replacement, or a reload needs its place in the pool (yielding). The idle timeout applies only while no
// job waits, except to an extra worker for nested calls (isFurther), which never serves the queue.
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
	case m.isPast(w.idleDeadline()) && (m.queue.Demand() == 0 || w.gen.isFurther):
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

// close drops a pending reload, ends all waiting jobs, and stops all workers that are not stopping yet.
func (m *Machine) close() {
	m.closed = true
	m.abortReload()
	m.endAllWaiting(PoolClosed)
	for _, w := range m.workers {
		if w.state < stopping {
			// The 0 says that no job is to blame.
			m.stop(w, Closing, 0)
		}
	}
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

// Stats counts the workers by state, the jobs, and the slots that are suspect (their jobs keep failing) or asleep
// (emptied by the idle timeout). A slot is a worker's place in the pool.
func (m *Machine) Stats() Stats {
	g := m.current
	// Share is Queued without rounding: a caller that waits at n pools counts as 1/n.
	s := Stats{Capacity: g.Workers * g.Concurrency, Suspect: g.suspects, Queued: m.queue.Waiting(), Share: m.queue.Share()}
	for _, w := range m.workers {
		// A further worker is an extra one for work that running jobs wait for.
		if w.gen.isFurther {
			s.Further++
		}
		switch {
		case w.state == starting:
			s.Starting++
		case w.state >= stopping:
			s.Stopping++
		case len(w.jobs) == 0:
			s.Idle++
		default:
			s.Busy++
			s.Running += len(w.jobs)
		}
	}
	for i := range g.slots {
		if g.slots[i].asleep {
			s.Asleep++
		}
	}
	// The pool is down if no worker can start. isStuck covers the case that each slot had a failed start, or is blocked
	// by processes that have not ended yet. A closed pool reports no faults.
	s.Down = !m.closed && (g.down || m.isStuck())
	s.NoStorage = !m.closed && g.storageFailures >= maxFailures
	return s
}

// Waiters yields the jobs and callers that wait.
func (m *Machine) Waiters() iter.Seq[spread.Waiter] { return m.queue.Waiters }

// IsClosed reports whether the machine has closed, and so begins no more jobs.
func (m *Machine) IsClosed() bool { return m.closed }

// Ahead returns how many jobs and callers are served before the waiting job id. For an unknown id, it counts all.
func (m *Machine) Ahead(id uint64) int { return m.queue.Ahead(id) }

// find returns the index of a job in w.jobs, or -1.
func (w *worker) find(id uint64) int {
	return slices.IndexFunc(w.jobs, func(j job) bool { return j.id == id })
}

// isPast reports whether the deadline t is set and has come.
func (m *Machine) isPast(t time.Time) bool { return !t.IsZero() && !m.now.Before(t) }

// nextTurn returns a number above all earlier ones, which marks a worker or slot as the one used last.
func (m *Machine) nextTurn() uint64 {
	m.turn++
	return m.turn
}

func (m *Machine) order(o Order) { m.orders = append(m.orders, o) }

// end orders that a job ends.
func (m *Machine) end(id uint64, why Reason) {
	m.queue.Ended(id)
	delete(m.owners, id)
	m.order(Order{Action: End, Job: id, Reason: why})
}
