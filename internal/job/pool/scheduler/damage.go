package scheduler

// A cancel can break a worker that seems fine: it may leave a lock taken or a module half imported. So failures after
// a cancel count against the worker, even if the pool has no other worker to compare it with.
//
// If the cancel has interrupted code that did not expect it, a failure of the first job after it is enough. Otherwise it
// takes damageStreak failures of one endpoint in a row. A job that waits for a lost lock does not fail, but times out.
// That also has harmless causes, so it only adds to the streak, and only if the endpoint has worked before.
//
// The damage may show in one endpoint only, so each endpoint has to clear itself, by one success.
//
// An error is usual if its endpoint has also raised that type when no cancel could be blamed. It most likely means bad
// input. Damage may look the same, however, so only some of them are excused.
//
// All this only makes a worker suspect. It is replaced as soon as it is idle. Until then it gets the jobs for which no
// other worker has room, because it may be sound, and its running jobs may never end. If the streak goes on, it is
// retired as damaged.
//
// The worker of a key has state, which no suspicion may cost. It ends only if it reports the damage itself.
const (
	damageStreak = 3
	maxExcused   = 10  // So many usual errors of an endpoint without a success do not count.
	maxUsual     = 256 // So many kinds of errors are remembered. With one more, all are learned anew.
)

// An errorKind is a type of error of one endpoint.
type errorKind struct{ endpoint, errorType string }

// usualErrors has the errors that workers have raised when no cancel could be blamed.
type usualErrors struct{ kinds map[errorKind]bool }

func (u *usualErrors) add(kind errorKind) {
	if kind.errorType == "" || u.kinds[kind] {
		return
	}
	if u.kinds == nil || len(u.kinds) == maxUsual {
		u.kinds = map[errorKind]bool{}
	}
	u.kinds[kind] = true
}

// A history is what a worker's jobs say about the harm of its cancels.
type history struct {
	cancels, interrupts int  // An interrupt is a cancel that hit code which did not expect it.
	isJustInterrupted   bool // Whether only canceled jobs have ended since the latest interrupt.
	endpoints           map[string]record
}

// A record is the history of one endpoint since its latest success.
type record struct {
	cancels, interrupts int // The worker's counts at that success.
	streak              int // The failures that a cancel may have caused.
	excused             int // The usual errors that the streak leaves out.
	hasWorked           bool
}

// add records the answer to a job, and returns the streak of its endpoint.
func (h *history) add(in Input, isCanceled bool, usual *usualErrors) (streak int) {
	if h.endpoints == nil {
		h.endpoints = map[string]record{}
	}
	r := h.endpoints[in.Endpoint]
	switch {
	case isCanceled:
		if in.TimedOut && h.interrupts > r.interrupts && r.hasWorked {
			r.streak++
		}
		h.cancels++
		if in.Interrupted {
			h.interrupts++
		}
	case in.Outcome == Success:
		r = record{cancels: h.cancels, interrupts: h.interrupts, hasWorked: true}
	case in.Outcome == Failure:
		h.addFailure(&r, errorKind{in.Endpoint, in.ErrorType}, usual)
	}
	h.isJustInterrupted = isCanceled && (in.Interrupted || h.isJustInterrupted)
	h.endpoints[in.Endpoint] = r
	return r.streak
}

// addFailure counts a failure in the record of its endpoint, or learns that it is usual.
func (h *history) addFailure(r *record, kind errorKind, usual *usualErrors) {
	switch {
	case r.cancels == h.cancels:
		usual.add(kind)
	case usual.kinds[kind] && r.excused < maxExcused:
		r.excused++
	case h.isJustInterrupted:
		r.streak = max(r.streak+1, damageStreak)
	default:
		r.streak++
	}
}

// assessCancelDamage uses the answer to a job to judge whether an earlier cancel broke w. A cancel can do that by
// interrupting code halfway, for example while it holds a lock. When an endpoint's streak of failures reaches
// damageStreak, which a failure right after an interrupt does, w is replaced once it is idle; after more failures, it
// gets no new jobs. A worker that holds the state of one key (Once) is exempt, because a mere suspicion must not cost
// that state.
func (m *Machine) assessCancelDamage(w *worker, in Input, isCanceled bool) {
	if w.gen.Once {
		return
	}
	streak := w.history.add(in, isCanceled, &w.gen.usualErrors)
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
