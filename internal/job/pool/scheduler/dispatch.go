package scheduler

import (
	"cmp"
	"math"
	"time"

	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// submit adds a job or a waiting caller to the queue, or ends it if the pool is closed or cannot start any worker.
//
// A caller waits either for one job, or as a backlog for many, and sends a job only when the pool asks for it. A job
// that arrives takes the place of its waiting caller, whose entry then ends.
func (m *Machine) submit(in Input) {
	switch {
	case m.closed:
		m.end(in.Job, PoolClosed)
	case m.current.down:
		m.end(in.Job, NoWorker)
	// Only a backlog sends a Demand, which describes its waiting jobs.
	case in.Demand != nil:
		m.queue.JoinBacklog(m.now, in.Job, in.Caller.Owner)
		m.update(in)
	// The caller waits for one job.
	case in.Event == Joined:
		m.queue.Join(m.now, in.Job, in.Caller)
	default:
		// The job itself has arrived. The queue tracks whether jobs come from one node or from several, which helps it
		// decide whether callers may send jobs without being asked.
		m.queue.SentBy(m.now, in.Node)
		if replaced := m.queue.Add(m.now, in.Job, in.Caller); replaced != 0 {
			m.end(replaced, Done)
		}
		m.refuseIfCordoned(in.Job)
	}
}

// update applies a message in which a caller with many waiting jobs describes them. in.Job identifies that caller's
// entry in the queue. update ends the entry if the caller no longer waits at this pool. Otherwise it tells the caller
// how busy the pool is, if the caller asked.
func (m *Machine) update(in Input) {
	switch hasLeft, isAsked := m.queue.Update(m.now, in.Job, in.Demand); {
	case hasLeft:
		m.end(in.Job, Done)
	case isAsked:
		m.order(Order{Action: Tell, Job: in.Job})
	}
}

// prefetch returns how many waiting callers may be invited to send their jobs before a worker is free: one for each job
// that the pool can run at once, within the queue's limit. An invited caller is bound to this pool, so none is invited
// unless a worker runs, or each job starts its own (PerJob).
func (m *Machine) prefetch() int {
	if g := m.current; g.PerJob || m.isServing() {
		return min(g.Workers*g.Concurrency, g.Queue)
	}
	return 0
}

// Status returns the pool's report to the backlog id, a caller that holds many waiting jobs. ok is false if the backlog
// has left the queue.
func (m *Machine) Status(now time.Time, id uint64) (s spread.Status, ok bool) {
	capacity := m.current.Workers * m.current.Concurrency
	// prefetch is how many jobs the pool may ask for before a worker is free.
	s, ok = m.queue.Status(now, id, capacity, m.prefetch())
	if m.IsCordoned() {
		return withoutWorkers(s), ok
	}
	// Busy out of Of places are taken, including those that are held for callers that were asked to send their jobs.
	s.Busy = min(capacity, m.Stats().Running+m.queue.Held())
	s.Of = capacity
	// Soon says that a worker is on its way. false leaves out the workers that the idle timeout stopped, because they
	// start again only when a job needs them.
	s.Soon = m.expectedPlaces(false) > 0
	return s, ok
}

// dispatch gives queued jobs to workers that have room. The queue also holds callers that have not sent their job
// yet. When it is the turn of such a caller, dispatch invites it to send the job.
func (m *Machine) dispatch() {
	g := m.current
	for m.queue.Len() > 0 {
		// prefetch lets some callers be invited before a worker is free. ok is false if nothing can be done now.
		id, isInvite, ok := m.queue.Next(m.now, m.freeForQueue(), m.prefetch())
		switch {
		case !ok:
			return
		case isInvite:
			m.order(Order{Action: Invite, Job: id})
		// Each job gets a process of its own.
		case g.PerJob:
			_, slot := m.vacancies()
			m.start(g, slot, id)
		default:
			w := m.pickWorker()
			m.assign(w, id)
			m.order(Order{Action: Run, Worker: w.id, Job: id})
		}
	}
}

// dispatchToSuspects gives waiting jobs to suspect slots. A slot holds one worker at a time, and is suspect if its jobs
// keep failing. It then normally gets only an occasional job, to test whether it has recovered. If all failures of a
// slot belong to one owner, that owner's jobs may be at fault, so the slot still serves other owners.
func (m *Machine) dispatchToSuspects() {
	g := m.current
	if g.suspects == 0 {
		return
	}
	for i := range g.slots {
		// Continue while the slot is suspect because of a single owner, and other owners have jobs waiting.
		for s := &g.slots[i]; m.isWantedByOthers(s); {
			w, room := m.roomIn(i)
			// s.owner is the owner whose jobs failed. leftForQueue subtracts the places that only look free, because
			// their job has ended but a call that it made still runs on an extra worker beyond the pool's size.
			id, isInvite, ok := m.queue.NextOfOthers(m.now, s.owner, m.leftForQueue(room))
			if !ok {
				break
			}
			switch {
			// The next in line is a caller that has yet to send its job.
			case isInvite:
				m.order(Order{Action: Invite, Job: id})
			// Each job gets a process of its own.
			case g.PerJob:
				m.start(g, i, id)
			default:
				m.assign(w, id)
				m.order(Order{Action: Run, Worker: w.id, Job: id})
			}
		}
	}
}

// roomIn returns the worker of a slot, if any, and how many jobs the slot could take if it were not suspect. A slot
// holds one worker at a time, and is suspect if its jobs keep failing. Workers from before a reload do not count.
func (m *Machine) roomIn(slot int) (_ *worker, room int) {
	g := m.current
	if g.PerJob { // Each job gets a new process, so only a vacant slot has room.
		// mayStart is false if the pool is closed, backs off after failures, or needs the slot for a reload.
		if !g.slots[slot].occupied && m.mayStart(slot) {
			return nil, 1
		}
		return nil, 0
	}
	for _, w := range m.workers {
		if w.gen == g && w.slot == slot && w.takesJobs() {
			return w, w.unusedPlaces()
		}
	}
	return nil, 0
}

// assign records that w runs the job id, and whether that job is a probe, which tests whether a position in the pool
// (slot) has recovered after its jobs kept failing. A worker that reaches MaxJobs is replaced when its jobs end. A
// MaxJobs of zero means no limit.
func (m *Machine) assign(w *worker, id uint64) {
	g := w.gen
	w.jobs = append(w.jobs, job{id: id, owner: m.owners[id], began: m.now, probe: g.isProbeDue(&g.slots[w.slot])})
	// Mark w as the most recently used worker, so that others get the next job.
	w.turn = m.nextTurn()
	if w.jobsGiven++; g.MaxJobs > 0 && w.jobsGiven >= g.MaxJobs {
		w.retiring = Recycled
	}
}

// pickWorker returns the worker that gets the next job: of those with the fewest jobs, the one that was used longest
// ago. A broken worker, which fails fastest, thus gets no more jobs than the others while any of them is idle.
func (m *Machine) pickWorker() (best *worker) {
	for _, w := range m.workers {
		if m.room(w) > 0 && (best == nil || w.compare(best) < 0) {
			best = w
		}
	}
	return best
}

// compare is negative if w should get a job before o.
func (w *worker) compare(o *worker) int {
	return cmp.Or(cmp.Compare(w.rank(), o.rank()), cmp.Compare(len(w.jobs), len(o.jobs)), cmp.Compare(w.turn, o.turn))
}

// rank orders the workers that have room; the lowest rank gets the next job. A worker that a cancel may have damaged
// comes last, so that it becomes idle and can be replaced. Among the others, a worker ranks behind if the jobs at its
// position in the pool keep failing, unless it is time to test that position again.
func (w *worker) rank() int {
	if w.mayBeDamaged {
		return math.MaxInt
	}
	return w.gen.rank(w.slot)
}

// takesJobs reports whether w takes new jobs, as far as it has room.
func (w *worker) takesJobs() bool {
	isWindingDown := w.retiring != 0 || w.draining || w.yielding
	return w.state == ready && !isWindingDown && !w.isIdleAndPinged()
}

// isIdleAndPinged reports whether w has no job and has yet to answer a ping. It may hang, so it gets no job until then.
func (w *worker) isIdleAndPinged() bool { return len(w.jobs) == 0 && !w.pinged.IsZero() }

// isServing reports whether any worker is ready for the queue, even if it takes no job at the moment. Workers that a
// reload has outdated do not count. Neither do the extra workers beyond the pool's size (isExtra), which run only
// work that other jobs wait for.
func (m *Machine) isServing() bool {
	for _, w := range m.workers {
		if w.state == ready && w.retiring != Outdated && !w.gen.isExtra {
			return true
		}
	}
	return false
}

// room returns how many more jobs of the queue w can take now. An extra worker beyond the pool's size (isExtra) takes
// none: it is only for work that running jobs wait for.
func (m *Machine) room(w *worker) int {
	if w.gen.isExtra {
		return 0
	}
	// A regular worker has as much room for queued jobs as for work that running jobs wait for.
	return m.roomForLoans(w)
}

// roomForLoans returns how many more jobs w can take now, for work that running jobs wait for. Such work may also use
// the extra workers beyond the pool's size. A slot is a position in the pool, and outlives its worker. If the jobs in
// the slot of w keep failing (suspect), w takes a single trial job, and only when it is neither busy nor reserved, and
// enough time has passed or enough jobs have succeeded elsewhere.
func (m *Machine) roomForLoans(w *worker) int {
	if !w.takesJobs() {
		return 0
	}
	switch s := &w.gen.slots[w.slot]; {
	case !s.suspect:
		return w.unusedPlaces()
	case len(w.jobs)+w.reservedPlaces == 0 && m.mayTry(s):
		return 1
	}
	return 0
}

// unusedPlaces returns how many more jobs w may take within Concurrency and its lifetime limit MaxJobs, less the places
// that are reserved for work that running jobs wait for. A MaxJobs of zero means no limit.
func (w *worker) unusedPlaces() int {
	n := w.gen.Concurrency - len(w.jobs)
	if w.gen.MaxJobs > 0 {
		n = min(n, w.gen.MaxJobs-w.jobsGiven)
	}
	return n - w.reservedPlaces
}

// freePlaces returns how many more jobs can begin now. With PerJob, each job starts its own process, so the vacant
// slots count instead of the room in workers.
func (m *Machine) freePlaces() (n int) {
	if m.current.PerJob {
		n, _ = m.vacancies()
		return n
	}
	for _, w := range m.workers {
		n += m.room(w)
	}
	return n
}

// expectedPlaces returns how many more jobs will soon be able to begin without waiting for an uncanceled job to end. A
// slot holds one worker at a time. expectedPlaces counts the slots of the current configuration whose worker is
// starting, being replaced, answering a ping, or ending canceled jobs. Slots whose starts or jobs keep failing promise
// nothing. Slots that the idle timeout emptied count only if withAsleep is set.
func (m *Machine) expectedPlaces(withAsleep bool) int {
	g, slots := m.current, 0
	counts := func(s *slot) bool {
		isHealthy := !s.startFailed && !s.suspect
		return isHealthy && (withAsleep || !s.asleep)
	}
	for _, w := range m.workers {
		isDelayed := w.state != ready || w.isIdleAndPinged() || w.hasOnlyCanceledJobs()
		if w.gen == g && isDelayed && counts(&g.slots[w.slot]) {
			slots++
		}
	}
	// An empty slot is about to get a worker. With PerJob, each job starts its own process, so the slot needs no worker
	// in advance, and already counts as free.
	for i := range g.slots {
		if s := &g.slots[i]; !g.PerJob && !s.occupied && counts(s) {
			slots++
		}
	}
	return slots * g.Concurrency
}

// limitQueue refuses jobs if too many wait. It runs after dispatch, so a job that got a worker at once is never
// refused. Neither is a job for which a worker is on its way.
//
// The newcomer is checked first, against its owner's limit and the pool's. Jobs that already waited before a reload
// (surplus) may exceed the limit until the queue has shrunk.
func (m *Machine) limitQueue(in Input) {
	if m.queue.Len() == 0 {
		m.surplus = 0
		return
	}
	// Free workers may be held for callers that were asked to send their jobs. Those jobs may never come, so these
	// workers raise the limit. So do workers on their way, including (true) those that the idle timeout stopped.
	limit := m.current.Queue + min(m.freePlaces(), m.queue.Held()) + m.expectedPlaces(true)
	// Only these events add waiting jobs: a job arrives, a caller lines up without sending its job yet, or a caller
	// with many jobs reports their number.
	if in.Event == Submitted || in.Event == Joined || in.Event == Updated {
		if m.queue.RefuseOwner(in.Job) {
			m.rejectQueued(in.Job, OverShare)
		} else if m.queue.Refuse(in.Job, limit) {
			m.rejectQueued(in.Job, Refused)
		}
	}
	// While the queue is still too long, Trim refuses the newest waiting jobs.
	for id, ok := m.queue.Trim(limit + m.surplus); ok; id, ok = m.queue.Trim(limit + m.surplus) {
		m.rejectQueued(id, Refused)
	}
	// Len counts entries, whereas Waiting counts jobs.
	m.surplus = min(m.surplus, max(0, m.queue.Waiting()-m.current.Queue))
}

// rejectQueued ends a job or caller that the queue refused. A backlog, which is a caller with many waiting jobs, stays
// in the queue. It is told how many of them may keep waiting, and why the others were refused.
func (m *Machine) rejectQueued(id uint64, why Reason) {
	// The queue has already removed anything but a backlog.
	if m.queue.Has(id) {
		m.order(Order{Action: Tell, Job: id, Reason: why})
	} else {
		m.end(id, why)
	}
}

// endAllWaiting ends all waiting jobs.
func (m *Machine) endAllWaiting(why Reason) {
	for _, id := range m.queue.Clear() {
		m.end(id, why)
	}
}
