package scheduler

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A job that waits for work of its own pool lends its seat to that work; see package lend. The loan gets a worker that
// the queue leaves free, or else a further worker. Further workers serve only loans, so the queue cannot fill them with
// more jobs that wait.
//
// A seat is the right to run one job, so a job has one to lend. Thus a tree of calls is done depth first, and no more
// jobs compute than the rules allow. If all trees grew until the limit, none could end. So the second half of the
// further workers is only for loans that are deeper than all others, which lets one tree grow, and for urgent loans,
// which come one at a time.
const (
	// startDelay is how long a loan waits before a further worker starts for it. Another node may have a free one.
	startDelay = 10 * time.Millisecond
	// loanHold is how long a worker is held for the job of a loan.
	loanHold = 2 * time.Second
	// streamTurn is how long a stream keeps the seat of its lender, who may make other calls before it reads on.
	streamTurn = 100 * time.Millisecond
	// Limit (pools): Idle time of a further worker: {}. It is stopped.
	furtherIdle = 10 * time.Second
	// furtherPause is how long no further worker starts after one has failed to.
	furtherPause = 5 * time.Second
)

// A Loan asks for a worker for the job of [Input].Caller.
type Loan struct {
	Lender   uint64 // The job whose seat it takes.
	Job      uint64 // The caller's job if that has arrived, or 0.
	IsStream bool
	IsUrgent bool // It is granted even if the lender's seat is in use.
}

// A loan is a Loan whose job has not begun.
type loan struct {
	Loan
	id      uint64
	caller  identity.UUID
	depth   int         // One more than that of its lender. An urgent loan is the deepest, so that only its tree grows.
	startAt time.Time   // From when a worker may start for it.
	until   time.Time   // When its hold ends; zero until it is granted.
	worker  *worker     // The one that is held. With PerJob, it stays nil.
	gen     *generation // The one that has granted it.
}

func (l *loan) isGranted() bool { return !l.until.IsZero() }

// lending is the state of all loans.
type lending struct {
	loans       []*loan // The oldest first.
	isMoving    bool    // A loan is granted, or will be without the end of any job.
	pausedUntil time.Time
}

// An Obstacle is why a pool cannot grant an urgent loan.
type Obstacle int

// The obstacles.
const (
	NoObstacle  Obstacle = iota
	AtLimit              // It has [Rules].Further further workers.
	CannotStart          // A further worker has just failed to start.
)

// Room reports, for deadlock detection, whether the pool is full, and what would keep it from providing an extra worker
// to break a deadlock.
//
// Full means that no job can start until another ends: no loan is under way, and either no worker is free or expected,
// or jobs wait under a limit per owner. A loan provides a worker, if need be a further (extra) one, for work that a
// running job waits for.
func (m *Machine) Room() (isFull bool, o Obstacle) {
	// Policy.Workers is the limit per owner. Len counts all jobs and callers in the queue. Held counts the workers that
	// are reserved for callers, whose jobs are about to start.
	isLimited := m.current.Policy.Workers > 0 && m.queue.Len() > 0 && m.queue.Held() == 0
	// A cordoned pool gives no free worker to the work that its jobs wait for, so that needs a loan.
	isLimited = isLimited || m.IsCordoned() && m.Stats().Running > 0
	// Slots that the idle timeout emptied count as expected, because they can wake up.
	isFull = !m.lending.isMoving && (isLimited || m.freeForQueue()+m.expectedPlaces(true) == 0)
	switch s := m.countLoanCapacity(); {
	case s.spare > 0 || m.furtherWithRoom() != nil || s.stopping > 0: // There is room, or will be when a worker has exited.
		return isFull, NoObstacle
	// Starts are paused because a further worker has just failed to start.
	case m.now.Before(m.lending.pausedUntil):
		return isFull, CannotStart
	case s.workers >= m.current.Further:
		return isFull, AtLimit
	}
	return isFull, NoObstacle
}

// freeForQueue returns how many more jobs of the queue can begin now.
func (m *Machine) freeForQueue() int { return m.leftForQueue(m.freePlaces()) }

// leftForQueue returns how many of n free places the queue may fill. A job in a further worker runs in the place of its
// lender, the job that waits for it. If the lender has ended, that place looks free but is still in use, so it is
// subtracted.
//
// A further worker is an extra one, beyond the pool's size.
func (m *Machine) leftForQueue(n int) int {
	for _, w := range m.workers {
		if n == 0 || !w.gen.isExtra {
			continue
		}
		for _, j := range w.jobs {
			if n > 0 && !m.isRunning(j.lender) {
				n--
			}
		}
	}
	return n
}

// isRunning reports whether the job id has a worker.
func (m *Machine) isRunning(id uint64) bool {
	return slices.ContainsFunc(m.workers, func(w *worker) bool { return w.find(id) >= 0 })
}

// borrow records a request for a loan: a worker for work that a running job, the lender, waits for. The loan is one
// level deeper than its lender. An urgent loan, which breaks a deadlock, is deeper than all jobs, so that only its tree
// of calls may grow.
func (m *Machine) borrow(in Input) {
	// No worker starts for the loan before startAt, because another node may have a free one.
	l := &loan{Loan: *in.Loan, id: in.Job, caller: in.Caller.ID, depth: 1, startAt: m.now.Add(startDelay)}
	for _, w := range m.workers {
		for _, j := range w.jobs {
			if j.id == l.Lender || l.IsUrgent {
				l.depth = max(l.depth, j.depth+1)
			}
		}
	}
	m.lending.loans = append(m.lending.loans, l)
}

// noteForLoans updates the pending loans that an event concerns. Submitted links a loan to the job that its caller
// sent, Confirmed names the caller that will send the job, and Canceled withdraws the loan. A loan is a request for a
// worker for work that a running job waits for.
func (m *Machine) noteForLoans(in Input) {
	m.lending.loans = slices.DeleteFunc(m.lending.loans, func(l *loan) bool {
		switch {
		case in.Event == Submitted && in.Caller.ID == l.caller:
			l.Job = in.Job
		case in.Event == Confirmed && in.Job == l.id:
			l.caller = in.Caller.ID
		case in.Event == Canceled && in.Job == l.id:
			m.endLoan(l, JobCanceled)
			return true
		}
		return false
	})
}

// endLoan releases the worker that is reserved for the loan l, if any, and reports the end of the request for a worker
// that l stands for. The caller removes l from the list of loans.
func (m *Machine) endLoan(l *loan, why Reason) {
	if l.worker != nil {
		l.worker.reservedPlaces--
	}
	m.end(l.id, why)
}

// serveLoans finds workers for the work that running jobs wait for. Each request for such a worker is a loan.
// serveLoans first ends the loans that are over, and offers the freed workers to the queue. It then reserves (grants)
// workers for the others, oldest first, and starts the jobs that their callers have already sent. isMoving tells
// deadlock detection that some loan has a worker or can expect one.
//
// settleLoan both ends loans and starts their jobs, so it runs twice.
func (m *Machine) serveLoans() {
	m.lending.isMoving = false
	if len(m.lending.loans) == 0 {
		return
	}
	m.lending.loans = slices.DeleteFunc(m.lending.loans, m.settleLoan)
	m.dispatch()
	s := m.countLoanCapacity()
	for _, l := range m.lending.loans {
		if l.isGranted() || m.provideWorker(l, &s) {
			m.lending.isMoving = true
		}
	}
	m.lending.loans = slices.DeleteFunc(m.lending.loans, m.settleLoan)
}

// settleLoan ends the loan l if nothing is left to wait for, and reports whether it did. The loan is done if its job
// got a worker in the ordinary way, or can now move from the queue to the reserved worker. It is returned unused if the
// reservation expired, the pool was reloaded, or the worker takes no more jobs.
//
// A loan reserves a worker for work that a running job waits for. l.Job is 0 until that work arrives.
func (m *Machine) settleLoan(l *loan) bool {
	isQueued := m.queue.Has(l.Job)
	switch {
	case m.closed:
		m.endLoan(l, PoolClosed)
	case l.Job != 0 && !isQueued && m.isRunning(l.Job):
		m.endLoan(l, Done)
	case m.isPast(l.until), l.isGranted() && l.gen != m.current, l.worker != nil && !l.worker.takesJobs():
		m.endLoan(l, Returned)
	// Withdraw takes the job out of the queue. It fails while the queue has offered the job's caller a worker and
	// awaits the confirmation, because that worker would stay reserved.
	case l.isGranted() && isQueued && m.queue.Withdraw(l.Job):
		m.beginLoan(l)
		m.endLoan(l, Done)
	default:
		return false
	}
	return true
}

// beginLoan starts the job for which l reserved a worker. The job runs in place of its lender, the running job that
// waits for it, which normally lends to one job at a time. A stream counts as that one job only for streamTurn, because
// the lender may make other calls before it reads on.
func (m *Machine) beginLoan(l *loan) {
	w := l.worker
	// With PerJob, each job has its own process, so no worker was reserved.
	if w == nil {
		w = m.startFurther(l.Job)
	} else {
		m.assign(w, l.Job)
		m.order(Order{Action: Run, Worker: w.id, Job: l.Job})
	}
	// The job was just appended. Its depth is how deeply it is nested in calls that wait for each other.
	j := &w.jobs[len(w.jobs)-1]
	j.lender, j.depth = l.Lender, l.depth
	if l.IsStream {
		j.turnEnd = m.now.Add(streamTurn)
	}
}

// A loanCapacity says what is left for loans.
type loanCapacity struct {
	spare    int             // Room in ordinary workers that the queue does not need.
	workers  int             // Further workers that live, or are promised.
	stopping int             // Those of them that end.
	coming   int             // Room in those that start, or answer a ping.
	lenders  map[uint64]bool // The jobs whose seat is in use.
	deepest  int             // The greatest depth of the loans that use these seats.
}

// use records that a loan of that depth has the seat of lender.
func (s *loanCapacity) use(lender uint64, depth int) {
	s.lenders[lender] = true
	s.deepest = max(s.deepest, depth)
}

// countLoanCapacity counts what loans use now, and the room that is left for others. A loan runs work in place of its
// lender, the job that waits for that work. It uses a spare ordinary worker or a further (extra) one.
//
// A lender normally has one loan at a time, which s.use records, along with how deeply the call is nested. A stream
// stops counting at turnEnd, so that its lender can make other calls. A loan in an ordinary worker adds no load beyond
// the pool's size, so it counts (takesSeat) only if the pool limits the workers per owner. A pool that starts a process
// for each job (PerJob) has no spare workers, and a granted loan counts as the process that it will start.
func (m *Machine) countLoanCapacity() loanCapacity {
	s := loanCapacity{lenders: map[uint64]bool{}}
	// Policy.Workers is the limit per owner, or 0. Under a limit, free workers are kept for the other owners, unless
	// the pool allows no further workers, so that loans have nowhere else to run.
	if g := m.current; !g.PerJob && (g.Policy.Workers == 0 || g.Further == 0) {
		// Workers that are reserved for callers who have yet to send their jobs are not spare.
		s.spare = m.freePlaces() - m.queue.Held()
	}
	for _, w := range m.workers {
		for _, j := range w.jobs {
			if j.lender != 0 && m.takesSeat(w) && !m.isPast(j.turnEnd) {
				s.use(j.lender, j.depth)
			}
		}
		if !w.gen.isExtra {
			continue
		}
		s.workers++
		// The worker was told to stop, or has exited and left processes behind.
		if w.state >= stopping {
			s.stopping++
		} else if len(w.jobs) == 0 && !w.takesJobs() {
			// The worker is starting or answering a ping, so its room is available soon.
			s.coming += w.gen.Concurrency
		}
	}
	for _, l := range m.lending.loans {
		if l.isGranted() && l.worker == nil {
			s.workers++
		}
		if l.isGranted() && m.takesSeat(l.worker) {
			s.use(l.Lender, l.depth)
		}
	}
	return s
}

// takesSeat reports whether a loan that runs in w uses up the one seat, or right to run, that its lender can lend. That
// holds for a further worker, and for nil, which is one yet to start. A spare ordinary worker adds no load beyond the
// pool's size, so it counts only if owners have a limit.
func (m *Machine) takesSeat(w *worker) bool {
	return w == nil || w.gen.isExtra || m.current.Policy.Workers > 0
}

// provideWorker finds a worker for the loan l, which is a request to run work in place of the job that waits for it,
// the lender. It deducts the worker from s, and returns false if l must wait for a job to end. In order, it tries a
// spare ordinary worker, an extra (further) worker with room, one that is starting, and a new one. If none may start, a
// stopping worker still promises room.
//
// Unless the loan breaks a deadlock (IsUrgent), each lender gets one further worker at a time, and the second half of
// them is only for the most deeply nested call. Otherwise all trees of calls could grow to the limit, and none could
// finish.
func (m *Machine) provideWorker(l *loan, s *loanCapacity) bool {
	g := m.current
	// If each owner may use only so many workers (Policy.Workers), spare workers are also limited to one loan for each
	// lender. s.lenders has the jobs that already have a loan, and s.use adds to it.
	mayUseSpare := g.Policy.Workers == 0 || l.IsUrgent || !s.lenders[l.Lender]
	if s.spare > 0 && mayUseSpare {
		s.spare--
		m.grant(l, m.pickWorker())
		// A spare worker adds no load beyond the pool's size, so it counts as the lender's one loan only if owners have
		// a limit.
		if m.takesSeat(l.worker) {
			s.use(l.Lender, l.depth)
		}
		return true
	}
	mayGrow := 2*len(s.lenders) < g.Further*g.Concurrency || l.depth > s.deepest
	if !l.IsUrgent && (!mayGrow || s.lenders[l.Lender]) {
		return false
	}
	switch w := m.furtherWithRoom(); {
	case w != nil:
		m.grant(l, w)
	case s.coming > 0:
		s.coming--
	// The limit is reached, or starts are paused after a failed one.
	case s.workers >= g.Further || m.now.Before(m.lending.pausedUntil):
		return s.stopping > 0
	case m.isPast(l.startAt): // Until then no worker starts, because another node may have a free one.
		s.workers++
		if g.PerJob {
			// The process starts only with its job, so there is no worker to reserve.
			m.grant(l, nil)
		} else {
			// With 0, the new worker is not tied to a job. This loan will take one of its places.
			s.coming += g.Concurrency - 1
			m.startFurther(0)
		}
	}
	s.use(l.Lender, l.depth)
	return true
}

// grant reserves w for l, a request for a worker for work that a running job waits for. It tells the caller to send
// that work, and the reservation lasts for loanHold. With PerJob, w is nil, because the process starts only with its
// job.
func (m *Machine) grant(l *loan, w *worker) {
	l.worker, l.until = w, m.now.Add(loanHold)
	// l remembers the pool's current settings, because a reload voids the reservation.
	l.gen = m.current
	if w != nil {
		w.reservedPlaces++
	}
	m.order(Order{Action: Invite, Job: l.id})
}

// furtherWithRoom returns the oldest further worker that has room, or nil. Further workers are extra ones for work that
// running jobs wait for. Preferring the oldest lets the others become idle and stop.
func (m *Machine) furtherWithRoom() *worker {
	for _, w := range m.workers {
		if w.gen.isExtra && m.roomForLoans(w) > 0 {
			return w
		}
	}
	return nil
}

// startFurther starts an extra worker for work that running jobs wait for, under the first free slot number above the
// ordinary ones. The worker gets its own copy of the pool's settings, with an idle timeout of at most furtherIdle. If
// id is not 0, the worker exists only for that job.
func (m *Machine) startFurther(id uint64) *worker {
	g := &generation{Rules: m.current.Rules, slots: make([]slot, 1), isExtra: true, firstSlot: m.current.Workers}
	g.IdleTimeout = min(cmp.Or(g.IdleTimeout, furtherIdle), furtherIdle)
	for slices.ContainsFunc(m.workers, func(w *worker) bool { return w.gen.firstSlot+w.slot == g.firstSlot }) {
		g.firstSlot++
	}
	// The 0 is the index of the only slot in g.
	m.start(g, 0, id)
	return m.workers[len(m.workers)-1]
}

// wakeForLoans calls consider with each time at which a pending loan (a request for a worker for a nested call) may
// advance: when the pause after a failed start ends, a worker may start for a loan, a reservation expires, or a stream
// gives its borrowed place back. consider must ignore zero times.
func (m *Machine) wakeForLoans(consider func(time.Time)) {
	if len(m.lending.loans) == 0 {
		return
	}
	consider(m.lending.pausedUntil)
	for _, l := range m.lending.loans {
		consider(l.startAt)
		consider(l.until)
	}
	for _, w := range m.workers {
		for _, j := range w.jobs {
			consider(j.turnEnd)
		}
	}
}
