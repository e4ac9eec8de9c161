package scheduler

import (
	"cmp"
	"slices"
	"time"
)

const (
	firstPause  = 100 * time.Millisecond // The pause after the second failure in a row.
	maxPause    = 30 * time.Second
	stableAge   = time.Minute // A worker that fails after this age begins a new count of failures.
	retryPause  = time.Second // The pause between attempts to start a program without a protocol. They cost little.
	maxFailures = 3           // After this many failed starts in a row, jobs do not wait for a worker.
)

// A generation is a set of rules, with the state of its slots. Each reload begins a new one.
type generation struct {
	Rules
	// slots has Workers entries. With PerJob, Workers may be huge, so entries are added as they are needed.
	slots []slot
	live  int // How many workers it has.

	isExtra   bool // It stands for one worker beyond the limit, for work that running jobs wait for.
	firstSlot int  // The number by which its first slot is known outside the machine.

	backoff         backoff   // It counts the failures that have left no slot able to start, and delays all slots.
	failedAt        time.Time // When backoff last counted a failure.
	down            bool      // No worker can start, so jobs fail at once.
	storageFailures int       // How many jobs in a row could not store their files.

	successes uint64 // How many jobs have succeeded.
	suspects  int    // How many slots are suspect.

	usualErrors usualErrors // See damage.go.
}

// A slot holds one worker at a time. Its state outlives the worker, because a fault may lie in the slot's device.
type slot struct {
	occupied    bool    // A worker of this generation has it.
	asleep      bool    // No worker starts until a job needs one.
	startFailed bool    // Its latest worker did not become ready.
	backoff     backoff // It counts the workers that have failed without a job.
	turn        uint64  // When it was last freed, by Machine.turn.
	health
}

// A backoff delays starts after failures.
type backoff struct {
	failures int       // How many failures there were in a row.
	until    time.Time // No worker starts before this time.
}

// add counts a failure. From the second one on, it sets a pause that doubles each time.
func (b *backoff) add(now time.Time) {
	if b.failures++; b.failures > 1 {
		b.until = now.Add(pause(b.failures - 2))
	}
}

// pause returns firstPause doubled n times, and at most maxPause.
func pause(n int) time.Duration { return min(maxPause, firstPause<<min(n, 16)) }

// start orders the start of a worker in a vacant slot of the generation g, which is one version of the pool's rules. If
// id is not 0, the worker exists only for that job.
func (m *Machine) start(g *generation, slot int, id uint64) {
	m.lastID++
	w := &worker{id: m.lastID, gen: g, slot: slot, born: m.now}
	// A process for one job does not report that it is ready, so it gets the job at once.
	if id != 0 {
		w.state = ready
		m.assign(w, id)
	}
	g.slots[slot].occupied = true
	g.live++
	m.workers = append(m.workers, w)
	// Trial tells the pool to use the rules of a pending reload. An extra worker also has a generation of its own, but that
	// is a copy of the current rules. slot is an index into g.slots, and the pool numbers these from firstSlot.
	m.order(Order{Action: Start, Worker: w.id, Job: id, Slot: g.firstSlot + slot, Trial: g != m.current && !g.isExtra})
}

// markReady records that w is ready for jobs. That shows that workers can start, so the pool's backoff ends. If w is
// the first worker of a pending reload, the new rules are committed.
func (m *Machine) markReady(w *worker, in Input) {
	g := w.gen
	w.state = ready
	// The event says whether w can be kept after a cancel, and whether it answers pings.
	w.keepable = in.Keepable
	w.pingable = in.Pingable
	w.lastUsedAt = m.now
	w.lastHeardAt = m.now
	// turn is a counter that orders the workers by their latest use.
	w.turn = m.nextTurn()
	g.slots[w.slot].startFailed = false
	g.down = false
	g.backoff = backoff{}
	// Slots whose jobs keep failing are avoided only while another slot can take their jobs, which this one now can.
	m.updateSuspects(g)
	if m.trial != nil && g == m.trial.generation {
		m.commitReload()
	}
}

// resetStartBackoff records that the worker of a slot has ended a job, so that earlier failed starts are forgotten.
func (g *generation) resetStartBackoff(slot int) {
	g.slots[slot].backoff = backoff{}
	// A process for one job never reports that it is ready, so only the end of its job resets the pool's count.
	if g.PerJob {
		g.backoff.failures = 0
	}
}

// recordFailure records that w has died, is broken or is unresponsive.
//
// Repeated failures without a job delay the next start in the slot; the backoff begins anew if the worker had lived for
// stableAge. If starts fail in every slot, the whole pool backs off, and after maxFailures such rounds it is down and
// refuses its waiting jobs.
func (m *Machine) recordFailure(w *worker) {
	if len(w.jobs) > 0 {
		// A job may be to blame. The failure is charged to the first one that was not canceled. No pause is needed,
		// because this cannot repeat without another job.
		if i := slices.IndexFunc(w.jobs, func(j job) bool { return !j.canceled }); i >= 0 {
			m.recordOutcome(w, Failure, w.jobs[i])
		}
		return
	}
	g, s := w.gen, &w.gen.slots[w.slot]
	// The pool starts extra workers for work that its running jobs wait for. If one fails before its first
	// job, no other is started for a while.
	if g.isExtra && w.jobsGiven == 0 {
		m.lending.pausedUntil = m.now.Add(furtherPause)
	}
	if w.state == ready && m.now.Sub(w.born) > stableAge {
		s.backoff.failures = 0
	}
	s.backoff.add(m.now)
	if w.state != starting {
		return
	}
	s.startFailed = true
	// Slots whose jobs keep failing are avoided only while another slot can take their jobs, which this one no longer
	// can.
	m.updateSuspects(g)
	// Workers that started together count as one failure.
	if g.cannotStart() && (g.backoff.failures == 0 || !w.born.Before(g.failedAt)) {
		g.backoff.add(m.now)
		g.failedAt = m.now
		// g is the version of the pool's rules under which w started. Only the current one may take the pool down.
		if g.backoff.failures >= maxFailures && g == m.current {
			g.down = true
			m.endAllWaiting(NoWorker)
		}
	}
}

// cannotStart reports whether the latest start has failed in every slot.
func (g *generation) cannotStart() bool {
	return len(g.slots) > 0 && !slices.ContainsFunc(g.slots, func(s slot) bool { return !s.startFailed })
}

// isStuck reports whether no slot can get a worker. In each one, the latest start has failed, or processes that the
// kernel has not ended yet are in the way.
func (m *Machine) isStuck() bool {
	g := m.current
	for i := range g.slots {
		blocks := func(w *worker) bool { return w.state == lingering && conflicts(g, i, w.gen, w.slot) }
		if !g.slots[i].startFailed && !slices.ContainsFunc(m.workers, blocks) {
			return false
		}
	}
	// Without slots, the pool is not configured yet, or allocates them on demand.
	return len(g.slots) > 0
}

// refuse removes w, whose program could not be started for its job, and refuses the job. After maxFailures in a
// row, all jobs are refused for retryPause.
func (m *Machine) refuse(w *worker) {
	// If w was already ordered to stop, the failed start does not count.
	if w.state < stopping {
		g := w.gen
		w.state, w.reason = stopping, NoWorker
		// A failure under other rules than the current ones must not take the pool down.
		if g.backoff.failures++; g.backoff.failures >= maxFailures && g == m.current {
			g.down, g.backoff.until = true, m.now.Add(retryPause)
			m.endAllWaiting(NoWorker)
		}
	}
	// Handle it as an exit without surviving processes, which ends the job with w.reason.
	m.exit(w, Input{})
}

// endStartPause lets a pool with PerJob take jobs again after retryPause. The next job shows whether its program
// starts.
func (m *Machine) endStartPause() {
	if g := m.current; g.PerJob && m.isPast(g.backoff.until) {
		g.down, g.backoff.until = false, time.Time{}
	}
}

// mayStart reports whether a worker of the current generation may start in slot i now. A generation is one version of
// the pool's rules. The pool and each slot back off after failures.
func (m *Machine) mayStart(i int) bool {
	g := m.current
	// Even an empty slot is not vacant while a worker of another generation holds its device.
	if m.closed || !m.isVacant(g, i) {
		return false
	}
	isBackingOff := m.now.Before(g.backoff.until) || m.now.Before(g.slots[i].backoff.until)
	// A reload first tries its new rules on one worker, whose place must stay free.
	isReservedForReload := m.trial != nil && m.trial.reserves(g, i)
	return !isBackingOff && !isReservedForReload
}

// startMissingWorkers starts workers in the vacant slots, each of which is the place of one worker. A slot whose latest
// start failed tries again only while no other worker is starting, so such slots take turns.
func (m *Machine) startMissingWorkers() {
	g := m.current
	// Such a pool starts a process only with its job.
	if g.PerJob {
		return
	}
	// Slots that the idle timeout emptied stay asleep unless waiting jobs need them.
	m.wakeSlots()
	// retry is the failed slot that was freed longest ago (the lowest turn), or -1. All workers start without a job.
	retry := -1
	for i := range g.slots {
		s := &g.slots[i]
		// An empty slot may not start while it backs off, an older worker holds its device, or a reload needs it.
		if s.occupied || s.asleep || !m.mayStart(i) {
			continue
		}
		switch {
		case !s.startFailed:
			m.start(g, i, 0)
		case retry < 0 || s.turn < g.slots[retry].turn:
			retry = i
		}
	}
	if retry >= 0 && !slices.ContainsFunc(m.workers, func(w *worker) bool { return w.state == starting }) {
		m.start(g, retry, 0)
	}
}

// wakeSlots lets workers start again in slots that the idle timeout emptied, as far as the waiting jobs exceed the free
// and expected workers. A suspect slot, whose jobs keep failing, wakes only if it would get a job.
func (m *Machine) wakeSlots() {
	g := m.current
	if g.IdleTimeout == 0 || m.queue.Len() == 0 {
		return
	}
	// A place is room for one job, and each worker has g.Concurrency of them.
	free := m.freePlaces()
	// Held counts the workers that are reserved for callers who have yet to send their jobs. Here more than these are
	// free. So the jobs wait because of a limit per owner, and more workers would not help.
	if free > m.queue.Held() {
		return
	}
	// Demand is the number of jobs that need a place, including those not yet sent. Subtract the places that will soon
	// be free, such as those of starting workers. false leaves out the sleeping slots.
	need := m.queue.Demand() - free - m.expectedPlaces(false)
	for _, suspect := range []bool{false, true} { // Healthy slots wake first.
		for i := range g.slots {
			s := &g.slots[i]
			if need <= 0 || !s.asleep || s.suspect != suspect {
				continue
			}
			// A suspect slot gets a job if it is time to test whether it has recovered, or if only one owner's jobs
			// failed there and others wait.
			if !suspect || m.mayTry(s) || m.isWantedByOthers(s) {
				s.asleep = false
				need -= g.Concurrency
			}
		}
	}
}

// vacancies returns how many processes may start now in a pool that starts one for each job (PerJob), and the slot for
// the next one. A slot is the place of one process.
//
// Healthy slots are preferred, and then the one that was freed longest ago. The configured number of slots, g.Workers,
// may be huge, so a slot is allocated only when no existing one is usable.
func (m *Machine) vacancies() (n, best int) {
	g := m.current
	// After failed starts, the whole pool backs off or is down. The loop would check only the allocated slots.
	if m.closed || g.down || m.now.Before(g.backoff.until) {
		return 0, 0
	}
	for i := range g.slots {
		s := &g.slots[i]
		// An empty slot may not start while it backs off, an older worker holds its device, or a reload needs it.
		if s.occupied || !m.mayStart(i) {
			continue
		}
		if s.suspect && !m.mayTry(s) { // A slot whose jobs keep failing gets only an occasional trial job.
			continue
		}
		if n++; n == 1 || cmp.Or(cmp.Compare(g.rank(i), g.rank(best)), cmp.Compare(s.turn, g.slots[best].turn)) < 0 {
			best = i
		}
	}
	if n == 0 && len(g.slots) < g.Workers {
		n = 1
		best = len(g.slots)
		g.slots = append(g.slots, slot{})
	}
	// The slots that are not allocated yet are vacant, too.
	return n + g.Workers - len(g.slots), best
}
