package pool

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/spread"
)

// A machine makes all decisions of a pool: which worker does which job, which worker is
// stopped, and when a new one starts. It is pure: it has no goroutine, clock, lock or
// I/O. It takes events with their time and returns orders, which [Pool] carries out in
// order.
//
// What always holds:
//
//  1. Every job ends exactly once: by an end order with its reason.
//  2. A worker has one job at a time, and none before it is ready.
//  3. A worker that was ordered to stop gets no more jobs, and only its end counts.
//  4. A job whose worker died is never given to another one.
//  5. At most rules.workers can take jobs, and at most rules.dying more are ending.
type machine struct {
	rules   rules
	members []*member
	// queue has the jobs that wait, here or at their callers. Between steps it holds at most rules.queue of
	// them, plus one for each worker that is held for a caller.
	queue  spread.Queue
	last   uint64 // The id of the latest member.
	closed bool

	failures    int       // How many workers without a job have failed since one has done a job.
	lastFailure time.Time // When the latest of them failed.
	pause       time.Time // No worker starts before this time.
	down        bool      // No worker can start, so jobs fail at once.

	orders []order // The orders of this step.
}

// rules are the settings of a machine. A field may be zero only if its comment says what zero means.
type rules struct {
	workers int           // How many workers can take jobs.
	dying   int           // How many more may be ending.
	queue   int           // How many jobs may wait; 0: none.
	jobs    int           // How many jobs a worker does before it is replaced; 0: any number.
	memory  int64         // How many bytes a worker may use after a job; 0: any number.
	keep    time.Duration // How long a canceled worker may take to answer, and stay; 0: it never stays.
	once    bool          // Each worker starts for one job, and ends with it.
}

const (
	firstPause  = 100 * time.Millisecond // The pause after the second failure in a row.
	maxPause    = 30 * time.Second
	stableAge   = time.Minute // A worker that fails after this age begins a new count of failures.
	retryPause  = time.Second // Between attempts to start a program without a protocol. They cost little.
	maxFailures = 3           // After this many failures in a row, jobs do not wait for a worker.
)

// A phase is the state of a member.
type phase int

const (
	starting phase = iota
	idle
	busy
	asked  // Its job is canceled, and it has time to answer.
	ending // It was ordered to stop.
)

// A member is a worker as the machine sees it.
type member struct {
	id    uint64
	phase phase
	job   uint64 // Its job, or the one that it had when it was ordered to stop; 0: none.
	why   reason // How that job ends when the member is gone.
	done  int    // How many jobs it has done.
	born  time.Time
	began time.Time // When it got its job.
	asked time.Time // When it entered the phase asked.
}

// An event is what happened.
type event int

const (
	tick      event = iota // Time has passed.
	submitted              // There is a new job.
	joined                 // A caller joins the queue. The machine treats it as a job.
	confirmed              // A caller that was called confirms that it sends its job.
	canceled               // The job was canceled, or the caller has left the queue.
	killed                 // Like canceled, but its processes get no time to end. It may follow canceled.
	ready                  // The worker can take jobs.
	unstarted              // The program for a job could not be started, and is gone.
	answered               // The worker has reported the end of the job.
	broken                 // The worker has broken the protocol, or has closed it.
	gone                   // The worker has ended, with all that it has started.
	closing                // The pool closes.
)

// An input is an event, with the worker and job that it is about.
type input struct {
	event       event
	worker, job uint64
	caller      spread.Caller // Of a job.
	ask         spread.Ask    // Of a caller that has joined.
	memory      int64         // Of a worker that has answered.
	retire      bool          // The worker has answered, but cannot do more jobs.
}

// An act is the kind of an order.
type act int

const (
	start act = iota // Start a worker; if there is a job, only for that job.
	run              // Give the worker the job.
	ask              // Send the worker the cancel of its job, and let it answer.
	stop             // End the worker; if there is a job, it was canceled.
	end              // Return from the job's call. For a waiting caller, done means that its job has come.
	call             // Invite the waiting caller to send its job.
	kill             // Skip the remaining steps of the ladder when the worker is stopped.
)

// A reason is how a job ended.
type reason int

const (
	died        reason = iota // Its worker has ended by itself.
	done                      // Its worker has reported the end.
	jobCanceled               // It was canceled.
	refused                   // Too many jobs wait.
	overShare                 // Too many jobs of its owner wait.
	noWorker                  // No worker can start.
	poolClosed                // The pool is closed.
)

// An order is an act, with the worker and job that it is about.
type order struct {
	act         act
	worker, job uint64
	why         reason // For end.
}

// step handles an event and returns the orders that follow. They are valid until the next
// step.
func (m *machine) step(now time.Time, in input) []order {
	m.orders = m.orders[:0]
	w := m.member(in.worker)
	switch in.event {
	case tick:
	case submitted, joined:
		m.submit(now, in)
	case confirmed:
		if m.queue.Confirm(in.job) {
			m.end(in.job, done)
		}
	case canceled:
		m.cancel(now, in.job)
	case killed:
		m.kill(in.job)
	case unstarted:
		if w != nil {
			m.refuse(now, w)
		}
	case ready:
		if w != nil && w.phase == starting {
			w.phase, m.down = idle, false
		}
	case answered:
		if w != nil && w.job == in.job && (w.phase == busy || w.phase == asked) {
			m.answer(now, w, in.retire || m.rules.memory > 0 && in.memory > m.rules.memory)
		}
	case broken:
		if w != nil && w.phase != ending {
			m.stop(w, m.fail(now, w))
		}
	case gone:
		if w != nil {
			m.remove(now, w)
		}
	case closing:
		m.close()
	}
	m.expire(now)
	m.dispatch(now)
	spare := min(m.free(), m.queue.Held()) // These workers are held for callers, who may not need them.
	limit := m.rules.queue + spare
	// The limits are checked after dispatch, so a job that got a worker at once is never refused.
	if in.event == submitted || in.event == joined {
		if m.queue.RefuseOwner(in.job) {
			m.end(in.job, overShare)
		} else if m.queue.Refuse(in.job, limit) {
			m.end(in.job, refused)
		}
	}
	for id, ok := m.queue.Trim(limit); ok; id, ok = m.queue.Trim(limit) {
		m.end(id, refused)
	}
	return m.orders
}

// wake returns when a tick is due, or the zero time.
func (m *machine) wake() (at time.Time) {
	earlier := func(t time.Time) {
		if at.IsZero() || t.Before(at) {
			at = t
		}
	}
	for _, w := range m.members {
		if w.phase == asked {
			earlier(w.asked.Add(m.rules.keep))
		}
	}
	if !m.pause.IsZero() {
		earlier(m.pause)
	}
	if held := m.queue.Wake(); !held.IsZero() {
		earlier(held)
	}
	return at
}

// submit adds a job or a waiting caller to the queue, or ends it if the pool is closed or down.
func (m *machine) submit(now time.Time, in input) {
	switch {
	case m.closed:
		m.end(in.job, poolClosed)
	case m.down:
		m.end(in.job, noWorker)
	case in.event == joined:
		m.queue.Join(now, in.job, in.caller, in.ask)
	default:
		if line := m.queue.Add(now, in.job, in.caller); line != 0 {
			m.end(line, done)
		}
	}
}

// cancel ends a waiting job at once. If the job runs, its worker is stopped, or asked
// first if rules.keep is set.
func (m *machine) cancel(now time.Time, job uint64) {
	if m.queue.Remove(job) {
		m.end(job, jobCanceled)
		return
	}
	for _, w := range m.members {
		switch {
		case w.job != job || w.phase == asked:
		case w.phase == ending:
			w.why = jobCanceled
		case m.rules.keep > 0:
			w.phase, w.asked = asked, now
			m.order(order{act: ask, worker: w.id, job: job})
		default:
			m.stop(w, jobCanceled)
		}
	}
}

// kill is like cancel, but the job's worker is killed without the ladder.
func (m *machine) kill(job uint64) {
	if m.queue.Remove(job) {
		m.end(job, jobCanceled)
	}
	for _, w := range m.members {
		if w.job != job {
			continue
		}
		m.order(order{act: kill, worker: w.id})
		if w.phase != ending {
			m.stop(w, jobCanceled)
		}
		w.why = jobCanceled
	}
}

// refuse removes w, whose program could not be started, and refuses its job. After maxFailures in a row,
// all jobs are refused for retryPause.
func (m *machine) refuse(now time.Time, w *member) {
	if w.phase != ending {
		w.phase, w.why = ending, noWorker
		if m.failures++; m.failures >= maxFailures {
			m.down, m.pause = true, now.Add(retryPause)
			m.flush(noWorker)
		}
	}
	m.remove(now, w)
}

// answer ends the job of w. Then w can take the next one, or is replaced.
func (m *machine) answer(now time.Time, w *member, retire bool) {
	if w.phase == asked {
		m.end(w.job, jobCanceled)
	} else {
		m.queue.Took(now.Sub(w.began))
		m.end(w.job, done)
	}
	m.failures, m.pause = 0, time.Time{}
	w.phase, w.job = idle, 0
	w.done++
	if retire || m.rules.jobs > 0 && w.done >= m.rules.jobs {
		m.stop(w, died)
	}
}

// stop orders w to stop. When w is gone, its job ends with why.
func (m *machine) stop(w *member, why reason) {
	o := order{act: stop, worker: w.id}
	if why != died {
		o.job = w.job
	}
	w.phase, w.why = ending, why
	m.order(o)
}

// fail records that w has failed, and returns how its job ends. After the second failure in a row of workers
// without a job, no worker starts for a while, which doubles each time. Failures of workers that were started
// before the last failure do not count again.
func (m *machine) fail(now time.Time, w *member) reason {
	switch {
	case w.phase == asked: // It has ended instead of answering.
		return jobCanceled
	case m.rules.once: // A program without a protocol completes its job by exiting.
		m.queue.Took(now.Sub(w.began))
		m.failures = 0
		return done
	case w.phase == busy: // The job may be to blame. No pause is needed: without a job, this cannot repeat.
		return died
	case w.born.Before(m.lastFailure) && m.failures > 0:
		return died
	case now.Sub(w.born) > stableAge:
		m.failures = 0
	}
	m.failures++
	m.lastFailure = now
	if m.failures > 1 {
		m.pause = now.Add(min(maxPause, firstPause<<min(m.failures-2, 16)))
	}
	of := m.count()
	if w.phase == starting && m.failures >= maxFailures && of[idle]+of[busy]+of[asked] == 0 {
		m.down = true
		m.flush(noWorker)
	}
	return died
}

// remove removes w, which has ended, and ends its job.
func (m *machine) remove(now time.Time, w *member) {
	if w.phase != ending {
		w.why = m.fail(now, w)
	}
	m.members = slices.DeleteFunc(m.members, func(o *member) bool { return o == w })
	if w.job != 0 {
		m.end(w.job, w.why)
	}
}

// close ends all waiting jobs and stops all workers.
func (m *machine) close() {
	m.closed = true
	m.flush(poolClosed)
	for _, w := range m.members {
		if w.phase != ending {
			m.stop(w, poolClosed)
		}
	}
}

// flush ends all waiting jobs.
func (m *machine) flush(why reason) {
	for _, job := range m.queue.Clear() {
		m.end(job, why)
	}
}

// expire stops workers that were asked and have not answered in time, and ends a pause that is over.
func (m *machine) expire(now time.Time) {
	for _, w := range m.members {
		if w.phase == asked && !now.Before(w.asked.Add(m.rules.keep)) {
			m.stop(w, jobCanceled)
		}
	}
	if !m.pause.IsZero() && !now.Before(m.pause) {
		m.pause = time.Time{}
		m.down = m.down && !m.rules.once // The next job shows whether the program starts.
	}
}

// dispatch gives jobs to free workers, calls waiting callers, and starts workers that are missing. After a
// failure it starts workers one at a time, each when the previous one is ready.
func (m *machine) dispatch(now time.Time) {
	for {
		job, isCall, ok := m.queue.Next(now, m.free(), min(m.rules.workers, m.rules.queue))
		switch {
		case !ok:
			for !m.rules.once && m.room() > 0 && (m.failures == 0 || m.count()[starting] == 0) {
				m.start(now, 0)
			}
			return
		case isCall:
			m.order(order{act: call, job: job})
		case m.rules.once:
			m.start(now, job)
		default:
			w := m.members[slices.IndexFunc(m.members, func(w *member) bool { return w.phase == idle })]
			w.phase, w.job, w.began = busy, job, now
			m.order(order{act: run, worker: w.id, job: job})
		}
	}
}

// free returns how many workers can take a job now.
func (m *machine) free() int {
	if m.rules.once {
		return m.room()
	}
	return m.count()[idle]
}

// room returns how many workers may start now.
func (m *machine) room() int {
	if m.closed || !m.pause.IsZero() {
		return 0
	}
	useful := len(m.members) - m.count()[ending]
	return max(0, min(m.rules.workers-useful, m.rules.workers+m.rules.dying-len(m.members)))
}

// start orders the start of a worker. If job is not 0, the worker exists only for that job.
func (m *machine) start(now time.Time, job uint64) {
	m.last++
	w := &member{id: m.last, born: now}
	if job != 0 {
		w.phase, w.job, w.began = busy, job, now
	}
	m.members = append(m.members, w)
	m.order(order{act: start, worker: w.id, job: job})
}

func (m *machine) order(o order) { m.orders = append(m.orders, o) }

// end orders that job ends with the reason why.
func (m *machine) end(job uint64, why reason) {
	m.queue.Ended(job)
	m.order(order{act: end, job: job, why: why})
}

// member returns the worker with that id, or nil if it is gone.
func (m *machine) member(id uint64) *member {
	for _, w := range m.members {
		if w.id == id {
			return w
		}
	}
	return nil
}

// count returns how many members are in each phase.
func (m *machine) count() (of [ending + 1]int) {
	for _, w := range m.members {
		of[w.phase]++
	}
	return of
}
