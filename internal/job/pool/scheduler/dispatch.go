package scheduler

import (
	"cmp"
	"math"
	"time"

	"github.com/tandem-actors/tandem/internal/base/spread"
)

// submit adds a job or a waiting caller to the queue, or ends it if the pool is closed or down.
//
// A caller waits either for one job, or as a backlog for many, and sends a job only when invited. A job that arrives
// takes the place of its waiting caller, whose entry then ends.
func (m *Machine) submit(in Input) {
	switch {
	case m.closed:
		m.end(in.Job, PoolClosed)
	case m.current.down:
		m.end(in.Job, NoWorker)
	case in.Demand != nil:
		m.queue.JoinBacklog(m.now, in.Job, in.Caller.Owner)
		m.update(in)
	case in.Event == Joined:
		m.queue.Join(m.now, in.Job, in.Caller, in.Ask)
	default:
		m.queue.SentBy(m.now, in.Node)
		if replaced := m.queue.Add(m.now, in.Job, in.Caller); replaced != 0 {
			m.end(replaced, Done)
		}
	}
}

// update applies a message from a backlog, a caller that holds many waiting jobs. It ends the backlog's entry if the
// backlog has left, and sends a status if one was requested.
func (m *Machine) update(in Input) {
	switch hasLeft, isAsked := m.queue.Update(m.now, in.Job, in.Demand); {
	case hasLeft:
		m.end(in.Job, Done)
	case isAsked:
		m.order(Order{Action: Tell, Job: in.Job})
	}
}

// prefetch returns how many callers may be invited before a worker is free. Such a caller is then bound to this pool,
// so at least one worker must be running.
func (m *Machine) prefetch() int {
	if g := m.current; g.PerJob || m.isServing() {
		return min(g.Workers*g.Concurrency, g.Queue)
	}
	return 0
}

// Status returns the status of the backlog id. ok is false if that has ended.
func (m *Machine) Status(now time.Time, id uint64) (s spread.Status, ok bool) {
	capacity := m.current.Workers * m.current.Concurrency
	s, ok = m.queue.Status(now, id, capacity, m.prefetch())
	s.Busy = min(capacity, m.Stats().Running+m.queue.Held())
	s.Of = capacity
	s.Soon = m.expected(false) > 0
	return s, ok
}

// dispatch gives queued jobs to workers that have room. The queue also holds callers that have not sent their job
// yet. When it is the turn of such a caller, dispatch invites it to send the job.
func (m *Machine) dispatch() {
	g := m.current
	for m.queue.Len() > 0 {
		id, isInvite, ok := m.queue.Next(m.now, m.freeForQueue(), m.prefetch())
		switch {
		case !ok:
			return
		case isInvite:
			m.order(Order{Action: Invite, Job: id})
		case g.PerJob:
			_, slot := m.vacancies()
			m.start(g, slot, id)
		default:
			w := m.pick()
			m.assign(w, id)
			m.order(Order{Action: Run, Worker: w.id, Job: id})
		}
	}
}

// dispatchOthers gives waiting jobs to suspect slots, which normally get only trial jobs because their jobs keep
// failing. If all failures of a slot belong to one owner, that owner's jobs may be at fault, so the slot still serves
// other owners.
func (m *Machine) dispatchOthers() {
	g := m.current
	if g.suspects == 0 {
		return
	}
	for i := range g.slots {
		for s := &g.slots[i]; m.isWantedByOthers(s); {
			w, room := m.roomIn(i)
			id, isInvite, ok := m.queue.NextOfOthers(m.now, s.owner, m.leftForQueue(room))
			if !ok {
				break
			}
			switch {
			case isInvite:
				m.order(Order{Action: Invite, Job: id})
			case g.PerJob:
				m.start(g, i, id)
			default:
				m.assign(w, id)
				m.order(Order{Action: Run, Worker: w.id, Job: id})
			}
		}
	}
}

// roomIn returns the worker of a slot, if any, and how many jobs the slot could take if it were not suspect.
func (m *Machine) roomIn(slot int) (_ *worker, room int) {
	g := m.current
	if g.PerJob { // Each job gets a new process, so only a vacant slot has room.
		if !g.slots[slot].occupied && m.mayStart(slot) {
			return nil, 1
		}
		return nil, 0
	}
	for _, w := range m.workers {
		if w.gen == g && w.slot == slot && w.serves() {
			return w, w.unused()
		}
	}
	return nil, 0
}

// assign records that w runs the job id, and whether that job is a probe, which tests a slot that keeps failing. A
// worker that reaches MaxJobs is replaced when its jobs end.
func (m *Machine) assign(w *worker, id uint64) {
	g := w.gen
	w.jobs = append(w.jobs, job{id: id, owner: m.owners[id], began: m.now, probe: g.isProbeDue(&g.slots[w.slot])})
	w.turn = m.nextTurn()
	if w.given++; g.MaxJobs > 0 && w.given >= g.MaxJobs {
		w.retiring = Recycled
	}
}

// pick returns the worker that gets the next job: of those with the fewest jobs, the one that was used longest
// ago. A broken worker, which fails fastest, thus gets no more jobs than the others while any of them is idle.
func (m *Machine) pick() (best *worker) {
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

// rank orders the workers that have room. One that may be damaged comes last, so that it becomes idle.
func (w *worker) rank() int {
	if w.mayBeDamaged {
		return math.MaxInt
	}
	return w.gen.rank(w.slot)
}

// serves reports whether w takes new jobs, as far as it has room.
func (w *worker) serves() bool {
	isWindingDown := w.retiring != 0 || w.draining || w.yielding
	return w.state == ready && !isWindingDown && !w.isIdleAndPinged()
}

// isIdleAndPinged reports whether w has no job and has yet to answer a ping. It may hang, so it gets no job until then.
func (w *worker) isIdleAndPinged() bool { return len(w.jobs) == 0 && !w.pinged.IsZero() }

// isServing reports whether any worker is running and not outdated. Unlike [worker.serves], it also counts a worker
// that takes no job at the moment, for example because it drains or is about to be recycled.
func (m *Machine) isServing() bool {
	for _, w := range m.workers {
		if w.state == ready && w.retiring != Outdated && !w.gen.isFurther {
			return true
		}
	}
	return false
}

// room returns how many more jobs of the queue w can take now. A further worker takes none: it is only for work that
// running jobs wait for.
func (m *Machine) room(w *worker) int {
	if w.gen.isFurther {
		return 0
	}
	return m.roomForLoans(w)
}

// roomForLoans returns how many more jobs w can take now, even if it is a further worker. A suspect slot, whose jobs
// keep failing, takes a single trial job, and only when it is idle and a trial is due.
func (m *Machine) roomForLoans(w *worker) int {
	if !w.serves() {
		return 0
	}
	switch s := &w.gen.slots[w.slot]; {
	case !s.suspect:
		return w.unused()
	case len(w.jobs)+w.held == 0 && m.mayTry(s):
		return 1
	}
	return 0
}

// unused returns how many more jobs w may take within Concurrency and its lifetime limit MaxJobs, less the places that
// are reserved for loans.
func (w *worker) unused() int {
	n := w.gen.Concurrency - len(w.jobs)
	if w.gen.MaxJobs > 0 {
		n = min(n, w.gen.MaxJobs-w.given)
	}
	return n - w.held
}

// free returns how many more jobs can begin now.
func (m *Machine) free() (n int) {
	if m.current.PerJob {
		n, _ = m.vacancies()
		return n
	}
	for _, w := range m.workers {
		n += m.room(w)
	}
	return n
}

// expected returns how many more jobs can begin when the workers that are being replaced, started or pinged, or
// that end their last jobs after a cancel, are available. Slots that are asleep count only if withAsleep is set.
func (m *Machine) expected(withAsleep bool) int {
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
	// Workers that are held for callers count, because the callers may not need them.
	limit := m.current.Queue + min(m.free(), m.queue.Held()) + m.expected(true)
	if in.Event == Submitted || in.Event == Joined || in.Event == Updated {
		if m.queue.RefuseOwner(in.Job) {
			m.rejectQueued(in.Job, OverShare)
		} else if m.queue.Refuse(in.Job, limit) {
			m.rejectQueued(in.Job, Refused)
		}
	}
	for id, ok := m.queue.Trim(limit + m.surplus); ok; id, ok = m.queue.Trim(limit + m.surplus) {
		m.rejectQueued(id, Refused)
	}
	m.surplus = min(m.surplus, max(0, m.queue.Waiting()-m.current.Queue))
}

// rejectQueued ends a job or caller that the queue refused. A backlog, which stands for many jobs, stays in the queue,
// and is told how many of them still count.
func (m *Machine) rejectQueued(id uint64, why Reason) {
	if m.queue.Has(id) {
		m.order(Order{Action: Tell, Job: id, Reason: why})
	} else {
		m.end(id, why)
	}
}

// flush ends all waiting jobs.
func (m *Machine) flush(why Reason) {
	for _, id := range m.queue.Clear() {
		m.end(id, why)
	}
}
