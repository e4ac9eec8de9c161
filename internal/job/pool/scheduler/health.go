package scheduler

import (
	"math"
	"time"
)

// A failed job may be the fault of its worker or of its caller. The machine tells them apart by comparing slots.
//
// A slot becomes suspect when it has a streak of failures that is unlikely at the failure rate of the best slot.
// That costs nothing but capacity: its worker stays, and gets single trial jobs, one success of which clears it.
// A trial job is a probe if enough jobs have succeeded elsewhere since the slot's last failure. When enough
// probes have failed to rule out chance, the worker is replaced. The slot stays suspect, so its replacement
// must succeed in a probe, too, and probes become rare.
//
// While all failures of the streak have one owner, the slot still takes the waiting jobs of the others.
//
// If all slots would be suspect, the jobs are at fault. For that reason a pool with one worker never judges it.
const (
	minStreak     = 2    // A slot is never suspect after fewer failures in a row.
	suspectChance = 1e-3 // A streak that is less likely makes its slot suspect.
	replaceChance = 1e-6 // If the failed probes make it less likely than this, the worker is replaced.
	rateWindow    = 64   // The failure rate of a slot covers about this many of its jobs.

	// blindRetry is how long a waiting job spares a suspect slot while no job has succeeded elsewhere. It is short,
	// because nothing shows yet that the other slots are better.
	blindRetry = 2 * time.Second
)

// probation says when a suspect slot gets its next trial job, by how often its worker was replaced. The trial
// is due after the given number of successes in other slots or, if the job would otherwise have to wait, after the
// given time.
var probation = [...]struct {
	successes uint64
	wait      time.Duration
}{{12, 30 * time.Second}, {12, 30 * time.Second}, {256, 2 * time.Minute}, {1024, 10 * time.Minute}}

// health is what the outcomes of jobs say about a slot.
type health struct {
	jobs, failures float64 // Decaying counts, see rateWindow.
	suspect        bool
	streak
}

// A streak describes the failures of a slot since its last success.
type streak struct {
	length   int
	owner    string    // That of the latest failure.
	isMixed  bool      // The failures have several owners.
	probes   int       // How many of the failures were probes.
	replaced int       // How many workers were replaced for them.
	failedAt time.Time // When the latest one happened.
	// These are the generation's counts of successes at failure number minStreak, and at the latest one.
	successesAtStart, successesAtLatest uint64
}

// recordOutcome updates the failure rate and the failure streak of w's slot with the outcome of j. Workers from before
// a reload are ignored. A success ends the streak.
//
// A slot is suspect if its streak is too long to be chance. A probe is a job that a suspect slot gets after other slots
// have succeeded. When so many probes have failed that the failure rate of the other slots cannot explain it, w is
// replaced.
func (m *Machine) recordOutcome(w *worker, outcome Outcome, j job) {
	// A slot is a numbered place in the pool, which outlasts its workers. g has the slots of one configuration, and
	// each reload begins a new one.
	g, s := w.gen, &w.gen.slots[w.slot]
	// A neutral outcome, such as a caller's mistake, says nothing about the worker.
	if outcome == Neutral || g != m.current {
		return
	}
	// Older jobs fade out, so that the rate covers about the last rateWindow jobs.
	const decay = 1 - 1.0/rateWindow
	s.jobs, s.failures = s.jobs*decay+1, s.failures*decay
	if outcome == Success {
		// A replacement has cured the slot, so the old worker caused the failures, and the rate starts afresh.
		if s.replaced > 0 {
			s.jobs, s.failures = 1, 0
		}
		g.successes++
		s.streak = streak{}
		if g.suspects > 0 {
			m.updateSuspects(g)
		}
		return
	}
	s.failures++
	// While all failures have one owner, that owner's jobs may be at fault, and the slot still serves others.
	s.isMixed = s.isMixed || s.length > 0 && s.owner != j.owner
	s.owner = j.owner
	s.length++
	// The pool's count of successes is noted, so that the next probe can wait for successes elsewhere.
	s.failedAt, s.successesAtLatest = m.now, g.successes
	// This count freezes once the streak is long enough to raise suspicion. Only successes after that show that other
	// slots do better.
	if s.length <= minStreak {
		s.successesAtStart = g.successes
	}
	if j.probe && s.suspect {
		s.probes++
		// This is the chance that a healthy slot fails the shortest suspect streak, and then every probe.
		if math.Pow(g.siblingRate(s), float64(minStreak+s.probes)) < replaceChance {
			s.replaced++
			w.retiring = Failing
		}
	}
	m.updateSuspects(g)
}

// updateSuspects decides which slots of g are suspect, and so get only trial jobs. A slot is suspect if its failure
// streak is improbable at the failure rate of the best slot, or if the streak already cost it a worker.
//
// If no trusted slot would remain, the jobs are probably at fault, so the streaks that cost no worker are reset. No
// slot is suspect unless another can take its jobs.
func (m *Machine) updateSuspects(g *generation) {
	// A slot is a numbered place in the pool, and g has those of one configuration. A slot whose worker failed to start
	// can take no jobs, so it counts neither as the best nor as trusted.
	best := 1.0 // The lowest failure rate.
	for i := range g.slots {
		if s := &g.slots[i]; !s.startFailed {
			best = min(best, s.failures/max(1, s.jobs))
		}
	}
	isFailing := func(s *slot) bool {
		return s.replaced > 0 || s.length >= minStreak && math.Pow(best, float64(s.length)) < suspectChance
	}
	hasTrusted := func() bool {
		for i := range g.slots {
			if s := &g.slots[i]; !s.startFailed && !isFailing(s) {
				return true
			}
		}
		return false
	}
	if !hasTrusted() { // Jobs fail everywhere.
		for i := range g.slots {
			if s := &g.slots[i]; s.replaced == 0 {
				s.streak = streak{}
			}
		}
	}
	hasAlternative := hasTrusted()
	g.suspects = 0
	for i := range g.slots {
		s := &g.slots[i]
		wasSuspect := s.suspect
		if s.suspect = hasAlternative && isFailing(s); s.suspect {
			g.suspects++
			if !wasSuspect {
				// Tell the pool that the slot has just become suspect.
				m.order(Order{Action: Probation, Slot: i})
			}
		}
	}
}

// siblingRate returns the failure rate of the slots other than s. It leaves out slots whose current failure streak
// already cost a worker, because these are known to be broken.
func (g *generation) siblingRate(s *slot) float64 {
	var jobs, failures float64
	for i := range g.slots {
		if o := &g.slots[i]; o != s && o.replaced == 0 {
			jobs, failures = jobs+o.jobs, failures+o.failures
		}
	}
	return failures / max(1, jobs)
}

// isProbeDue reports whether s is suspect, and enough jobs have succeeded elsewhere for its next job to be a probe.
func (g *generation) isProbeDue(s *slot) bool {
	// The distance grows by one with each probe, so that probes do not keep meeting bad jobs that come periodically.
	return s.suspect && g.successes-s.successesAtLatest >= probation[min(s.replaced, len(probation)-1)].successes+uint64(s.probes)
}

// retryTime returns from when the suspect slot s gets a job for which no other worker has room.
//
// The wait grows with the workers that were replaced in the slot. It is short if no job has succeeded since the streak
// began, because nothing shows yet that the other slots are better. A slot is suspect after an improbable streak of
// failed jobs.
func (g *generation) retryTime(s *slot) time.Time {
	if g.successes == s.successesAtStart {
		return s.failedAt.Add(blindRetry)
	}
	return s.failedAt.Add(probation[min(s.replaced, len(probation)-1)].wait)
}

// mayTry reports whether the slot s, which is suspect because its jobs keep failing, may get a trial job now: after
// enough successes in other slots, or after enough time.
func (m *Machine) mayTry(s *slot) bool {
	// Very short jobs reach the number of successes at once. So once these failures have cost more than one worker, a
	// growing pause prevents constant restarts.
	if s.replaced > 1 && m.now.Sub(s.failedAt) < pause(s.replaced) {
		return false
	}
	return m.current.isProbeDue(s) || m.isPast(m.current.retryTime(s))
}

// isWantedByOthers reports whether s is suspect because of one owner, and others wait.
func (m *Machine) isWantedByOthers(s *slot) bool {
	return s.suspect && !s.isMixed && m.queue.HasOthers(s.owner)
}

// rank is 1 for a slot that should get a job only if no other one has room, and otherwise 0. Such a slot is suspect,
// because its jobs keep failing, and is not yet due for a job that tests it (a probe).
func (g *generation) rank(slot int) int {
	if s := &g.slots[slot]; s.suspect && !g.isProbeDue(s) {
		return 1
	}
	return 0
}
