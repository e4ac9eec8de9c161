package scheduler

// A cancel can break a worker that seems fine: it may leave a lock taken or a module half imported. So failures after
// a cancel count against the worker, even if the pool has no other worker to compare it with.
//
// If the cancel has interrupted code that did not expect it, one failure is enough. If the worker knows better, it
// takes damageStreak failures of one endpoint in a row. A job that waits for a lost lock does not fail, but times out.
// That also has harmless causes, so it only adds to the streak, and only if the endpoint has worked before.
//
// The damage may show in one endpoint only, so each endpoint has to clear itself.
//
// All this only makes a worker suspect. It is replaced as soon as it is idle. Until then it gets the jobs for which no
// other worker has room, because it may be sound, and its running jobs may never end. If the streak goes on, it is
// retired as damaged.
//
// The worker of a key has state, which no suspicion may cost. It ends only if it reports the damage itself.
const (
	damageStreak = 3
	clearedAfter = 100 // So many successes of an endpoint clear it of all earlier cancels.
)

// A history is what a worker's jobs say about the harm of its cancels.
type history struct {
	canceled, interrupted bool // Whether that has ever happened to a job.
	endpoints             map[string]record
}

// A record is the history of one endpoint.
type record struct {
	sinceCancel, sinceInterrupt int // Successes.
	streak                      int // Failures since the latest success, while the endpoint was not cleared.
	hasWorked                   bool
}

// add records the answer to a job, and returns the streak of its endpoint: the consecutive failures that an earlier
// cancel may have caused. A cancel is no longer blamed after clearedAfter successes.
//
// If the cancel interrupted code that did not expect it, one failure is enough to reach damageStreak, at which the
// worker is replaced. A timeout then counts too, if the endpoint worked before, because the job may have waited for a
// lock that was never released.
func (h *history) add(in Input, isCanceled bool) (streak int) {
	if h.endpoints == nil {
		h.endpoints = map[string]record{}
	}
	r := h.endpoints[in.Endpoint]
	afterCancel := h.canceled && r.sinceCancel < clearedAfter
	afterInterrupt := h.interrupted && r.sinceInterrupt < clearedAfter
	switch {
	case isCanceled:
		if in.TimedOut && afterInterrupt && r.hasWorked {
			r.streak++
		}
	case in.Outcome == Success:
		r = record{sinceCancel: r.sinceCancel + 1, sinceInterrupt: r.sinceInterrupt + 1, hasWorked: true}
	case in.Outcome == Failure && afterInterrupt:
		r.streak = max(r.streak+1, damageStreak)
	case in.Outcome == Failure && afterCancel:
		r.streak++
	}
	h.endpoints[in.Endpoint] = r
	if isCanceled {
		h.addCancel(in.Interrupted)
	}
	return r.streak
}

// addCancel records a cancel, which may have broken any endpoint, so each restarts its count of successes. isInterrupt
// says that the cancel hit code that did not expect it.
func (h *history) addCancel(isInterrupt bool) {
	h.canceled, h.interrupted = true, h.interrupted || isInterrupt
	for name, r := range h.endpoints {
		r.sinceCancel = 0
		if isInterrupt {
			r.sinceInterrupt = 0
		}
		h.endpoints[name] = r
	}
}

// assessCancelDamage uses the answer to a job to judge whether an earlier cancel broke w. A cancel can do that by
// interrupting code halfway, for example while it holds a lock. When an endpoint's streak of failures reaches
// damageStreak, which one failure after such an interrupt does, w is replaced once it is idle; after more failures, it
// gets no new jobs. A worker that holds the state of one key (Once) is exempt, because a mere suspicion must not cost
// that state.
func (m *Machine) assessCancelDamage(w *worker, in Input, isCanceled bool) {
	if w.gen.Once {
		return
	}
	streak := w.history.add(in, isCanceled)
	w.mayBeDamaged = w.mayBeDamaged || streak >= damageStreak
	if streak > damageStreak {
		m.retireDamaged(w)
	}
}

// retireDamaged gives w no more jobs, because a cancel has broken it. Its running jobs get DrainTimeout.
func (m *Machine) retireDamaged(w *worker) {
	w.retiring = Damaged
	// A repeated call must not postpone the stop.
	if w.stopAt.IsZero() {
		w.stopAt = m.now.Add(w.gen.DrainTimeout)
	}
}
